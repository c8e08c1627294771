/**
 * Tests bugs in an app's callbacks that do not fit the matrix in `table.ts`, because they are specific to one callback or depend
 * on timing. `toyDriver` is a minimal task driver whose methods a test can override, and a "unit" is its handle for one task.
 * `counter()` is a state machine that counts commands. `pass(ms)` advances virtual time.
 */
import t, { type Test } from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { logLine } from '../../../lib/base/loggers.js'
import { createCache } from '../../../lib/features/cache/cache.js'
import { createQueue } from '../../../lib/features/queues/index.js'
import { isConfirmed } from '../../../lib/frontends/servers/confirm.js'
import { MemoryFiles } from '../../../lib/raft/wal/index.js'
import { clock, createPeer, eventually, freshDir, pass, startPeer } from '../support.js'
import { firstTask, toyDriver, toySpec } from './drivers.js'
import { counter, joinBySnapshot, startRaft } from './machines.js'

t.setTimeout(120_000)

const never = () => new Promise<never>(() => {})

function setUp(t: Test) {
  const messages: string[] = []
  t.capture(process, 'emitWarning', (warning: unknown) => void messages.push(String(warning)))
  const log = (o: object, message: string): void => void messages.push(logLine(o, message))
  return {
    output: () => messages.join('\n'),
    logger: { ...silentLogger, warn: log, error: log },
    atEnd: (action: () => unknown) => t.teardown(action),
  }
}

// Each row is: how long the unit's `start` takes, what ends the task meanwhile, and the expected order of events. `ended` is when
// that call resolves. skein gives up waiting for a very slow start, and calls `stop` again once it finishes.
for (const [delayMs, ending, order] of [
  [3_000, 'removal', 'started stop ended'],
  [3_000, 'peer.stop', 'started stop ended'],
  [40_000, 'removal', 'stop ended started stop'],
  [40_000, 'peer.stop', 'stop ended started stop'],
] as const)
  t.test(`a unit that starts ${delayMs} ms into a ${ending} is stopped`, async (t) => {
    const calls: string[] = []
    const { driver, running } = toyDriver(({ start, stop }) => ({
      start: () => pass(delayMs).then(() => calls.push('started') && start?.()),
      stop: () => calls.push('stop') && stop?.(),
    }))
    const peer = await startPeer(t, { drivers: [driver] })
    await peer.services.create(toySpec)
    await eventually('it starts', async () => (await firstTask(peer))?.observed === 'starting')
    await (ending === 'removal' ? peer.services.remove('web', { wait: true }) : peer.stop())
    calls.push('ended')
    await pass(delayMs)
    t.same([calls.join(' '), running.size], [order, 0])
  })

/** Each row is: a name, the unit's faulty methods, and the task's expected failure reason. */
const failures: [string, Parameters<typeof toyDriver>[0], RegExp][] = [
  [
    'start launches and then throws',
    ({ start }) => ({ start: () => start?.() ?? Promise.reject(new Error('no port')), wait: never }),
    /no port/,
  ],
  [
    'start and stop both throw',
    () => ({ start: () => Promise.reject(new Error('no port')), stop: () => Promise.reject(new Error('no child')) }),
    /no port/,
  ],
  ['wait returns nothing at once', () => ({ wait() {} }), /unit\.wait gave no exit code/],
]
for (const [name, change, why] of failures)
  t.test(`if ${name}, the task fails and nothing runs`, async (t) => {
    const { driver, running } = toyDriver(change)
    const peer = await startPeer(t, { drivers: [driver] })
    await peer.services.create(toySpec)
    await eventually('it fails', async () => (await firstTask(peer))?.observed === 'failed')
    t.match([await firstTask(peer), running.size], [{ why }, 0])
  })

const notFound = () => Promise.reject(new Error('no such VM'))

for (const [name, stop] of Object.entries({ rejects: notFound, hangs: never }))
  t.test(`if wait rejects and stop ${name}, the task fails`, async (t) => {
    const peer = await startPeer(t, { drivers: [toyDriver(() => ({ wait: notFound, stop })).driver] })
    await peer.services.create(toySpec)
    await pass(10_000)
    t.match(await firstTask(peer), { observed: 'failed', why: /no such VM/ })
  })

t.test('if wait and stop reject, a self-fencing task shows the error, but does not end', async (t) => {
  const peer = await startPeer(t, { drivers: [toyDriver(() => ({ wait: notFound, stop: notFound })).driver] })
  await peer.services.create({ ...toySpec, task: { ...toySpec.task, selfFenceAfterMs: 60_000 } })
  await pass(10_000)
  t.match(await firstTask(peer), { observed: 'running', why: /no such VM/ })
})

