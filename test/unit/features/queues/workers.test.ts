/**
 * Tests queue workers: ordering, retries, limits, lost leases, stops and input validation.
 *
 * `open` gives a cluster in virtual time, and handles on one queue: `queue` for a producer, and `ofA` and `ofB` for the processes
 * `a` and `b`. `cluster.settle` advances time until a promise settles, and `keyOf` reads a value from the key-value store. A
 * `dead` job has failed for good.
 */
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { createQueue, FinalError, type Job } from '../../../../lib/features/queues/index.js'
import { open, untilAborted } from './support.js'

t.test('idle workers write nothing, also across an election, and one job wakes one of them', async (t) => {
  const { cluster, queue, ofA, ofB } = await open()
  const [{ log }, startsMs] = [cluster.harness, [] as number[]]
  for (const each of [ofA, ofB]) each.work(() => void startsMs.push(cluster.nowMs))
  await cluster.settle(queue.add(1, { delayMs: 3_600_000 }))
  await cluster.run(500)
  const entries = log.length
  await cluster.run(20_000)
  cluster.elect()
  await cluster.run(20_000)
  t.equal(log.length, entries)
  const addedMs = cluster.nowMs
  await cluster.settle(queue.add(1))
  await cluster.run(1_000)
  t.equal(log.length, entries + 3, 'add, take and complete')
  t.ok(startsMs[0]! - addedMs < 100)
})

t.test('jobs start by priority, not before their delay, and retries back off', async (t) => {
  const { cluster, queue, ofA, jobOf } = await open()
  const starts: [string, number][] = []
  const jobs = [
    { id: 'low', priority: -1 },
    { id: 'late', priority: 9, delayMs: 2_000 },
    { id: 'plain' },
    { id: 'high', priority: 5 },
    { id: 'bad', priority: -2, attemptsMax: 4, backoffMs: 3_000, backoffMaxMs: 8_000 },
  ]
  await cluster.settle(queue.addMany(jobs.map((job) => ({ ...job, data: null }))))
  ofA.work(({ id }) => starts.push([id, cluster.nowMs]) && id === 'bad' && Promise.reject(new TypeError('no')))
  await cluster.run(25_000)
  t.equal(starts.map(([id]) => id).join(), 'high,plain,low,bad,late,bad,bad,bad')
  // The delayed job starts between 2,000 and 2,200 ms.
  t.equal(Math.floor(starts[4]![1] / 200), 10)
  const times = starts.filter(([id]) => id === 'bad').map(([, ms]) => ms)
  for (const [at, [least, most]] of [[3_000, 3_850] as const, [6_000, 7_600] as const, [8_000, 8_100] as const].entries())
    t.ok(times[at + 1]! - times[at]! >= least && times[at + 1]! - times[at]! <= most)
  t.hasStrict(await jobOf('bad'), { state: 'dead', attempts: 4, errors: [{}, {}, {}, { attempt: 4, message: 'TypeError: no' }] })
})

t.test('the concurrency limit applies to all workers together, and a paused queue starts nothing', async (t) => {
  const { cluster, queue, ofA, ofB } = await open()
  let [running, most, done] = [0, 0, 0]
  const handle = async () => {
    most = Math.max(most, ++running)
    await pause(cluster.harness.clock, 100)
    running--
    done++
  }
  await cluster.settle(Promise.all([queue.configure({ concurrencyMax: 3 }), queue.pause()]))
  for (const each of [ofA, ofB]) each.work(handle, { concurrency: 2 })
  await cluster.settle(queue.addMany(Array.from({ length: 20 }, () => ({ data: 1 }))))
  await cluster.run(6_000)
  t.equal(most, 0)
  await cluster.settle(queue.resume())
  await cluster.run(1_500)
  t.same([most, done], [3, 20])
})

