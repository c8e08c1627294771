/**
 * Tests `cron()`, which runs a callback in one process of the cluster at each scheduled time. With `missed: 'skip'`, a run that
 * was lost with its process is not repeated, and times that pass during a run are dropped. With `'run-once'`, one run makes up
 * for them. `SimCluster` runs in virtual time: `run(ms)` advances it, and `settle` advances it until a promise settles.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { latestTime } from '../../../../lib/features/coordination/due-time.js'
import { nextCronMs } from '../../../../lib/model/apps/cron.js'
import type { ScheduledRange } from '../../../../lib/model/apps/lease.js'
import { withSpan } from '../../../../lib/model/apps/schedule-history.js'
import { SimCluster } from './sim-cluster.js'

/** Fires 5, 15, 25… seconds after the start. A run is recorded as its node and that number. */
async function schedule(missed: 'skip' | 'run-once', runMs = 2_000, timeoutMs?: number) {
  const cluster = await SimCluster.open()
  const startMs = cluster.harness.clock.wallMs()
  const runs: string[] = []
  const start = (id: string) => {
    const process = cluster.start(id)
    process.app.cron(
      'report',
      '5-55/10 * * * * *',
      async ({ scheduledFor }) => {
        runs.push(`${id}${(scheduledFor.getTime() - startMs) / 1_000}`)
        await pause(process.clock, runMs)
      },
      { missed, ...(timeoutMs !== undefined && { timeoutMs }) },
    )
    return process
  }
  // The cluster's history of runs, newest first. Each has its outcome, and its scheduled second or range of seconds.
  const listed = async (): Promise<readonly string[] | undefined> => {
    const [duty] = (await cluster.settle(cluster.start('z').app.duties.list())).items
    return duty?.runs.map(({ outcome, scheduledFor, skippedUntil = scheduledFor }) => {
      const seconds = [scheduledFor, skippedUntil].map((at) => (Number(at) - startMs) / 1_000)
      return `${outcome} ${[...new Set(seconds)].join('-')}`
    })
  }
  return { cluster, runs, start, listed, a: start('a') }
}

for (const missed of ['skip', 'run-once'] as const) {
  const ifRunOnce = (run: string): string[] => (missed === 'run-once' ? [run] : [])

  t.test(`${missed}: a run whose peer died is listed as lost`, async (t) => {
    const { cluster, runs, start, a } = await schedule(missed)
    const b = start('b')
    await cluster.run(6_000)
    a.kill()
    await cluster.run(12_000)
    t.same(runs, ['a5', ...ifRunOnce('b5'), 'b15'])
    const [listed] = (await cluster.settle(b.app.duties.list())).items
    t.same(
      listed?.runs.map(({ outcome }) => outcome),
      ['ok', ...ifRunOnce('ok'), 'lost'],
    )
  })

  t.test(`${missed}: at most the latest time of an outage is made up for`, async (t) => {
    const { cluster, runs, start, a, listed } = await schedule(missed)
    await cluster.run(8_000)
    a.kill()
    await cluster.run(20_000)
    start('b')
    await cluster.run(10_000)
    t.same(runs, ['a5', 'b25', 'b35'])
    t.same(await listed(), ['ok 35', 'ok 25', 'skipped 15', 'ok 5'])
  })

  t.test(`${missed}: runs do not overlap`, async (t) => {
    const { cluster, runs } = await schedule(missed, 12_000)
    await cluster.run(26_000)
    t.same(runs, ['a5', missed === 'skip' ? 'a25' : 'a15'])
  })

  t.test(`${missed}: times that pass during a hung run are listed and logged`, async (t) => {
    const { cluster, a, listed } = await schedule(missed, 1e9)
    await cluster.run(47_000)
    t.same(await listed(), [missed === 'skip' ? 'skipped 15-45' : 'skipped 15-35', 'running 5'])
    t.match(a.warnings[0], /^schedule report: .*the previous run had not ended$/)
    t.equal(a.warnings.length, 3, 'at doubling intervals')
  })

  t.test(`${missed}: a run that ignores its time limit fails, and the schedule goes on`, async (t) => {
    const { cluster, a, listed } = await schedule(missed, 1e9, 1_000)
    await cluster.run(16_000)
    t.same(await listed(), ['running 15', 'failed 5'])
    t.match(a.warnings.at(-1), /the work failed: the run timed out after 1000 ms/)
  })

  t.test(`${missed}: a run that returns after its lease has ended is listed as ok`, async (t) => {
    const { cluster, runs, a, listed } = await schedule(missed, 17_000)
    await cluster.run(6_000)
    a.network = 'cut'
    await cluster.run(18_000)
    a.network = 'up'
    await cluster.run(4_000)
    t.equal((await listed())?.at(-1), 'ok 5')
    t.equal(runs.lastIndexOf('a5'), 0, 'and is not repeated')
  })

  t.test(`${missed}: a schedule resumes after the leader's clock was a day ahead`, async (t) => {
    const { cluster, runs } = await schedule(missed)
    await cluster.run(8_000)
    cluster.wallShiftMs = 86_400_000
    await cluster.run(20_000)
    cluster.wallShiftMs = 0
    await cluster.run(20_000)
    t.same(runs.slice(-2), ['a35', 'a45'])
  })
}