t.test('a wait that resolves with 0 completes its task', async (t) => {
  const peer = await startPeer(t, { drivers: [toyDriver(() => ({ wait: async () => 0 })).driver] })
  await peer.services.create(toySpec)
  await eventually('it ends', async () => (await firstTask(peer))?.exitCode !== undefined)
  t.match(await firstTask(peer), { observed: 'complete', exitCode: 0 })
})

t.test('a driver may take six minutes to recover, and as long to start a task', async (t) => {
  const { driver } = toyDriver(
    ({ start }) => ({ start: () => pass(360_000).then(() => start?.()) }),
    () => ({ recover: () => pass(360_000).then(() => new Map()) }),
  )
  const peer = await startPeer(t, { drivers: [driver] })
  await peer.services.create(toySpec)
  await pass(370_000)
  t.match(await firstTask(peer), { observed: 'running' })
})

t.test('the signal of createPeer ends the wait for a recover that hangs', async (t) => {
  const giveUp = new AbortController()
  const { driver } = toyDriver(undefined, () => ({ recover: never }))
  void pass(20_000).then(() => giveUp.abort())
  await t.rejects(createPeer({ drivers: [driver], signal: giveUp.signal }), { code: 'ERR_SKEIN_ABORTED' })
})

t.test('a stop inside a handler waits for the other jobs, and a stop outside waits for all', async (t) => {
  const [queue, order] = [createQueue<number>(await startPeer(t, {}), 'mail'), [] as string[]]
  let outside: Promise<unknown> | undefined
  for (const delayMs of [1_000, 2_000, 3_000]) await queue.add(delayMs, { id: `${delayMs}` })
  const worker = queue.work(
    async ({ data }) => {
      await pass(data)
      outside ??= worker.stop().then(() => order.push('stopped'))
      if (data < 3_000) await worker.stop()
      await pass(1)
      order.push(`${data}`)
    },
    { concurrency: 3 },
  )
  await queue.result('1000')
  await outside
  t.same(order, ['3000', '1000', '2000', 'stopped'])
})

for (const kind of ['job', 'singleton', 'cron'] as const)
  t.test(`a peer has stopped when its stop resolves inside a ${kind}`, async (t) => {
    const [{ output }, dir] = [setUp(t), freshDir(t)]
    const peer = await startPeer(t, { dir })
    const [mail, admin] = [createQueue(peer, 'mail'), createQueue(peer, 'admin')]
    mail.work(() => pass(2_000))
    await Promise.all([mail, admin].map((queue) => queue.add({}, { id: 'a' })))
    await pass(200)
    const beganMs = clock.now()
    await new Promise((resolve) => {
      const work = async () => resolve(await peer.stop())
      if (kind === 'job') admin.work(work)
      else if (kind === 'cron') peer.cron('one', '* * * * * *', work)
      else peer.singleton('one', work)
    })
    t.ok(clock.now() - beganMs < 4_000, 'it does not wait for a time limit')
    const reopened = await startPeer(t, { dir })
    const jobs = await Promise.all(['mail', 'admin'].map((name) => createQueue(reopened, name).get('a')))
    t.match([jobs, output()], [[{ state: 'completed' }, { state: 'waiting' }], /awaits the stop/])
  })

t.test('a stop that hangs does not hide why the start failed', async (t) => {
  const { driver } = toyDriver(() => ({ start: () => Promise.reject(new Error('no licence')), stop: never }))
  const peer = await startPeer(t, { drivers: [driver] })
  await t.rejects(peer.services.create(toySpec, { wait: true, deadlineMs: 2_000 }), /no licence/)
})

t.test('a restore that forgets to await its reader is waited for', async (t) => {
  const [fixture, files, results] = [setUp(t), new MemoryFiles(), [] as unknown[]]
  // Two starts of a one-member Raft on the same files. Each applies two commands, so the second start's first result is 3 if the
  // state was restored.
  for (const machine of [counter(), counter()]) {
    const restore = async (chunks: unknown) => void Reflect.apply(machine.restore, machine, [chunks])
    const raft = await startRaft(fixture, { files, stateMachine: { ...machine, restore } })
    results.push(await raft.apply({}))
    await raft.snapshot()
    await raft.apply({})
    await raft.stop()
  }
  t.match([results, fixture.output()], [[1, 3], /add the missing await/])
})

t.test("a failed job's stack has only the app's frames", async (t) => {
  const { output, logger } = setUp(t)
  const queue = createQueue<boolean>(await startPeer(t, { logger }), 'mail')
  queue.work(async function render({ data: isLate }) {
    if (isLate) await pass(2_000)
    throw new Error('bad page')
  })
  for (const isLate of [false, true]) {
    await queue.add(isLate, { id: `${isLate}`, attemptsMax: 1 })
    await t.rejects(queue.result(`${isLate}`), { cause: { stack: /^Error: bad page\n +at render .*$/ } })
  }
  t.match(output(), /at render/)
  t.notMatch(output(), /features.queues/)
})