t.test('a signal aborts before its job goes to another worker, and the late writes are dropped', async (t) => {
  for (const fault of ['cut', 'pause'] as const) {
    const { cluster, a, queue, ofA, ofB, jobOf, keyOf } = await open()
    let first: AbortSignal | undefined
    ofA.work(async ({ signal, commit }) => {
      first = signal
      await pause(a.clock, 12_000)
      commit([], [{ key: 'n', increment: 100 }])
    })
    const job = await cluster.settle(queue.add(1, { attemptsMax: 1 }))
    await cluster.run(200)
    ofB.work(({ commit }) => {
      commit([], [{ key: 'n', increment: 1 }])
      return first?.aborted
    })
    if (fault === 'cut') a.network = 'cut'
    else a.pause()
    await cluster.run(13_000)
    a.network = 'up'
    await a.resume()
    t.equal(await cluster.settle(job.result()), true, `the first signal reads as aborted after a ${fault}`)
    await cluster.run(2_000)
    t.same([keyOf('n'), first?.reason.code], ['1', 'ERR_SKEIN_LEASE_LOST'])
    t.hasStrict(await jobOf(job.id), { attempts: 2, errors: [{ reason: 'lost', node: 'a' }] })
  }
})

t.test('a handler that ignores its signal causes a warning, and its job and its slot are freed', async (t) => {
  const { cluster, a, queue, ofA, jobOf } = await open()
  ofA.work(({ attempt }) => (attempt === 1 ? new Promise(() => undefined) : 'second'))
  const job = await cluster.settle(queue.add(1, { id: 'stuck', timeoutMs: 500 }))
  t.equal(await cluster.settle(job.result()), 'second')
  t.match(a.warnings, [/^queue q: job stuck: the handler ignores its signal/])
  t.match((await jobOf('stuck')).errors, [{ reason: 'timeout', message: /timeoutMs of 500, and the handler ignored/ }])
})

t.test('a job that keeps killing its worker becomes dead, and the jobs that ran with it complete', async (t) => {
  const { cluster, queue } = await open()
  const ids = ['before', 'poison', 'after']
  await cluster.settle(queue.addMany(ids.map((id) => ({ id, data: 1, attemptsMax: 1 }))))
  for (let restarts = 0; restarts < 5; restarts++) {
    const process = cluster.start('c')
    const handle = ({ id }: Job) => {
      if (id === 'poison') process.clock.after(50, () => process.kill())
      return pause(process.clock, 200)
    }
    createQueue(process.app, 'q').work(handle, { concurrency: 3 })
    await cluster.run(1_500)
  }
  const { items } = await cluster.settle(queue.list())
  t.same(
    items.map(({ id, state }) => `${id} ${state}`),
    ['before completed', 'after completed', 'poison dead'],
  )
})

t.test('key writes commit atomically with an add or a completion, and a failed check fails the attempt', async (t) => {
  const { cluster, queue, ofA, jobOf, keyOf } = await open()
  const once = { checks: [{ key: 'order', version: 'absent' }], writes: [{ key: 'order', value: 'paid' }] } as const
  const adds = await cluster.settle(Promise.allSettled(['a', 'a', 'b'].map((id) => queue.add(id, { id, ...once }))))
  t.match(adds, [{ value: { isNew: true } }, { value: { isNew: false } }, { reason: { code: 'ERR_SKEIN_VERSION_CONFLICT' } }])
  await cluster.settle(queue.add('c', { id: 'c', attemptsMax: 2, backoffMs: 0 }))
  const handle = ({ id, commit }: Job) => {
    commit([], [{ key: 'n', increment: 1 }])
    commit([{ key: 'order', value: 'paid' }], [{ key: 'order', value: id }])
  }
  ofA.work(handle, { concurrency: 2 })
  await cluster.run(500)
  t.same([keyOf('order'), keyOf('n'), await jobOf('b')], ['a', '1', undefined])
  t.match(await jobOf('c'), { state: 'dead', errors: [{}, { reason: 'commit', message: /check of key order/ }] })
})

