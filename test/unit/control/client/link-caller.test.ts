/**
 * Tests how `LinkCaller`, which sends control API calls to a manager, retries them and reports unknown outcomes. The links
 * (connections to managers) are fakes. So is `choice`: its `link` returns the current manager's link, and `better` tries to
 * switch to a manager that knows a leader.
 */
import t from 'tap'
import { type ErrorCode, type ErrorDetail, SkeinError } from '../../../../lib/base/errors.js'
import { LinkCaller } from '../../../../lib/control/client/connection/link-caller.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { Link } from '../../../../lib/overlay/transport/index.js'
import type { CallHead } from '../../../../lib/protocol/contract/call.js'

/**
 * A caller whose nth attempt gets the nth of `responses`. Every wait completes at once and advances the fake clock by its
 * duration.
 */
function callerWith(
  responses: readonly (() => unknown)[],
  stopping = new AbortController().signal,
  better: () => Promise<boolean> = async () => false,
) {
  let nowMs = 0
  const calls: { readonly method: string; readonly requestId: string }[] = []
  const call = async (method: string, { requestId }: { readonly requestId: string }): Promise<unknown> => {
    calls.push({ method, requestId })
    return responses[calls.length - 1]?.()
  }
  const clock = {
    now: () => nowMs,
    wallMs: () => nowMs,
    every: () => () => undefined,
    after(delayMs: number, action: () => void) {
      nowMs += delayMs
      queueMicrotask(action)
      return () => undefined
    },
  }
  const stream = (method: string) => {
    calls.push({ method, requestId: '' })
    return { [Symbol.asyncIterator]: () => ({ next: async () => responses[calls.length - 1]?.() }) }
  }
  const link = { call, stream } as unknown as Link
  const choice = { link: async () => link, better }
  return { caller: new LinkCaller({ clock, random: () => 0.5, choice, stopping }), calls }
}

const fail =
  <Code extends ErrorCode>(code: Code, detail: ErrorDetail[Code]) =>
  (): never => {
    throw new SkeinError(code, `made for this test: ${code}`, detail)
  }
const lost = fail('ERR_SKEIN_LINK_LOST', { node: 'm1' })
const noQuorum = fail('ERR_SKEIN_NO_QUORUM', { voters: 3, reachable: 1 })
const head: CallHead = { requestId: 'r-1', deadlineMs: 1_000 }
const put = { key: 'k', value: Buffer.from('v') }

t.test('a write is retried with the same request id after its link breaks', async (t) => {
  const { caller, calls } = callerWith([lost, () => 7])
  t.equal(await caller.call('kv.put', put, head), 7)
  t.same(
    calls.map(({ requestId }) => requestId),
    ['r-1', 'r-1'],
  )
})

t.test('the outcome stays unknown if the first response is lost and the retry is refused', async (t) => {
  const { caller } = callerWith([lost, noQuorum])
  await t.rejects(caller.call('kv.put', put, head), {
    code: 'ERR_SKEIN_OUTCOME_UNKNOWN',
    detail: { requestId: 'r-1' },
    cause: { code: 'ERR_SKEIN_LINK_LOST' },
  })
})

t.test('a write that times out has an unknown outcome', async (t) => {
  const silent = fail('ERR_SKEIN_TIMEOUT', { what: 'control.kv.put', timeoutMs: 1_000 })
  await t.rejects(callerWith([silent]).caller.call('kv.put', put, head), {
    code: 'ERR_SKEIN_OUTCOME_UNKNOWN',
    message: /retry with requestId r-1 is safe/,
  })
  await t.rejects(callerWith([silent]).caller.call('kv.get', { key: 'k', stale: false }, head), { code: 'ERR_SKEIN_TIMEOUT' })
})

t.test('the refusal of a first attempt or of a read is passed on unchanged', async (t) => {
  await t.rejects(callerWith([noQuorum]).caller.call('kv.put', put, head), { code: 'ERR_SKEIN_NO_QUORUM' })
  await t.rejects(callerWith([lost, noQuorum]).caller.call('kv.get', { key: 'k', stale: false }, head), {
    code: 'ERR_SKEIN_NO_QUORUM',
  })
})

