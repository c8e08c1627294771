/**
 * Tests `queue.schedule`, with which the leader adds a job at cron times or at an interval. `open()` gives a cluster in
 * virtual time, and one queue's handles in three processes (`queue`, `ofA` and `ofB`).
 * `cluster.wallShiftMs` makes the leader's clock wrong.
 */
import t from 'tap'
import { findQueues } from '../../../../lib/features/queues/leader/problems.js'
import { schedulesMax } from '../../../../lib/model/apps/job-schedule.js'
import { jobsMax } from '../../../../lib/model/apps/queue.js'
import type { NamespaceCounter } from '../../../../lib/protocol/store/collections/namespace-counter.js'
import { open } from './support.js'

const dayMs = 86_400_000

async function withWorker() {
  const all = await open()
  const { cluster, queue, ofA } = all
  const ran: { readonly dueMs: number; readonly data: unknown }[] = []
  // A retained job would deduplicate a second job for the same time by its id, and so hide it.
  await cluster.settle(queue.configure({ keepCompleted: 0 }))
  // A scheduled job's id ends with `@` and its due time.
  ofA.work(({ id, data }) => void ran.push({ dueMs: Number(id.split('@')[1]), data }), { concurrency: 5 })
  return { ...all, ran, first: async () => (await cluster.settle(queue.schedules())).items[0]! }
}

t.test('an interval keeps its phase when its data changes, and outlives its creator and a snapshot', async (t) => {
  const { cluster, queue, ofB, b, ran, first } = await withWorker()
  const { isNew, nextAt } = await cluster.settle(ofB.schedule('poll', 'old', { everyMs: 2_000 }))
  await cluster.run(2_500)
  const again = await cluster.settle(ofB.schedule('poll', 'new', { everyMs: 2_000 }))
  t.strictSame([isNew, again], [true, { id: 'poll', isNew: false, nextAt: new Date(nextAt!.getTime() + 2_000) }])
  b.kill()
  const before = await first()
  await cluster.restart()
  cluster.elect()
  t.strictSame(await first(), before)
  await cluster.run(3_000)
  t.strictSame(
    ran,
    ['old', 'new', 'new'].map((data, at) => ({ dueMs: nextAt!.getTime() + 2_000 * at, data })),
  )
  t.strictSame([await cluster.settle(queue.unschedule('poll')), await cluster.settle(queue.unschedule('poll'))], [true, false])
  await cluster.run(5_000)
  t.equal(ran.length, 3)
})

t.test('runsMax finishes a schedule until it is raised or the timing changes', async (t) => {
  const { cluster, queue, ran, first } = await withWorker()
  for (const [o, total] of [
    [{ everyMs: 1_000, runsMax: 2 }, 2],
    [{ everyMs: 1_000, runsMax: 2 }, 2],
    [{ everyMs: 1_000, runsMax: 3 }, 3],
    [{ cron: '* * * * * *', runsMax: 3 }, 6],
  ] as const) {
    await cluster.settle(queue.schedule('few', null, o))
    await cluster.run(5_000)
    t.strictSame([ran.length, (await first()).nextAt], [total, undefined])
  }
})

t.test(
  'a paused queue gets one job with the given options, a purge leaves the schedule, and the queue ends with it',
  async (t) => {
    const { cluster, queue } = await open()
    const job = { priority: 3, attemptsMax: 2, backoffMs: 5, backoffMaxMs: 6, timeoutMs: 7, group: 'g' }
    await cluster.settle(queue.pause())
    await cluster.settle(queue.schedule('poll', 1, { everyMs: 1_000, job }))
    await cluster.run(4_500)
    const [schedule] = (await cluster.settle(queue.schedules())).items
    t.hasStrict(schedule, { runs: 1, skipped: 3, job })
    t.hasStrict(await cluster.settle(queue.get(schedule!.lastJob!)), { data: 1, priority: 3, attemptsMax: 2, group: 'g' })
    await cluster.settle(queue.resume())
    t.equal(await cluster.settle(queue.purge({ states: ['waiting'] })), 1)
    await cluster.run(1_000)
    t.hasStrict(await cluster.settle(queue.status()), { schedules: 1, counts: { waiting: 1 } })
    await cluster.settle(queue.unschedule('poll'))
    t.equal(await cluster.settle(queue.purge({ states: ['waiting'] })), 1)
    const { queues } = cluster.harness.store.view()
    t.strictSame([[...queues.all()], queues.use.jobs.of(undefined), queues.use.bytes.of(undefined)], [[], 0, 0])
  },
)

for (const timing of [{ cron: '* * * * * *', timezone: 'Europe/Berlin' }, { everyMs: 1_000 }]) {
  t.test(`${JSON.stringify(timing)}: missed times collapse into one job`, async (t) => {
    const { cluster, queue, ran } = await withWorker()
    const dueMs = (await cluster.settle(queue.schedule('s', null, timing))).nextAt!.getTime()
    cluster.wallShiftMs = 60_000
    await cluster.run(2_500)
    t.strictSame(
      ran.slice(0, 2).map((job) => (job.dueMs - dueMs >= 60_000 ? 'now' : job.dueMs)),
      [dueMs, 'now'],
    )
  })

  for (const aheadMs of [10_000, dayMs])
    t.test(`${JSON.stringify(timing)}: goes on after a clock that was ${aheadMs} ms ahead, and repeats no time`, async (t) => {
      const { cluster, queue, ran } = await withWorker()
      await cluster.settle(queue.schedule('s', null, timing))
      await cluster.run(2_000)
      cluster.wallShiftMs = aheadMs
      await cluster.run(3_000)
      cluster.wallShiftMs = 0
      const before = ran.length
      await cluster.run(4_000)
      t.ok(ran.length >= before + 2, 'it goes on at once')
      // The true clock passes the times that were fired early.
      cluster.wallShiftMs = aheadMs - 10_000
      await cluster.run(15_000)
      t.ok(ran.length >= before + 12)
      t.equal(new Set(ran.map(({ dueMs }) => dueMs)).size, ran.length)
    })
}