t.test('a dead job records what its handler threw, and a subclass of FinalError is not retried', async (t) => {
  const { cluster, queue, ofA, jobOf } = await open()
  class Bounce extends FinalError {
    override name = 'Bounce'
  }
  const [refused, circular] = [new AggregateError([new Error('ECONNREFUSED')]), new Error('again')]
  circular.cause = circular
  const throwing = (thrown: unknown) => () => Promise.reject(thrown)
  // Each row has a handler, the expected number of attempts, and the recorded message.
  const cases: readonly (readonly [(job: Job) => unknown, number, RegExp])[] = [
    [throwing(new Bounce('no such user')), 1, /^Bounce: no such user$/],
    [throwing(new TypeError('fetch failed', { cause: refused })), 2, /^TypeError: fetch failed: AggregateError: ECONNREFUSED$/],
    [throwing(new Error('no mail: full', { cause: 'full' })), 2, /^no mail: full$/],
    [throwing(circular), 2, /^again$/],
    [throwing({ status: 550, request: { key: 'secret' } }), 2, /^\{ status: 550, request: \[Object\] \}$/],
    [throwing({ message: 'rate limited', key: 'secret' }), 2, /^rate limited$/],
    [throwing(null), 2, /^null$/],
    [({ commit }) => commit([{ key: 'k', value: 'v' }], undefined as never), 2, /commit: writes: expected two arrays/],
  ]
  await cluster.settle(queue.addMany(cases.map((_, at) => ({ id: String(at), data: 1, attemptsMax: 2, backoffMs: 0 }))))
  ofA.work((job) => cases[Number(job.id)]![0](job))
  await cluster.run(2_000)
  for (const [at, [, attempts, message]] of cases.entries())
    t.match(await jobOf(String(at)), { state: 'dead', attempts, errors: [{ message }] }, message.source)
})

t.test('a result that cannot be stored does not repeat the job', async (t) => {
  const { cluster, queue, ofA, jobOf } = await open()
  ofA.work(() => ({ reply: new Map() }))
  const job = await cluster.settle(queue.add(1))
  await t.rejects(cluster.settle(job.result()), { code: 'ERR_SKEIN_PRECONDITION', message: /result\.reply.*Map/ })
  t.hasStrict(await jobOf(job.id), { state: 'completed', attempts: 1 })
})

t.test('finished jobs are bounded, and a wait that began in time still gets its result', async (t) => {
  const { cluster, queue, ofA } = await open()
  await cluster.settle(queue.configure({ keepCompleted: 2, keepMs: 3_000 }))
  const results: Promise<unknown>[] = []
  // Each wait opens a stream, until they are merged.
  for (let at = 0; at < 40; at++) results.push((await cluster.settle(queue.add(at, { id: `j${at}` }))).result())
  await t.rejects(queue.result('j0', { timeoutMs: 100 } as never), /unknown option timeoutMs; did you mean deadlineMs/)
  await t.rejects(cluster.settle(queue.result('j0', { deadlineMs: 100 })), { code: 'ERR_SKEIN_TIMEOUT' })
  ofA.work(({ data }) => data, { concurrency: 40 })
  t.same(await cluster.settle(Promise.all(results)), [...results.keys()])
  t.equal((await cluster.settle(queue.status())).counts.completed, 2)
  t.equal(await cluster.settle(queue.get('j0')), undefined)
  await cluster.run(4_500)
  t.equal((await cluster.settle(queue.status())).counts.completed, 0)
})

t.test('a stop lets jobs finish within its time, and the rest cost no attempt', async (t) => {
  const { cluster, a, queue, ofA, jobOf } = await open()
  ofA.work((job) => (job.id === 'long' ? untilAborted(job) : pause(a.clock, 1_000)), { concurrency: 2, stopMs: 2_000 })
  await cluster.settle(queue.addMany(['short', 'long', 'next'].map((id) => ({ id, data: 1, attemptsMax: 1 }))))
  await cluster.run(200)
  const waiting = t.rejects(ofA.result('next'), { code: 'ERR_SKEIN_STOPPED' })
  await cluster.settle(Promise.all([a.coordinator.stop(), waiting]))
  t.hasStrict(await jobOf('short'), { state: 'completed' })
  const { state, attempts, errors } = await jobOf('long')
  t.same([state, attempts, errors], ['waiting', 1, []])
  t.hasStrict(await jobOf('next'), { state: 'waiting', attempts: 0 })
})

