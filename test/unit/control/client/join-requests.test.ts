/**
 * Tests how a joining node retries (`joinCluster`), against fake links on a manual clock. Most cases ask for a name that an
 * ephemeral node (one without a data directory) still has. In the results, `left` counts the timers that are still pending.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { makeId } from '../../../../lib/base/ids.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { joinCluster } from '../../../../lib/control/client/connection/join-requests.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { TestAuthority } from '../../../../lib/lab/testing/test-authority.js'
import { heldName } from '../../../../lib/model/nodes/node.js'
import type { LinkPool } from '../../../../lib/overlay/transport/index.js'
import { digestOf, makeKeyPair, type OwnCertificate } from '../../../../lib/protocol/security/index.js'

const authority = await TestAuthority.make()
const keys = await makeKeyPair()
const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

const { certificate } = authority.credentials('worker', 'worker000001').state.own as OwnCertificate
const joinAccepted = { certificate, trust: authority.trust, version: 1, name: 'w1', role: 'worker', managers: [] }

/**
 * Joins as w1 against a scripted manager.
 * @param respond The situation at a given time: the node that has the name is `alive` or `silent` (unresponsive), the name is
 * `free`, or the address belongs to another cluster (`other`).
 * @returns the outcome and its time
 */
async function joining(respond: (nowMs: number) => keyof typeof heldName | 'free' | 'other', addresses = ['a:1']) {
  const clock = new ManualClock({ wallStartMs: Date.now() })
  let requests = 0
  const link = {
    identity: { role: 'manager' },
    binding: new Uint8Array(32),
    close: () => undefined,
    call: async () => {
      requests++
      // The first address is a follower that knows the leader.
      if (addresses.length > 1 && requests % 2 === 1)
        throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'ask the other', { leader: undefined })
      const how = respond(clock.now())
      if (how === 'free' || how === 'other') return joinAccepted
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'w1 is not known to be gone', { what: heldName[how] })
    },
  }
  let dials = 0
  const dial = async (): Promise<typeof link> => {
    dials++
    if (respond(clock.now()) !== 'other') return link
    throw new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', 'its root is not the one of the join string', { reason: 'unknown-root' })
  }
  return { ...(await joinBy(dial, addresses, clock)), dials }
}

/**
 * Runs `joinCluster` with this dial function, and advances the clock until it settles.
 * @returns the outcome and its time
 */
async function joinBy(dial: (address: string) => Promise<unknown>, addresses: readonly string[], clock: ManualClock) {
  const random = seededRandom(1)
  const blank = { address: '', availability: 'active', labels: {}, role: 'worker', secret: '' } as const
  let end: unknown
  void joinCluster({
    pool: { dial } as unknown as LinkPool,
    addresses,
    clock,
    random,
    signal: undefined,
    keys,
    root: digestOf(authority.trust.roots[0] as Uint8Array),
    request: { id: makeId(random), name: 'w1', ...blank, isEphemeral: true },
  }).then(
    () => {
      end = 'taken in'
    },
    (error: unknown) => {
      end = error
    },
  )
  while (end === undefined && clock.now() < 120_000) {
    for (let count = 0; count < 5; count++) await tick()
    if (end === undefined) clock.advance(100)
  }
  return { end, atMs: clock.now(), left: clock.pending }
}

t.test('a joining node waits briefly for a live ephemeral node’s name, and longer if that node is unresponsive', async (t) => {
  t.match(await joining((nowMs) => (nowMs < 1_000 ? 'alive' : 'free')), { end: 'taken in', left: 0 })
  t.match(await joining((nowMs) => (nowMs < 33_000 ? 'silent' : 'free')), { end: 'taken in', left: 0 })
  const byFollower = await joining((nowMs) => (nowMs < 33_000 ? 'silent' : 'free'), ['follower:1', 'leader:1'])
  t.match(byFollower, { end: 'taken in', left: 0 }, 'also where a follower is asked first')
  const code = 'ERR_SKEIN_ALREADY_EXISTS'
  const alive = await joining(() => 'alive')
  t.match(alive, { end: { code, detail: { kind: 'node', name: 'w1' } }, left: 0 })
  t.ok(alive.atMs >= 10_000 && alive.atMs < 13_000, `${alive.atMs} ms`)
  const silent = await joining(() => 'silent')
  t.match(silent, { end: { code }, left: 0 })
  t.ok(silent.atMs >= 45_000 && silent.atMs < 50_000, `${silent.atMs} ms`)
})

t.test('a node waiting for its name fails at once if no trusted manager remains', async (t) => {
  const { end, atMs, dials, left } = await joining((nowMs) => (nowMs < 5_000 ? 'silent' : 'other'))
  t.match(end, { code: 'ERR_SKEIN_BAD_CERTIFICATE' })
  t.ok(atMs < 10_000 && dials < 100, `${dials} dials in ${atMs} ms`)
  t.equal(left, 0)
})

t.test('every manager that a worker suggests is tried, because the first may be down', async (t) => {
  const dialled: string[] = []
  const named = ['m1:1', 'm2:1', 'm3:1']
  const link = (role: string, response: unknown) => ({
    identity: { role },
    binding: new Uint8Array(32),
    close: () => undefined,
    call: async () => response,
  })
  const dial = async (address: string): Promise<unknown> => {
    dialled.push(address)
    if (address === 'w:1') return link('worker', named)
    if (address === 'm3:1') return link('manager', joinAccepted)
    throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'connection refused', { address })
  }
  t.match(await joinBy(dial, ['w:1'], new ManualClock({ wallStartMs: Date.now() })), { end: 'taken in', left: 0 })
  t.same(dialled, ['w:1', 'm1:1', 'w:1', 'm2:1', 'w:1', 'm3:1'])
})