t.test('a schedule that was created under a wrong clock is planned again', async (t) => {
  const { cluster, queue, ran } = await withWorker()
  cluster.wallShiftMs = 365 * dayMs
  await cluster.settle(queue.schedule('s', null, { cron: '*/5 * * * * *', runsMax: 1 }))
  cluster.wallShiftMs = 0
  await cluster.run(7_000)
  t.ok(ran.length === 1 && ran[0]!.dueMs <= cluster.harness.clock.wallMs())
})

t.test('a full store delays the job and raises a problem, and an unknown time zone stops no other schedule', async (t) => {
  const { cluster, queue, ran, first } = await withWorker()
  const view = cluster.harness.store.view()
  const problems = () => [...findQueues({ view, workersOf: () => 1, hasBlockedWorker: () => false } as never)]
  const { nextAt } = await cluster.settle(queue.schedule('s', null, { everyMs: 1_000, runsMax: 1 }))
  const jobs = view.queues.use.jobs as NamespaceCounter
  // Fake a full store by raising the job counter. Undefined is the default namespace.
  jobs.add(undefined, jobsMax - 1)
  await cluster.run(5_000)
  t.hasStrict(await first(), { isDelayed: true, runs: 0, nextAt })
  t.match(problems(), [{ title: 'Queue q cannot add the jobs of 1 schedule', detail: /is full/ }])
  await t.rejects(cluster.settle(queue.schedule('t', null, { everyMs: 1_000 })), { code: 'ERR_SKEIN_TOO_LARGE' })
  jobs.add(undefined, -1)
  await cluster.run(3_000)
  t.strictSame([ran.map(({ dueMs }) => dueMs), problems()], [[nextAt?.getTime()], []])
  jobs.add(undefined, 2 - jobsMax)
  const [timing, wallMs] = [{ cron: '* * * * *', timezone: 'Mars/Olympus' }, cluster.harness.clock.wallMs()]
  // Bypass validation by writing to the log directly. The tuple is the id, data, delay, priority, group and retry policy.
  const job = ['far', new Uint8Array(), 0, 0, '', [1, 0, 0, 0]] as const
  await cluster.harness.submit({ op: 'queue.schedule', queue: 'q', job, timing, dueMs: wallMs, wallMs })
  await cluster.settle(queue.schedule('t', null, { everyMs: 1_000 }))
  await cluster.run(2_500)
  t.equal(ran.length, 3)
  t.match(problems(), [{ detail: /time zone/ }])
})

t.test('bad input is rejected at the call, and stores nothing', async (t) => {
  const { cluster, queue } = await open()
  const everyMs = 1_000
  for (const [o, message, id = 's'] of [
    [undefined, /either cron or everyMs/],
    [{ cron: '* * * * *', everyMs }, /either cron or everyMs/],
    [{ cron: '61 * * * *' }, /schedule: cron: expected five fields/],
    [{ cron: '0 0 30 2 *' }, /matches no date/],
    [{ cron: '0 0 0 1 1 * 1971' }, /never fires again/],
    [{ cron: 5 }, /cron: expected text/],
    [{ cron: '* * * * *', timezone: 'Mars/Olympus' }, /timezone: expected a time zone/],
    [{ everyMs, timezone: 'UTC' }, /only a cron expression/],
    [{ everyMs: 999 }, /everyMs: expected a whole number from 1000/],
    [{ everyMs, runsMax: 0 }, /runsMax/],
    [{ everyMs, pattern: '*' }, /pattern/],
    [{ everyMs, job: { delayMs: 1 } }, /delayMs/],
    [{ everyMs }, /id: expected text of 1 to 200 bytes/, 'é'.repeat(101)],
  ] as const) {
    cluster.wallShiftMs = 20_000 * dayMs
    await t.rejects(cluster.settle(queue.schedule(id, null, o as never)), { code: 'ERR_SKEIN_INVALID_OPTION', message })
  }
  await t.rejects(queue.schedule('s', new Uint8Array(2 ** 20), { everyMs }), { code: 'ERR_SKEIN_TOO_LARGE' })
  const counts = cluster.harness.store.view().queues.schedules.counts as NamespaceCounter
  counts.add(undefined, schedulesMax)
  await t.rejects(cluster.settle(queue.schedule('s', null, { everyMs })), { message: /at most 100000 schedules/ })
  t.strictSame(await cluster.settle(queue.schedules()), { items: [] })
})

t.test('pages end at their limit, or at a mebibyte of data', async (t) => {
  const { cluster, queue } = await open()
  for (const id of 'dcba') await cluster.settle(queue.schedule(id, new Uint8Array(id < 'c' ? 0 : 600_000), { everyMs: dayMs }))
  const page = async (o: object) => {
    const { items, next } = await cluster.settle(queue.schedules(o))
    return [items.map(({ id }) => id).join(''), next]
  }
  t.strictSame(
    [await page({ limit: 1 }), await page({ after: 'a' }), await page({ after: 'c' })],
    [
      ['a', 'a'],
      ['bc', 'c'],
      ['d', undefined],
    ],
  )
})