t.test('with lost responses and late duplicates, each job completes once and groups keep their order', async (t) => {
  const { cluster, queue, ofA, ofB, keyOf } = await open()
  const order: string[][] = [[], [], []]
  const jobs = Array.from({ length: 30 }, (_, at) => ({ id: String(at), data: 1, group: String(at % 3) }))
  await cluster.settle(Promise.all(jobs.map(({ data, ...o }) => queue.add(data, o))))
  cluster.lossRate = 0.15
  const handle = ({ id, group, commit }: Job) => {
    order[Number(group)]!.push(id)
    commit([], [{ key: 'n', increment: 1 }])
  }
  for (const each of [ofA, ofB]) each.work(handle, { concurrency: 2 })
  await cluster.run(30_000)
  t.equal(keyOf('n'), '30')
  t.same(
    order,
    order.map((_, group) => jobs.filter((job) => job.group === String(group)).map(({ id }) => id)),
  )
})

t.test('bad input is refused by name, and nothing is sent', async (t) => {
  const { cluster, a, queue } = await open()
  const [entries, circle] = [cluster.harness.log.length, { self: {} }]
  circle.self = circle
  const cases: readonly (readonly [() => unknown, RegExp, string?])[] = [
    [() => queue.add({ a: [() => 1] }), /add: data\.a\[0\]: expected plain data.*a function/],
    [() => queue.add({ n: 1n }), /data\.n: .*a bigint/],
    [() => queue.add([new Map()]), /data\[0\]: .*an instance of Map/],
    [() => queue.add(JSON.parse('{"__proto__":1}')), /the key "__proto__"/],
    [() => queue.add(circle), /circular/],
    [() => queue.add('é'.repeat(600_000)), /data: 1200005 bytes, at most 1048576/, 'TOO_LARGE'],
    [() => queue.add(new Array(2e6).fill(0)), /data: at least/, 'TOO_LARGE'],
    ...[Number.NaN, 4e10, '5', null].map((delayMs) => [() => queue.add(1, { delayMs } as never), /delayMs: expected/] as const),
    [() => queue.add(1, { delay: 5 } as never), /did you mean delayMs/],
    [() => queue.add(1, { id: '' }), /add: id: expected text/],
    [() => queue.add(1, { group: 'a\0b' }), /add: group: expected text/],
    [() => queue.add(1, { replace: true } as never), /id: expected the id of the job to replace/],
    [() => queue.add(1, { id: 'a', replace: 'yes' as never }), /replace: expected true or false/],
    [() => queue.cancel({ id: 'a' } as never), /cancel: id: expected text/],
    [() => queue.configure({ rateMax: 0 }), /rateMax: expected/],
    [() => queue.work(() => 1, { onFailed: 1 as never }), /onFailed: expected a function/],
    [() => queue.add(1, { attemptsMax: 0 }), /attemptsMax/],
    [() => queue.add(1, { writes: [{ key: 'k' } as never] }), /writes\.0: expected/],
    [() => queue.add(1, { checks: [{ key: 'k' } as never] }), /checks\.0: expected a version or a value/],
    [() => queue.addMany([{ data: 1 }, { to: 'x' } as never]), /jobs\.1: data/],
    [() => queue.addMany(new Array(1_001).fill({ data: 1 }), { writes: [{ key: 'k', value: '' }] }), /1001 jobs/, 'TOO_LARGE'],
    [() => queue.configure({ concurrencyMax: 0 }), /concurrencyMax: expected/],
    [() => queue.purge({ states: ['active' as never] }), /states/],
    [() => queue.work(() => 1, { concurrency: 0 }), /work: concurrency/],
    [() => createQueue(a.app, ''), /createQueue: name/],
    [() => createQueue({} as never, 'q'), /a peer or a client/],
    [() => createQueue(Promise.resolve(a.app) as never, 'q'), /await it first/],
  ]
  for (const [action, message, code = 'INVALID_OPTION'] of cases)
    await t.rejects(async () => await action(), { message, code: `ERR_SKEIN_${code}` }, message.source)
  await cluster.run(100)
  t.equal(cluster.harness.log.length, entries)
})
