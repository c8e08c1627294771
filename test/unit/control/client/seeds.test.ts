/**
 * Tests how a joining node reaches a manager from its seeds, the `host:port` addresses that it was given. `SeedResolver` resolves
 * their DNS names, and `callManagers` tries the addresses until one accepts the request.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { type CallManagersOptions, callManagers } from '../../../../lib/control/client/connection/call-managers.js'
import { SeedResolver } from '../../../../lib/control/client/connection/seeds.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { Link, LinkPool } from '../../../../lib/overlay/transport/index.js'

/** A fake DNS resolver backed by a map. */
function fakeLookup(table: Map<string, readonly string[]>, requests: string[] = []) {
  return async (host: string): Promise<readonly string[]> => {
    requests.push(host)
    const found = table.get(host)
    if (found === undefined) throw new Error(`getaddrinfo ENOTFOUND ${host}`)
    return found
  }
}

t.test('a name expands to all its addresses, without duplicates', async (t) => {
  const table = new Map([
    ['seeds.example', ['10.0.0.1', '10.0.0.2', '::1']],
    ['10.0.0.2', ['10.0.0.2']],
  ])
  const seeds = new SeedResolver(['seeds.example:7946', '10.0.0.2:7946'], fakeLookup(table), new ManualClock())
  t.strictSame(await seeds.list(), ['10.0.0.1:7946', '10.0.0.2:7946', '[::1]:7946'])
})

t.test('a name is cached for 15 s and keeps its addresses if the next lookup fails', async (t) => {
  const clock = new ManualClock()
  const table = new Map<string, readonly string[]>([['seeds', ['10.0.0.1']]])
  const requests: string[] = []
  const seeds = new SeedResolver(['seeds:1'], fakeLookup(table, requests), clock)
  t.strictSame(await seeds.list(), ['10.0.0.1:1'])
  table.set('seeds', ['10.0.0.9'])
  clock.advance(14_999)
  t.strictSame(await seeds.list(), ['10.0.0.1:1'])
  t.equal(requests.length, 1)
  clock.advance(1)
  t.strictSame(await seeds.list(), ['10.0.0.9:1'])
  table.delete('seeds')
  clock.advance(15_000)
  t.strictSame(await seeds.list(), ['10.0.0.9:1'])
  t.strictSame(seeds.unknown, [])
})

t.test('an unresolved name is looked up on every attempt and reports the reason', async (t) => {
  const table = new Map<string, readonly string[]>()
  const seeds = new SeedResolver(['soon:1'], fakeLookup(table), new ManualClock())
  t.strictSame(await seeds.list(), [])
  t.match(seeds.unknown, [{ said: 'soon:1', why: /ENOTFOUND soon/ }])
  table.set('soon', ['10.0.0.1'])
  t.strictSame(await seeds.list(), ['10.0.0.1:1'])
})

t.test('a hanging lookup does not hold up the other addresses', async (t) => {
  const clock = new ManualClock()
  const requests: string[] = []
  const lookup = async (host: string): Promise<readonly string[]> => {
    requests.push(host)
    return host === 'slow' ? await new Promise(() => undefined) : ['10.0.0.1']
  }
  const seeds = new SeedResolver(['slow:1', 'a:1'], lookup, clock)
  const list = seeds.list()
  await new Promise((resolve) => setImmediate(resolve))
  clock.advance(2_000)
  t.strictSame(await list, ['10.0.0.1:1'])
  const again = seeds.list()
  await new Promise((resolve) => setImmediate(resolve))
  clock.advance(2_000)
  await again
  t.strictSame(requests, ['slow', 'a'], 'one lookup at a time per name')
})

/**
 * Starts a join request through `callManagers`, with scripted dial results and a fast clock. `messages` collects the reasons that
 * it gives for waiting.
 */
function request(
  dial: (address: string) => Promise<Link>,
  addresses: CallManagersOptions['addresses'],
  timeoutMs = 2_000,
  signal?: AbortSignal,
) {
  const clock = new ManualClock()
  const dialled: string[] = []
  const pool = {
    dial: async (address: string) => {
      dialled.push(address)
      return await dial(address)
    },
  } as unknown as LinkPool
  const messages: string[] = []
  const waits = (reason: string): void => void messages.push(reason)
  const options = { pool, addresses, what: 'join', timeoutMs, clock, random: seededRandom(1), signal, waits }
  const response = callManagers(options, async (link) => await link.call('join.join', {}))
  const ticker = setInterval(() => clock.advance(500), 1)
  return { dialled, messages, response: response.finally(() => clearInterval(ticker)) }
}