t.test('a committed outcome also settles the attempt whose response was lost', async (t) => {
  const conflict = fail('ERR_SKEIN_VERSION_CONFLICT', { expected: 1, current: 2 })
  await t.rejects(callerWith([lost, conflict]).caller.call('kv.put', put, head), { code: 'ERR_SKEIN_VERSION_CONFLICT' })
})

t.test('if links keep breaking, a write has an unknown outcome and a read fails', async (t) => {
  const always = Array.from({ length: 50 }, () => lost)
  await t.rejects(callerWith(always).caller.call('kv.put', put, head), { code: 'ERR_SKEIN_OUTCOME_UNKNOWN' })
  await t.rejects(callerWith(always).caller.call('kv.get', { key: 'k', stale: false }, head), { code: 'ERR_SKEIN_LINK_LOST' })
})

t.test('after the links stop, a call fails at once and a watch ends', async (t) => {
  const stopping = new AbortController()
  const stopped = (): never => {
    stopping.abort()
    return fail('ERR_SKEIN_STOPPED', { what: 'links' })()
  }
  const read = callerWith([stopped], stopping.signal)
  await t.rejects(read.caller.call('kv.get', { key: 'k', stale: false }, head), { code: 'ERR_SKEIN_STOPPED' })
  const watch = callerWith([stopped], stopping.signal)
  t.match(await watch.caller.stream('watch', {}, undefined).next(), { done: true })
  t.same([read.calls.length, watch.calls.length], [1, 1])
})

/** Two managers. Calls go to the first until `better` switches. The clock advances during the call. */
async function callOver(managers: Record<'m1' | 'm2', (signal: AbortSignal) => Promise<unknown>>, hasBetter: boolean) {
  const clock = new ManualClock()
  const requests: string[] = []
  const linkTo = (node: 'm1' | 'm2'): Link => {
    const call = (_method: string, { requestId }: { requestId: string }, { signal }: { signal: AbortSignal }) => {
      requests.push(`${node} ${requestId}`)
      return managers[node](signal)
    }
    return { call, identity: { node } } as unknown as Link
  }
  let chosen = linkTo('m1')
  const better = async (): Promise<boolean> => {
    if (hasBetter) chosen = linkTo('m2')
    return hasBetter
  }
  const choice = { link: async () => chosen, better }
  const caller = new LinkCaller({ clock, random: () => 0.5, choice, stopping: new AbortController().signal })
  let isOver = false
  const [response] = await Promise.allSettled([
    caller.call('kv.put', put, { ...head, deadlineMs: 20_000 }).finally(() => {
      isOver = true
    }),
    (async () => {
      for (; !isOver; await new Promise((resolve) => setImmediate(resolve))) clock.advance(100)
    })(),
  ])
  return { response, requests, tookMs: clock.now(), timersLeft: clock.pending }
}

t.test('a call to a leaderless manager is retried on a manager with a leader, with the same request id', async (t) => {
  const silent = (signal: AbortSignal): Promise<never> =>
    new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
  for (const m1 of [async () => noQuorum(), silent]) {
    const { response, requests, tookMs, timersLeft } = await callOver({ m1, m2: async () => 7 }, true)
    t.same(response, { status: 'fulfilled', value: 7 })
    t.same(requests, ['m1 r-1', 'm2 r-1'])
    t.ok(tookMs < 5_000, 'long before the deadline')
    t.equal(timersLeft, 0)
  }
})

t.test('if no manager knows a leader, the call fails long before its deadline', async (t) => {
  const { response, tookMs, timersLeft } = await callOver({ m1: async () => noQuorum(), m2: async () => 7 }, false)
  t.match(response, { status: 'rejected', reason: { code: 'ERR_SKEIN_NO_QUORUM' } })
  t.ok(tookMs < 5_000)
  t.equal(timersLeft, 0)
})

