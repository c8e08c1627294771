/**
 * Tests cancelling and replacing jobs, rate limits, failures and late successes, with real queue workers in virtual time.
 *
 * `open()` gives a simulated cluster, and handles on one queue: `queue` for a producer, and `ofA` and
 * `ofB` for the processes `a` and `b`. `cluster.settle` advances time until a promise settles, and `keyOf` reads a value from the
 * key-value store.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { holderOf } from '../../../../lib/features/coordination/lease-provider.js'
import { stackText } from '../../../../lib/features/queues/error-text.js'
import { FinalError, type Job } from '../../../../lib/features/queues/index.js'
import { findQueues } from '../../../../lib/features/queues/leader/problems.js'
import { Stopwatches } from '../../../../lib/features/queues/stopwatches.js'
import { open, untilAborted } from './support.js'

const cancelled = { code: 'ERR_SKEIN_JOB_CANCELLED' }
const jobsOf = (ids: string, o: object = {}) => [...ids].map((id) => ({ id, data: id, ...o }))

t.test('a cancelled job is aborted, commits nothing, and keeps its group until its handler has ended', async (t) => {
  const { cluster, a, queue, ofA, jobOf, keyOf } = await open()
  const [signals, mayEnd] = [[] as AbortSignal[], Promise.withResolvers<void>()]
  const handle = ({ id, signal, commit }: Job) => {
    signals.push(signal)
    commit([], [{ key: id, value: 'done' }])
    return mayEnd.promise
  }
  ofA.work(handle, { concurrency: 3, onFailed: () => t.fail('a cancel is no failure') })
  await cluster.settle(queue.addMany(jobsOf('abc', { group: 'g' })))
  const awaited = t.rejects(queue.result('a'), cancelled)
  await cluster.run(300)
  t.same(await cluster.settle(Promise.all([...'abax'].map((id) => queue.cancel(id)))), [true, true, false, false])
  await cluster.run(100)
  t.hasStrict(signals[0]?.reason, cancelled)
  await awaited
  await cluster.run(3_000)
  t.same([signals.length, await cluster.settle(queue.remove('a'))], [1, false])
  t.match(a.warnings, [/job a: the handler ignores its signal.*its group waits/])
  t.hasStrict(await jobOf('a'), { state: 'cancelled', node: 'a' })
  mayEnd.resolve()
  await cluster.settle(queue.result('c'))
  t.same([...'abc'].map(keyOf), ['', '', 'done'])
  await t.rejects(cluster.settle(queue.result('b')), cancelled)
  const { next } = await cluster.settle(queue.list({ limit: 2 }))
  t.same(
    (await cluster.settle(queue.list({ after: next }))).items.map(({ id }) => id),
    ['b'],
  )
  t.same([await cluster.settle(queue.retry()), await cluster.settle(queue.purge())], [0, 3])
})

t.test('a cancel frees a hung handler of a stopping worker, across an election', async (t) => {
  const { cluster, queue, ofA } = await open()
  const worker = ofA.work(() => Promise.withResolvers<void>().promise, { stopMs: 600_000 })
  await cluster.settle(queue.addMany(jobsOf('a')))
  await cluster.run(300)
  const stopped = worker.stop()
  cluster.elect()
  await cluster.settle(Promise.all([queue.cancel('a'), stopped]))
  t.hasStrict((await cluster.settle(queue.status())).counts, { active: 0, cancelled: 1 })
})

t.test('a worker without support for cancelling blocks the group until it reports, and its result is dropped', async (t) => {
  const { cluster, a, queue, jobOf } = await open()
  const lease = await cluster.settle(holderOf(a.app)!.lease({ ttlMs: 10_000, mayExtend: false }, () => true))
  // Makes a worker's RPC by hand. `turn` is the request's id, and `done` lists jobs of request 1 to report as completed. Returns
  // the jobs that the request takes. A repeated id gets the same jobs again.
  const exchange = async (turn: string, done = '') => {
    const ends = [...done].map((id) => ({ id, turn: '1', outcome: 'completed' }) as const)
    const jobs = lease.call('queues.exchange', { queue: 'q', lease: lease.id, worker: 'w', turn, ends, take: 9 })
    return (await cluster.settle(jobs)).map(([id]) => id).join()
  }
  await cluster.settle(queue.addMany(jobsOf('ab', { group: 'g' })))
  await exchange('1')
  await cluster.settle(queue.cancel('a'))
  t.same([await exchange('1'), await exchange('2'), await exchange('3', 'a')], ['a', '', 'b'])
  t.equal((await jobOf('a')).state, 'cancelled')
})

t.test('replacing debounces, never overlaps, and passes waits on to the newest job', async (t) => {
  const { cluster, a, queue, ofA, ofB } = await open()
  const actions: string[] = []
  const handle = async ({ data, signal, attempt }: Job) => {
    actions.push(`start ${data} ${attempt}`)
    await pause(a.clock, 2_000)
    actions.push(signal.aborted ? signal.reason.message : 'end')
    return data
  }
  for (const each of [ofA, ofB]) each.work(handle)
  const replace = (data: number) => queue.add(data, { id: 'a', replace: true, delayMs: 500 })
  const result = (await cluster.settle(replace(1))).result()
  await cluster.run(300)
  t.hasStrict(await cluster.settle(Promise.all([2, 3].map(replace))), [{ isNew: true }, { isNew: true }])
  await cluster.run(400)
  t.same(actions, [], 'the delay begins again')
  await cluster.run(300)
  await cluster.settle(replace(4))
  t.equal(await cluster.settle(result), 4)
  t.same(actions, ['start 3 1', 'the job was replaced', 'start 4 1', 'end'])
  await cluster.settle(
    queue.addMany([
      { id: 'a', data: 5 },
      { id: 'a', data: 6, replace: true },
      { id: 'a', data: 7 },
    ]),
  )
  t.equal(await cluster.settle(queue.result('a')), 6)
})

t.test("with lost responses, cancelling or replacing never leaves a job stuck or lets a group's jobs overlap", async (t) => {
  const { cluster, a, queue, ofA, ofB } = await open()
  let [running, most] = [0, 0]
  const handle = async () => {
    most = Math.max(most, ++running)
    await pause(a.clock, 200)
    running--
  }
  for (const each of [ofA, ofB]) each.work(handle, { concurrency: 2 })
  cluster.lossRate = 0.2
  for (let step = 0; step < 100; step++) {
    const id = String(Math.floor(cluster.random() * 2))
    void Promise.allSettled([step % 3 === 2 ? queue.cancel(id) : queue.add(step, { id, group: 'g', replace: true })])
    await cluster.run(cluster.random() * 300)
  }
  cluster.lossRate = 0
  await cluster.run(12_000)
  t.hasStrict({ most, ...(await cluster.settle(queue.status())).counts }, { most: 1, active: 0, blocked: 0, waiting: 0 })
})

t.test('a rate limit applies across workers and a restart of the managers, and waiting writes nothing', async (t) => {
  const { cluster, queue, ofA, ofB } = await open()
  const startsMs: number[] = []
  await cluster.settle(queue.configure({ rateMax: 3, rateWindowMs: 7_000 }))
  for (const each of [ofA, ofB]) each.work(() => void startsMs.push(cluster.nowMs), { concurrency: 2 })
  await cluster.settle(queue.addMany(jobsOf('abcdefghij')))
  await cluster.run(500)
  await cluster.restart()
  cluster.elect()
  const entries = cluster.harness.log.length
  await cluster.run(5_000)
  t.same([startsMs.length, cluster.harness.log.length], [3, entries])
  await cluster.run(1_000)
  t.equal(startsMs.length, 6)
  await cluster.settle(queue.configure({ rateMax: null }))
  await cluster.run(300)
  t.equal(startsMs.length, 10)
})

t.test('onFailed hears of each kind of failure, and which is the last', async (t) => {
  const { cluster, a, queue, ofA, jobOf } = await open()
  const reported: string[] = []
  const handlers: Record<string, (job: Job) => unknown> = {
    a: function formatAddress() {
      throw new TypeError('no street')
    },
    b: () => Promise.reject(new FinalError('never')),
    c: untilAborted,
    d: ({ commit }) => commit([{ key: 'k', version: 1 }], []),
    e: ({ commit }) => commit([], [{ key: 'e', value: '' }]),
  }
  ofA.work((job) => handlers[job.id]!(job), {
    onFailed({ message }, { data, attempt, isDead }) {
      reported.push(`${data}${attempt} ${isDead} ${message.slice(0, 9)}`)
      throw new Error('a broken hook')
    },
  })
  await cluster.settle(queue.addMany(jobsOf('abcde', { attemptsMax: 2, backoffMs: 0, timeoutMs: 100 })))
  await cluster.run(1_500)
  // Each report has the job with its attempt, whether it has failed for good, and the start of the message.
  const twice = (id: string, text: string) => [`${id}1 false ${text}`, `${id}2 true ${text}`]
  t.same(reported.sort(), [...twice('a', 'no street'), 'b1 true never', ...twice('c', 'the attem'), ...twice('d', 'the check')])
  t.match(a.warnings.join(), /onFailed threw: a broken hook.*the job is dead/)
  t.same(
    (await jobOf('a')).errors.map(({ stack = '' }) => stack.includes('formatAddress')),
    [true, true],
  )
  await t.rejects(cluster.settle(queue.result('a')), { cause: { stack: /formatAddress/ } })
})

t.test('a stack trace is bounded, and keeps the first frame of each cause', async (t) => {
  const inner = () => new Error('😀'.repeat(9_000))
  const outer = () => new Error('x'.repeat(9_000), { cause: inner() })
  const text = stackText(outer())
  t.match(text, /at outer .*caused by .*at inner /s)
  t.same([text.length <= 2_000, text.isWellFormed(), stackText('text')], [true, true, ''])
})

t.test('after a lost lease a success counts, unless the handler saw the abort or ran out of time', async (t) => {
  const { cluster, a, queue, ofA, keyOf } = await open()
  const work = (ms = 12_000) => pause(a.clock, ms)
  // By job id, the attempt that must complete the job, and its first handler. "Looking" is reading `signal.aborted`. The worker
  // is cut off for 16 s, which outlasts its lease.
  const handlers: Record<string, readonly [attempts: number, (job: Job) => Promise<unknown>]> = {
    'ends during the outage': [1, () => work(5_000)],
    'never looks': [1, () => work()],
    'outlasts its grace': [1, () => work(15_000)],
    'looked before': [1, async ({ signal }) => signal.aborted || (await work())],
    listens: [2, untilAborted],
    'looks after': [2, (job) => work().then(() => job.signal.aborted)],
    'follows with any': [2, (job) => untilAborted({ ...job, signal: AbortSignal.any([job.signal]) })],
    'times out': [2, () => work()],
  }
  const handle = async (job: Job) => {
    if (job.attempt === 1) await handlers[job.id]![1](job)
    job.commit([], [{ key: job.id, increment: 1 }])
    return job.attempt
  }
  ofA.work(handle, { concurrency: 9 })
  const jobs = Object.keys(handlers).map((id) => ({ id, data: 1, timeoutMs: id === 'times out' ? 11_500 : undefined }))
  await cluster.settle(queue.addMany(jobs))
  await cluster.run(300)
  a.network = 'cut'
  await cluster.run(16_000)
  a.network = 'up'
  for (const [id, [attempts]] of Object.entries(handlers))
    t.same([await cluster.settle(queue.result(id)), keyOf(id)], [attempts, '1'], id)
})

t.test('busy handlers of one batch each have their own time limit, and the lease is renewed between them', async (t) => {
  const { cluster, a, queue, ofA } = await open()
  await cluster.settle(queue.addMany(jobsOf('abcdefghij', { timeoutMs: 3_000, attemptsMax: 1 })))
  const handle = async () => {
    await Promise.resolve()
    a.pause()
    cluster.harness.clock.advance(2_500)
    setImmediate(() => void a.resume())
    await pause(a.clock, 200)
  }
  ofA.work(handle, { concurrency: 10 })
  await cluster.settle(queue.result('j'))
  t.hasStrict((await cluster.settle(queue.status())).totals, { completed: 10, lost: 0, failed: 0 })
  t.same(a.warnings, [])
})

t.test('each attempt begins in the async context of work()', async (t) => {
  const { cluster, queue, ofA } = await open()
  const tenant = new AsyncLocalStorage<string>()
  t.teardown(() => tenant.disable())
  const handle = ({ id }: Job) => {
    const inherited = tenant.getStore()
    tenant.enterWith(id)
    return inherited
  }
  tenant.run('worker', () => ofA.work(handle, { concurrency: 2 }))
  const jobs = await cluster.settle(queue.addMany(jobsOf('abcd')))
  t.same(await cluster.settle(Promise.all(jobs.map((job) => job.result()))), Array(4).fill('worker'))
})

t.test(
  'a cancelled handler that hangs frees its slot and is listed as a problem, and a forced cancel unblocks its group',
  async (t) => {
    const { cluster, queue, ofA, jobOf } = await open()
    const { store } = cluster.harness
    const problems = (laterMs: number) =>
      Array.from(
        findQueues({
          view: store.view(),
          nowMs: store.time.now() + laterMs,
          workersOf: () => 1,
          hasBlockedWorker: () => false,
        } as never),
        ({ id }) => id,
      )
    ofA.work(({ id }) => (id === 'a' ? Promise.withResolvers<void>().promise : id))
    await cluster.settle(queue.addMany([...jobsOf('ab', { group: 'g' }), ...jobsOf('c')]))
    await cluster.run(300)
    await cluster.settle(Promise.all([queue.cancel('a'), queue.result('c')]))
    t.same([(await jobOf('b')).state, problems(0), problems(30_000)], ['blocked', [], ['queue/hung/default/q']])
    t.same(await cluster.settle(Promise.all([queue.cancel('a', { force: true, requestId: 'r' }), queue.result('b')])), [
      true,
      'b',
    ])
    t.same(problems(30_000), [])
  },
)

t.test('event loop blocking is charged to the handler that returns from it, or else to all in equal shares', async (t) => {
  let nowMs = 0
  const watches = new Stopwatches({ now: () => nowMs, every: () => () => undefined } as never)
  const all = [1, 1, 1].map((timeoutMs) => watches.begin(timeoutMs)!)
  // Lets `blockMs` pass without a timer tick, after which the handler with the index `returning` returns. Gives the time that
  // counts towards each handler's timeout. A gap of up to 100 ms is not treated as blocking.
  const after = (blockMs: number, returning?: number) => {
    nowMs += blockMs
    if (returning !== undefined) watches.charge(all[returning], 'unknown')
    return all.map((watch) => Math.round(watches.elapsedMs(watch)))
  }
  t.same(after(50, 0), [50, 50, 50], 'waiting counts for all')
  t.same(after(1_200, 1), [50, 1_250, 50])
  t.same(after(3_000), [1_050, 2_250, 1_050])
  t.same(after(100_000, 1), [44_250, 102_250, 44_250], 'at most a minute is left out')
})

t.test(
  'a failure after a lost lease keeps its stack, ends the job if it is final, and tells onFailed of the death',
  async (t) => {
    const { cluster, a, queue, ofA, jobOf } = await open()
    const reported: string[] = []
    async function render({ id }: Job) {
      await pause(a.clock, 100)
      a.network = 'cut'
      await pause(a.clock, 2_500)
      a.network = 'up'
      throw id === 'a' ? new FinalError('bad page') : new Error('bad page')
    }
    ofA.work(render, { leaseMs: 2_000, onFailed: (_, { id, isDead }) => reported.push(`${id} ${isDead}`) })
    await cluster.settle(queue.addMany(jobsOf('ab', { attemptsMax: 1, group: 'g' })))
    await cluster.run(25_000)
    t.same(reported, ['a true', 'b false', 'b false', 'b true'])
    for (const id of 'ab') t.match((await jobOf(id)).errors.at(-1), { node: 'a', message: 'bad page', stack: /at render/ })
    t.hasStrict((await cluster.settle(queue.status())).totals, { dead: 2, lost: 4, failed: 1 })
  },
)

t.test('addMany with no jobs still applies its checks and writes', async (t) => {
  const { cluster, queue, keyOf } = await open()
  const checks = [{ key: 'cursor', version: 'absent' as const }]
  const writes = [
    { key: 'cursor', value: '7' },
    { key: 'pages', increment: 1, ttlMs: 60_000 },
  ]
  t.strictSame(await cluster.settle(queue.addMany([], { checks, writes })), [])
  await t.rejects(cluster.settle(queue.addMany([], { checks, writes })), { code: 'ERR_SKEIN_VERSION_CONFLICT' })
  t.strictSame([keyOf('cursor'), keyOf('pages')], ['7', '1'])
})

t.test('additions and removals of one id keep their order without being awaited', async (t) => {
  const { cluster, queue, jobOf } = await open()
  const add = async (data: number) => (await queue.add(data, { id: 'a' })).isNew
  const calls = [add(1), queue.remove('a'), add(2), queue.cancel('a')]
  t.strictSame(await cluster.settle(Promise.all(calls)), [true, true, true, true])
  t.hasStrict(await jobOf('a'), { state: 'cancelled', data: 2 })
})
