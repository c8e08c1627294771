import fc from 'fast-check'
import t from 'tap'
import { pause } from '../../lib/base/pause.js'
import { latestTime } from '../../lib/coordination/due-time.js'
import type { Span } from '../../lib/model/lease.js'
import { withSpan } from '../../lib/model/schedule-history.js'
import { SimCluster } from './sim-cluster.js'

/** Fires 5, 15, 25… seconds after the start. A run is recorded as its node and that number. */
async function schedule(missed: 'skip' | 'run-once', runMs = 2_000) {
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
      { missed },
    )
    return process
  }
  return { cluster, runs, start, a: start('a') }
}

for (const missed of ['skip', 'run-once'] as const) {
  const only = (run: string): string[] => (missed === 'run-once' ? [run] : [])

  t.test(`${missed}: a run whose peer died is listed as lost`, async (t) => {
    const { cluster, runs, start, a } = await schedule(missed)
    const b = start('b')
    await cluster.run(6_000)
    a.kill()
    await cluster.run(12_000)
    t.same(runs, ['a5', ...only('b5'), 'b15'])
    const [listed] = (await cluster.settle(b.app.duties.list())).items
    t.same(
      listed?.runs.map(({ outcome }) => outcome),
      ['ok', ...only('ok'), 'lost'],
    )
  })

  t.test(`${missed}: at most the latest time of an outage is made up for`, async (t) => {
    const { cluster, runs, start, a } = await schedule(missed)
    await cluster.run(8_000)
    a.kill()
    await cluster.run(20_000)
    start('b')
    await cluster.run(10_000)
    t.same(runs, ['a5', ...only('b25'), 'b35'])
  })

  t.test(`${missed}: runs do not overlap`, async (t) => {
    const { cluster, runs } = await schedule(missed, 12_000)
    await cluster.run(26_000)
    t.same(runs, ['a5', missed === 'skip' ? 'a25' : 'a15'])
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

t.test('a time that falls into a takeover starts late', async (t) => {
  const { cluster, runs, start, a } = await schedule('skip')
  start('b')
  await cluster.run(1_000)
  a.pause()
  await cluster.run(12_000)
  await a.resume()
  await cluster.run(1_000)
  t.same(runs, ['b5'])
})

t.test('the latest due time respects the zone and the bounds', async (t) => {
  const cases = [
    ['0 3 * * *', 'Europe/Rome', '2020-01-01T00:00Z', '2025-07-10T12:00Z', '2025-07-10T01:00Z'],
    ['* * 3 * * *', 'UTC', '2020-01-01T00:00Z', '2025-07-10T12:00Z', '2025-07-10T03:59:59Z'],
    ['* * * * * *', 'UTC', '2025-07-10T11:00Z', '2025-07-10T12:00Z', '2025-07-10T12:00Z'],
    ['0 3 * * *', 'UTC', '2025-07-10T03:00Z', '2025-07-11T02:59Z', undefined],
  ] as const
  for (const [expression, timezone, after, now, due] of cases)
    t.equal(latestTime({ expression, timezone, missed: 'skip' }, Date.parse(after), Date.parse(now)), due && Date.parse(due))
})

t.test('a few spans cover every time that was started, in any order', async (t) => {
  const property = fc.property(fc.array(fc.nat(500), { minLength: 20 }), (times) => {
    const spans = times.reduce<readonly Span[]>((all, ms) => withSpan(all, { fromMs: ms, toMs: ms }), [])
    return spans.length <= 8 && times.every((ms) => spans.some(({ fromMs, toMs }) => fromMs <= ms && ms <= toMs))
  })
  t.doesNotThrow(() => fc.assert(property))
})

t.test('a schedule that is mistyped or never fires is refused at once', async (t) => {
  const a = (await SimCluster.open()).start('a')
  a.wallShiftMs = Date.parse('2025-01-01')
  const cases: readonly [string, object, RegExp][] = [
    ['0 3 * *', {}, /^schedule r: expression: expected five fields/],
    ['0 0 30 2 *', {}, /matches no date/],
    ['0 0 0 1 1 * 2001', {}, /never fires again/],
    ['@daily', { timezone: 'Rome' }, /^schedule r: timezone: expected a time zone/],
    ['@daily', { missed: 'all' }, /expected 'skip' or 'run-once'/],
    ['@daily', { timeZone: 'UTC' }, /did you mean timezone/],
  ]
  for (const [expression, o, message] of cases)
    t.throws(() => a.app.cron('r', expression, () => undefined, o), { code: 'ERR_SKEIN_INVALID_OPTION', message })
})
