/**
 * Tests the progress, logs, events and tracing channels of queue jobs. Progress and log lines ("notes") are kept in the leader's
 * memory, outside the Raft log.
 *
 * `open()` gives a cluster in virtual time, and handles on one queue: `queue` for a producer, and
 * `ofA` for the process `a`. `cluster.settle` advances time until a promise settles.
 */
import { tracingChannel } from 'node:diagnostics_channel'
import t from 'tap'
import { ActivityStore } from '../../../../lib/features/queues/activity/activity-store.js'
import type { Job, Queue } from '../../../../lib/features/queues/index.js'
import { keyIn } from '../../../../lib/model/apps/lease.js'
import type { JobRecord } from '../../../../lib/model/apps/queue.js'
import { open } from './support.js'

/** Collects the queue's events as text. `gap` means that some may have been missed. */
function listen(queue: Queue) {
  const seen: string[] = []
  const events = queue.events({ onGap: () => seen.push('gap') })
  const read = async () => {
    for await (const event of events) seen.push(Object.values(event).join(' '))
  }
  return { seen, events, ended: read() }
}

/** Starts the job `j`, whose handler runs until `finish` is called. */
async function running() {
  const all = await open()
  const [begun, done] = [Promise.withResolvers<Job>(), Promise.withResolvers<void>()]
  all.ofA.work((job) => {
    begun.resolve(job)
    return done.promise
  })
  await all.cluster.settle(all.queue.add(null, { id: 'j' }))
  return { ...all, job: await all.cluster.settle(begun.promise), finish: done.resolve }
}

t.test('progress and log lines are batched and bypass the Raft log, and the progress survives an election', async (t) => {
  const { cluster, queue, job, jobOf, finish } = await running()
  const { seen, events } = listen(queue)
  await cluster.settle(events.ready)
  const entries = cluster.harness.log.length
  for (let done = 1; done <= 1_000; done++) job.progress(done)
  job.log('one')
  await cluster.run(3_000)
  t.hasStrict(await jobOf('j'), { progress: 1_000, logs: ['one'] })
  t.hasStrict(await cluster.settle(queue.list()), { items: [{ progress: 1_000 }] })
  t.strictSame([seen.splice(0), cluster.harness.log.length], [['progress j 1000'], entries])
  cluster.leader.stop()
  cluster.elect()
  await cluster.run(2_000)
  const { progress, logs } = await jobOf('j')
  t.strictSame([progress, logs, seen.splice(0)], [1_000, [], ['gap', 'progress j 1000']])
  job.log('last')
  finish()
  await cluster.run(100)
  job.log('too late')
  await cluster.run(500)
  t.strictSame([(await jobOf('j')).logs, seen], [['last'], ['completed j']])
})

t.test('lost responses and repeated requests neither lose nor repeat a log line', async (t) => {
  const { cluster, job, jobOf, finish } = await running()
  const lines = Array.from({ length: 200 }, (_, at) => String(at))
  cluster.lossRate = 0.2
  for (const line of lines) {
    job.log(line)
    job.progress(line)
    await cluster.run(30)
  }
  cluster.lossRate = 0
  finish()
  await cluster.run(6_000)
  const { progress, logs } = await jobOf('j')
  t.strictSame([progress, logs], ['199', lines])
})

t.test('a bad progress is dropped with a warning, and the log keeps its newest lines', async (t) => {
  const { cluster, queue, a, job, jobOf } = await running()
  job.progress('x'.repeat(4_000))
  job.progress('x'.repeat(5_000))
  job.progress(new Map())
  job.log('😀'.repeat(10_000))
  await cluster.run(300)
  t.match(await jobOf('j'), { progress: /^x{4000}$/, logs: [/^😀{4000,4096}.?…$/u] })
  t.match(a.warnings, [/job j: dropped its progress: at least \d+ bytes, at most 4096/])
  t.equal((await cluster.settle(queue.list())).items[0]?.progress, undefined)
  for (let at = 0; at < 10_000; at++) job.log(at === 9_999 ? ({ at } as never) : '')
  await cluster.run(300)
  const { logs } = await jobOf('j')
  t.strictSame([logs.length, logs.at(-1)], [511, '{ at: 9999 }'])
})

t.test('a replaced job inherits no progress or logs, and those of its old attempt are ignored', async (t) => {
  const { cluster, queue, job, jobOf } = await running()
  job.progress(1)
  job.log('old')
  await cluster.run(300)
  await cluster.settle(queue.add(null, { id: 'j', replace: true }))
  job.log('older')
  await cluster.run(300)
  const { progress, logs } = await jobOf('j')
  t.strictSame([progress, logs], [undefined, []])
})