t.test('a run that is due during a failover starts late', async (t) => {
  const { cluster, runs, start, a } = await schedule('skip')
  start('b')
  await cluster.run(1_000)
  a.pause()
  await cluster.run(12_000)
  await a.resume()
  await cluster.run(1_000)
  t.same(runs, ['b5'])
})

t.test('a run that no process could start within a minute is listed as skipped, once', async (t) => {
  const cluster = await SimCluster.open()
  const offer = (id: string) => {
    const process = cluster.start(id)
    process.app.cron('report', '45 16 * * * *', () => t.fail('started'))
    return process
  }
  const a = offer('a')
  await cluster.run(1_000)
  a.kill()
  await cluster.run(70_000)
  const b = offer('b')
  await cluster.run(1_000)
  b.kill()
  const c = offer('c')
  await cluster.run(3_000)
  t.match([b.warnings, c.warnings.length], [[/skipped the time .*:16:45.000Z: no process was ready/], 0])
  t.match((await cluster.settle(c.app.duties.list())).items[0]?.runs, { length: 1, 0: { outcome: 'skipped', nodeName: /b/ } })
})

t.test('refused schedules of one process try again one at a time, and start when there is capacity', async (t) => {
  const cluster = await SimCluster.open()
  const [a, b] = [cluster.start('a'), cluster.start('b')]
  const names = Array.from({ length: 50 }, (_, at) => `s${at}`)
  const singletons = names.map((name) => a.app.singleton(name, () => undefined))
  await cluster.run(1_000)
  for (const name of names) b.app.cron(name, '@yearly', () => undefined)
  await cluster.run(1_000)
  const { length: before } = cluster.harness.log
  await cluster.run(60_000)
  t.ok(cluster.harness.log.length - before < 10)
  t.equal(b.warnings.length, names.length)
  await cluster.settle(Promise.all(singletons.map((each) => each.stop())))
  await cluster.run(35_000)
  const { items } = await cluster.settle(b.app.duties.list())
  t.equal(items.filter(({ holder }) => holder?.node === 'b').length, names.length)
})

t.test('one fixed time in a gap of daylight saving runs when the gap ends', async (t) => {
  // Each row has the expression, the time zone, a moment, and the expected next time after it.
  const cases = [
    ['30 23 * * *', 'America/Nuuk', '2027-03-27T01:30Z', '2027-03-28T01:00Z'],
    ['30 23 * * *', 'America/Nuuk', '2027-03-28T01:00Z', '2027-03-29T00:30Z'],
    ['0 0 23 * * SAT', 'America/Nuuk', '2027-03-28T00:59:59Z', '2027-03-28T01:00Z'],
    ['30 23 27 3 *', 'America/Nuuk', '2026-07-01T00:00Z', '2027-03-28T01:00Z'],
    ['30 22 * * *', 'America/Nuuk', '2027-03-27T12:00Z', '2027-03-28T00:30Z'],
    ['30 11,23 * * *', 'America/Nuuk', '2027-03-27T20:00Z', '2027-03-28T12:30Z'],
    ['30 2 * * *', 'Europe/Rome', '2027-03-27T12:00Z', '2027-03-28T01:00Z'],
    ['15 2 * * *', 'Australia/Lord_Howe', '2027-10-02T00:00Z', '2027-10-02T15:30Z'],
  ] as const
  for (const [expression, zone, after, next] of cases)
    t.equal(nextCronMs(expression, zone, Date.parse(after)), Date.parse(next), `${expression} in ${zone} after ${after}`)
})