t.test('a watch keeps reconnecting for as long as no manager is reachable', async (t) => {
  const mark = { type: 'mark', version: 1 }
  const { caller, calls } = callerWith([...Array.from({ length: 100 }, () => lost), () => ({ done: false, value: mark })])
  t.same(await caller.stream('watch', {}, undefined).next(), { done: false, value: mark })
  t.equal(calls.length, 101)
})

/** Every wait is over at once. */
const instantClock = {
  now: () => 0,
  wallMs: () => 0,
  every: () => () => undefined,
  after(_delayMs: number, action: () => void) {
    queueMicrotask(action)
    return () => undefined
  },
}

t.test('a client switches to another manager when its manager is demoted', async (t) => {
  const forbidden = fail('ERR_SKEIN_FORBIDDEN', { role: 'worker', verb: 'control.kv.put' })
  const requests: string[] = []
  const links = ['m1', 'm2'].map((node) => {
    const link = { isUp: true, identity: { node } }
    const call = async (): Promise<unknown> => {
      requests.push(node)
      return node === 'm1' ? forbidden() : 7
    }
    return Object.assign(link, { call, close: () => Object.assign(link, { isUp: false }) }) as unknown as Link
  })
  const choice = { link: async () => links.find(({ isUp }) => isUp) as Link, better: async () => false }
  const deps = { clock: instantClock, random: () => 0.5, choice, stopping: new AbortController().signal }
  t.equal(await new LinkCaller({ ...deps, isClient: true }).call('kv.put', put, head), 7)
  t.same(requests, ['m1', 'm2'])
  Object.assign(links[0] as Link, { isUp: true })
  await t.rejects(
    new LinkCaller(deps).call('kv.put', put, head),
    { code: 'ERR_SKEIN_FORBIDDEN' },
    'a worker gets the error, because its own role is what is forbidden',
  )
})

t.test('followed logs resume on another manager, and other logs are not retried', async (t) => {
  const lineAt = (ms: number): object => ({
    done: false,
    value: { task: 'a', stream: 'stdout', at: new Date(ms), text: String(ms) },
  })
  const responses = [() => lineAt(50_000), lost, () => lineAt(50_000), () => lineAt(51_000)]
  const requests: unknown[] = []
  let at = 0
  const stream = (_method: string, { params }: { readonly params: unknown }) => {
    requests.push(params)
    return { [Symbol.asyncIterator]: () => ({ next: async () => responses[at++]?.() }) }
  }
  const choice = { link: async () => ({ stream }) as unknown as Link, better: async () => false }
  const caller = new LinkCaller({ clock: instantClock, random: () => 0.5, choice, stopping: new AbortController().signal })
  const lines = caller.stream('logs', { service: 'web', follow: true, tail: 1 }, undefined)
  t.match([await lines.next(), await lines.next()], [{ value: { text: '50000' } }, { value: { text: '51000' } }])
  // The second request starts 30 s before the last line received, and the repeated line is dropped.
  t.same(requests, [
    { service: 'web', follow: true, tail: 1 },
    { service: 'web', follow: true, sinceMs: 20_000 },
  ])
  at = 1
  await t.rejects(caller.stream('logs', { service: 'web', follow: false }, undefined).next(), { code: 'ERR_SKEIN_LINK_LOST' })
})

t.test('a call that is aborted while no manager is known ends, and does not spin until its deadline', async (t) => {
  const [clock, cancel] = [new ManualClock(), new AbortController()]
  let attempts = 0
  const link = async (): Promise<Link> => {
    if (++attempts > 5) throw new Error('it spins')
    cancel.abort()
    throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'no manager is known', { address: 'none' })
  }
  const choice = { link, better: async () => false }
  const caller = new LinkCaller({ clock, random: () => 0.5, choice, stopping: new AbortController().signal })
  const call = caller.call('kv.read', { key: 'k' }, { requestId: 'r', deadlineMs: 10_000, signal: cancel.signal })
  await t.rejects(call, { code: 'ERR_SKEIN_ABORTED' })
  t.equal(attempts, 1)
})