t.test('events follow a job through a retry and its removal, and a refused command makes none', async (t) => {
  const { cluster, queue, ofA, jobOf } = await open()
  const [first, second] = [listen(queue), listen(queue)]
  await cluster.settle(first.events.ready)
  // A job in its Raft log form: id, data, delay, priority, group and retry policy. The second operation below fails, and so
  // undoes the add.
  const job = ['never', new Uint8Array(), 0, 0, '', [1, 0, 0, 0]] as const
  await t.rejects(cluster.harness.submit({ op: 'queue.add', queue: 'q', jobs: [job] }, { op: 'namespace.remove', name: 'none' }))
  ofA.work(({ attempt, progress, log }) => {
    log(`attempt ${attempt}`)
    if (attempt > 1) return
    progress(50)
    throw new Error('oops')
  })
  await cluster.settle(queue.add(null, { id: 'j', backoffMs: 100 }).then((added) => added.result()))
  const { progress, logs } = await jobOf('j')
  t.strictSame([progress, logs], [undefined, ['attempt 1', 'attempt 2']])
  await cluster.run(100)
  second.events[Symbol.dispose]()
  await cluster.settle(queue.remove('j'))
  await cluster.run(100)
  const lifecycle = [
    'waiting j',
    'active j',
    'progress j 50',
    'failed j oops',
    'delayed j',
    'waiting j',
    'active j',
    'completed j',
  ]
  t.strictSame([first.seen, second.seen], [[...lifecycle, 'removed j'], lifecycle])
  first.events[Symbol.dispose]()
  await cluster.run(31_000)
  t.equal(cluster.leader.queues.activity.events.isRecording('q'), false)
})

t.test('a reader that falls behind is told of the gap, and a stop ends its loop', async (t) => {
  const { cluster, ofA, a } = await open()
  const { seen, events, ended } = listen(ofA)
  await cluster.settle(events.ready)
  const jobs = Array.from({ length: 10_500 }, (_, at) => [`${at}`, new Uint8Array(), 0, 0, '', [1, 0, 0, 0]] as const)
  await cluster.harness.submit({ op: 'queue.add', queue: 'q', jobs })
  await cluster.run(500)
  t.strictSame([seen.length, seen[0], seen[1], seen.at(-1)], [10_001, 'gap', 'waiting 500', 'waiting 10499'])
  await t.resolves(cluster.settle(Promise.all([a.coordinator.stop(), ended])))
})

t.test('the namespace with the most notes loses its oldest', async (t) => {
  const activityStore = new ActivityStore()
  const jobOf = (namespace: string, id: number) =>
    ({ queue: keyIn(namespace, 'q'), id: `${id}`, tries: { attempt: 1 } }) as JobRecord
  const note = { id: '', turn: '', updates: 0, lines: ['x'.repeat(16_000)], logged: 1 }
  activityStore.write(jobOf('default', 0), note)
  activityStore.write(jobOf('quiet', 0), note)
  for (let id = 0; id < 2_000; id++) activityStore.write(jobOf('loud', id), note)
  const retained = [jobOf('default', 0), jobOf('quiet', 0), jobOf('loud', 900), jobOf('loud', 1_000)].map(
    (job) => activityStore.logsOf(job).length,
  )
  t.strictSame(retained, [1, 1, 0, 1])
})

t.test('the tracing channels see adds and attempts, with their results and errors', async (t) => {
  const { cluster, queue, ofA } = await open()
  const traces: object[] = []
  const subscribers = { asyncEnd: (trace: object) => traces.push(trace) } as never
  for (const channel of [tracingChannel('skein.queue.add'), tracingChannel('skein.queue.attempt')]) {
    channel.subscribe(subscribers)
    t.teardown(() => channel.unsubscribe(subscribers))
  }
  await t.rejects(queue.add(1, { priority: 0.5 }))
  const [job] = await cluster.settle(queue.addMany([{ data: 2, id: 'j', backoffMs: 0 }]))
  ofA.work(({ attempt }) => {
    if (attempt === 1) throw new Error('oops')
    return 'done'
  })
  await cluster.settle(job!.result())
  t.match(traces, [
    { queue: 'q', jobs: [{ data: 1 }], error: { code: 'ERR_SKEIN_INVALID_OPTION' } },
    { jobs: [{ data: 2 }], result: [{ id: 'j', isNew: true }] },
    { queue: 'q', id: 'j', data: 2, attempt: 1, error: { message: 'oops' } },
    { attempt: 2, result: 'done' },
  ])
})