t.test('the latest due time respects the zone and the bounds', async (t) => {
  // Each row has the expression, the time zone, the start (exclusive) and end of a period, and the latest scheduled time in it.
  const cases = [
    ['0 3 * * *', 'Europe/Rome', '2020-01-01T00:00Z', '2025-07-10T12:00Z', '2025-07-10T01:00Z'],
    ['* * 3 * * *', 'UTC', '2020-01-01T00:00Z', '2025-07-10T12:00Z', '2025-07-10T03:59:59Z'],
    ['* * * * * *', 'UTC', '2025-07-10T11:00Z', '2025-07-10T12:00Z', '2025-07-10T12:00Z'],
    ['0 3 * * *', 'UTC', '2025-07-10T03:00Z', '2025-07-11T02:59Z', undefined],
  ] as const
  for (const [expression, timezone, after, now, due] of cases)
    t.equal(latestTime({ expression, timezone, missed: 'skip' }, Date.parse(after), Date.parse(now)), due && Date.parse(due))
})

t.test('at most eight ranges cover all started times, in whatever order they are added', async (t) => {
  const property = fc.property(fc.array(fc.nat(500), { minLength: 20 }), (times) => {
    const spans = times.reduce<readonly ScheduledRange[]>((all, ms) => withSpan(all, { fromMs: ms, toMs: ms }), [])
    return spans.length <= 8 && times.every((ms) => spans.some(({ fromMs, toMs }) => fromMs <= ms && ms <= toMs))
  })
  await t.resolves(fc.assert(property))
})

t.test('a schedule that is mistyped or never fires is refused at once', async (t) => {
  const a = (await SimCluster.open()).start('a')
  a.wallShiftMs = Date.parse('2025-01-01')
  const cases: readonly [string, object, RegExp][] = [
    ['0 3 * *', {}, /^schedule r: expression: expected five fields/],
    ['0 0 30 2 *', {}, /matches no date/],
    ['0 0 0 1 1 * 2001', {}, /never fires again/],
    ['@daily', { timeoutMs: 0 }, /^schedule r: timeoutMs: expected milliseconds/],
    ['@daily', { timezone: 'Rome' }, /^schedule r: timezone: expected a time zone/],
    ['@daily', { missed: 'all' }, /expected 'skip' or 'run-once'/],
    ['@daily', { timeZone: 'UTC' }, /did you mean timezone/],
  ]
  for (const [expression, o, message] of cases)
    t.throws(() => a.app.cron('r', expression, () => undefined, o), { code: 'ERR_SKEIN_INVALID_OPTION', message })
})

for (const missed of ['skip', 'run-once'] as const)
  t.test(`${missed}: a requested run starts at once, or after the run under way, and the schedule keeps its times`, async (t) => {
    const { cluster, runs, a } = await schedule(missed)
    await cluster.settle(a.app.duties.run('report'))
    await cluster.run(500)
    t.match(runs, [/^a0/], 'also right after cron()')
    const { duties } = cluster.start('b').app
    await cluster.settle(Promise.all([duties.run('report'), duties.run('report')]))
    t.equal(runs.length, 1)
    await cluster.run(16_000)
    t.same(runs.slice(2), ['a5', 'a15'], 'two waiting requests share a run')
    await t.rejects(cluster.settle(duties.run('other')), { code: 'ERR_SKEIN_NOT_FOUND' })
  })

t.test('a requested run survives the death of the process that held the schedule', async (t) => {
  const { cluster, runs, start, a } = await schedule('skip')
  const b = start('b')
  await cluster.run(5_500)
  await cluster.settle(b.app.duties.run('report'))
  a.kill()
  await cluster.run(5_000)
  t.match(runs, ['a5', /^b5\./])
})

t.test('times that pass while the leader is slow are not blamed on the previous run', async (t) => {
  const cluster = await SimCluster.open()
  const { app, warnings } = Object.assign(cluster.start('a'), { responseTimeoutMs: 5_000 })
  app.cron('tick', '* * * * * *', () => undefined)
  await cluster.run(2_500)
  cluster.commitMs = 1_500
  await cluster.run(20_000)
  t.match(warnings.join(), /skipped the time.*the leader was unresponsive/)
  t.notMatch(warnings.join(), /previous run/)
})