const link = (respond: () => Promise<unknown>): Link => ({ call: respond, close: () => undefined }) as unknown as Link
const refused = (address: string): SkeinError => new SkeinError('ERR_SKEIN_UNREACHABLE', `${address} refused`, { address })

t.test('a dead address and a reassigned address do not prevent joining', async (t) => {
  const { response, dialled } = request(
    async (address) => {
      if (address === 'a:1') throw refused(address)
      if (address === 'b:1') throw new SkeinError('ERR_SKEIN_OTHER_CLUSTER', 'another one', { ours: 'x', theirs: 'y' })
      return link(async () => 'taken in')
    },
    ['a:1', 'b:1', 'c:1'],
  )
  t.equal(await response, 'taken in')
  t.strictSame(dialled, ['a:1', 'b:1', 'c:1'])
})

t.test('a waiting caller is given the reason once', async (t) => {
  let tries = 0
  const { response, messages } = request(
    async (address) => {
      if (++tries < 30) throw refused(address)
      return link(async () => 'taken in')
    },
    ['a:1'],
    60_000,
  )
  t.equal(await response, 'taken in')
  t.strictSame(messages, ['a:1 refused'])
})

t.test('the final error lists each reason once with its addresses, including unresolved names', async (t) => {
  const seeds = new SeedResolver(
    ['a:1', 'b:1', 'gone:1'],
    fakeLookup(
      new Map([
        ['a', ['1.1.1.1']],
        ['b', ['2.2.2.2']],
      ]),
    ),
    new ManualClock(),
  )
  const { response } = request(async (address) => {
    throw refused(address)
  }, seeds)
  await t.rejects(response, {
    code: 'ERR_SKEIN_UNREACHABLE',
    message:
      /^join: none of the addresses would accept the request: refused \(1\.1\.1\.1:1, 2\.2\.2\.2:1\); .*ENOTFOUND gone \(gone:1\)$/,
  })
})

t.test('joining fails at once if all addresses are in another cluster or any manager refuses the token', async (t) => {
  const other = request(async () => {
    throw new SkeinError('ERR_SKEIN_OTHER_CLUSTER', 'another one', { ours: 'x', theirs: 'y' })
  }, ['a:1', 'b:1'])
  await t.rejects(other.response, { code: 'ERR_SKEIN_OTHER_CLUSTER' })
  t.equal(other.dialled.length, 2)
  const result = request(
    async () =>
      link(async () => {
        throw new SkeinError('ERR_SKEIN_BAD_JOIN_SECRET', 'revoked', { part: 'revoked' })
      }),
    ['a:1', 'b:1'],
  )
  await t.rejects(result.response, { code: 'ERR_SKEIN_BAD_JOIN_SECRET' })
  t.equal(result.dialled.length, 1)
})

t.test('two managers that name each other as the leader are not followed for ever', async (t) => {
  let calls = 0
  const { response } = request(
    async (address) =>
      link(async () => {
        calls++
        const other = address === 'a:1' ? 'b:1' : 'a:1'
        throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'ask the other', { leader: 'n', address: other })
      }),
    ['a:1', 'b:1'],
  )
  await t.rejects(response, { code: 'ERR_SKEIN_NOT_LEADER' })
  t.ok(calls < 200, `${calls} calls`)
})

t.test('an abort ends the wait for unresolved names, for DNS and for a response', async (t) => {
  const forever = async (): Promise<never> => await new Promise(() => undefined)
  const clock = new ManualClock()
  const waits: readonly [string, CallManagersOptions['addresses'], () => Promise<Link>][] = [
    ['a name that does not resolve', new SeedResolver(['gone:1'], fakeLookup(new Map()), clock), forever],
    ['a DNS lookup that hangs', new SeedResolver(['slow:1'], forever, clock), forever],
    ['a manager that never responds', ['a:1'], async () => link(forever)],
  ]
  for (const [what, addresses, dial] of waits) {
    const stop = new AbortController()
    const { response } = request(dial, addresses, 60_000, stop.signal)
    setImmediate(() => stop.abort())
    await t.rejects(response, { code: 'ERR_SKEIN_ABORTED' }, what)
    const late = request(dial, addresses, 60_000, stop.signal)
    await t.rejects(late.response, { code: 'ERR_SKEIN_ABORTED' }, `${what}, stopped before it began`)
    t.same(late.dialled, [])
  }
})