t.test('a generator function is rejected as a handler', async (t) => {
  const [peer, rejected] = [await startPeer(t, {}), /is a generator/]
  async function* body() {}
  const queue = createQueue(peer, 'mail')
  t.throws(() => queue.work(body), rejected)
  t.throws(() => peer.singleton('one', body.bind(undefined)), rejected)
  t.throws(() => peer.cron('one', '* * * * *', body), rejected)
  await t.rejects(peer.locks.with('door', body), rejected)
  await t.rejects(createCache(peer, 'pages').getOrSet('a', body), rejected)
  queue.work(() => body())
  await queue.add({}, { id: 'a', attemptsMax: 1 })
  await t.rejects(queue.result('a'), rejected)
})

t.test('a loader that asks for its own key fails, and other callers still share a slow load', async (t) => {
  const cache = createCache<number>(await startPeer(t, {}), 'pages')
  const get = (key: string, next: string): Promise<number> => cache.getOrSet(key, () => get(next, key))
  await t.rejects(get('a', 'a'), /load asks for its own key/)
  await t.rejects(get('b', 'c'), /load asks for its own key/)
  let loads = 0
  t.same(await Promise.all([1, 2].map(() => cache.getOrSet('d', () => pass(3_000).then(() => ++loads)))), [1, 1])
})

t.test('a restore that reads nothing stops its replica, and the snapshot survives it', async (t) => {
  const careless = () => ({ ...counter(), async restore() {} })
  const unread = { code: 'ERR_SKEIN_MACHINE_FAILED', message: /returned without reading its snapshot/ }
  await t.test('skein/raft', async (t) => {
    const [fixture, files] = [setUp(t), new MemoryFiles()]
    const first = await startRaft(fixture, { files })
    await first.apply({})
    await first.snapshot()
    await first.stop()
    await t.rejects(startRaft(fixture, { files, stateMachine: careless() }), unread)
    t.equal(await (await startRaft(fixture, { files })).apply({}), 2)
  })
  await t.test('replicate', async (t) => {
    const [{ logger }, dir] = [setUp(t), freshDir(t)]
    const countWith = async (machine: ReturnType<typeof careless | typeof counter>) => {
      await using peer = await startPeer(t, { dir, logger })
      const handle = await peer.replicate('count', { ...machine, apply: () => void machine.state.count++ })
      await handle.propose({})
      return await handle.query({})
    }
    t.equal(await countWith(careless()), 1, 'the initial state has no commands to lose')
    await t.rejects(countWith(careless()), unread)
    t.equal(await countWith(counter()), 2)
  })
})

t.test('a restore that hangs does not hold up the stop of its member', async (t) => {
  const fixture = setUp(t)
  // Starts a Raft leader, and a follower that catches up through its snapshot.
  const { follower } = await joinBySnapshot(fixture, { ofFollower: { stateMachine: { ...counter(), restore: never } } })
  await eventually('it is reported', async () => fixture.output().includes('restore has not finished'))
  await follower.stop()
  t.equal(await follower.ended, undefined)
})

t.test('Raft shares neither frames nor its configuration with the app', async (t) => {
  const fixture = setUp(t)
  const { leader, follower, state } = await joinBySnapshot(fixture, {})
  await eventually('it has the snapshot', async () => state.count === 1)
  for (const { voters } of [leader.status().conf, await leader.addLearner(3)]) (voters as number[]).pop()
  await leader.apply({})
  t.same([await follower.read(() => state.count), leader.status().conf.voters], [2, [1]])
  follower.receive('1' as never, Buffer.of(0))
  t.match(fixture.output(), /raft\.receive .* the sender's id as a number/)
})

t.test('Raft accepts an ArrayBuffer from encode, and refuses bytes that do not decode', async (t) => {
  const machine = counter()
  const encode = (text: string) => new TextEncoder().encode(text).buffer
  const raft = await startRaft(setUp(t), { stateMachine: { ...machine, codec: { ...machine.codec, encode } } })
  await t.rejects(raft.apply('{'), { code: 'ERR_SKEIN_MACHINE_FAILED', detail: { step: 'decode' } })
  t.equal(await raft.apply('{}'), 1)
})

t.test('an apply that throws undefined stops its member with an error, and no retry is advised', async (t) => {
  const thrown: unknown = undefined
  const apply = () => {
    throw thrown
  }
  const raft = await startRaft(setUp(t), { stateMachine: { ...counter(), apply } })
  await t.rejects(raft.apply({}), {
    code: 'ERR_SKEIN_OUTCOME_UNKNOWN',
    message: /Fix stateMachine\.apply, then restart the peer$/,
  })
  t.match(await raft.ended, { message: 'stateMachine.apply threw undefined' })
})

t.test('every falsy answer but undefined declines a change of servers', async (t) => {
  for (const answer of [false, null, '', 0]) t.equal(await isConfirmed({ confirm: () => answer }, {}), false)
})
