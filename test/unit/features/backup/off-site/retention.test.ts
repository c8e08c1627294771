/**
 * Tests the retention and the scheduling of off-site backups. A "run" is one backup: a set of objects in the storage target,
 * which is finished once it has a manifest. An incomplete one lacks a volume.
 *
 * Retention keeps the `last` newest backups, and the newest of each of `daily` days and `weekly` weeks. Only a complete backup
 * can displace a complete one. Incomplete backups are kept only if they are newer than every complete one.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { retentionOf } from '../../../../../lib/features/backup/off-site/forecast.js'
import { keyOf, type ListedBackup, runName, runsIn } from '../../../../../lib/features/backup/off-site/layout.js'
import { expiredRuns, type RetentionPolicy, removeRun } from '../../../../../lib/features/backup/off-site/retention.js'
import { isOverdue, nextRunMs as nextRunAt, type ScheduleRecord } from '../../../../../lib/model/data/off-site.js'
import { memoryTarget, write } from './support.js'

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000]
const [cluster, otherCluster] = ['aaaaaaaaaaaa', 'bbbbbbbbbbbb']
/** A Wednesday, at noon. */
const wallMs = Date.UTC(2030, 0, 30, 12)
const objectsOf = {
  complete: ['head', 'manifest-0'],
  incomplete: ['head', 'manifest-0-incomplete'],
  damaged: ['head', 'manifest-0', 'damaged'],
  unfinished: ['head'],
}

/** Describes a stored backup. `silentMs` is the time since its objects were last written. */
type BackupFixture = readonly [ageMs: number, state?: ListedBackup['state'], cluster?: string, silentMs?: number]

function runsOf(sketches: readonly BackupFixture[]): readonly ListedBackup[] {
  return runsIn(
    sketches.flatMap(([ageMs, state = 'complete', owner = cluster, silentMs = ageMs], at) => {
      const run = runName(wallMs - ageMs, owner, String(at).padStart(6, '0'))
      return objectsOf[state].map((name) => ({ key: keyOf(run, name), sizeBytes: 1, modifiedAtMs: wallMs - silentMs }))
    }),
  )
}

/** Returns the indexes of the backups that retention keeps. */
function retainedRuns(
  sketches: readonly BackupFixture[],
  keep: Partial<RetentionPolicy['keep']> = {},
  timezone = 'UTC',
): readonly number[] {
  const runs = runsOf(sketches)
  const expired = expiredRuns(runs, { cluster, wallMs, timezone, keep: { last: 1, daily: 0, weekly: 0, ...keep } })
  return runs.filter((run) => !expired.includes(run)).map(({ name }) => Number(name.slice(-6)))
}

t.test('each retention rule keeps the right backups', async (t) => {
  const twiceADay = Array.from({ length: 60 }, (_, at): BackupFixture => [at * 12 * hour])
  t.same(retainedRuns(twiceADay, { last: 3 }), [0, 1, 2])
  t.same(retainedRuns(twiceADay, { daily: 3 }), [0, 2, 4])
  t.same(retainedRuns(twiceADay, { daily: 3 }, 'America/New_York'), [0, 1, 3], 'days are local')
  t.same(retainedRuns(twiceADay, { weekly: 3 }), [0, 6, 20], 'a week ends on Sunday')
  t.same(retainedRuns([[300 * day], [400 * day], [500 * day]], { daily: 2 }), [0, 1], 'days without a run do not count')
  t.same(retainedRuns([[-400 * day], [0], [day]]), [0, 1], 'a backup dated in the future does not count as the newest')
  t.same(retainedRuns([[0, 'damaged'], [day], [2 * day, 'damaged'], [3 * day]]), [0, 1])
  t.same(retainedRuns([[0, 'incomplete'], [hour, 'incomplete'], [day], [2 * day, 'incomplete']]), [0, 2])
})

t.test("one night's retries do not displace the incomplete backups of earlier days", async (t) => {
  const incomplete = [0, 25 * minute, 30 * minute, 31 * minute, day, 2 * day].map((ageMs): BackupFixture => [ageMs, 'incomplete'])
  t.same(retainedRuns([...incomplete, [30 * day]], { last: 3, daily: 2 }), [0, 1, 2, 4, 6])
})

t.test('a backup without a manifest is deleted only after an hour without writes', async (t) => {
  t.same(retainedRuns([[0], [9 * hour, 'unfinished', cluster, 5 * minute], [2 * hour, 'unfinished']]), [0, 1])
  t.same(
    retainedRuns([
      [0, 'complete', cluster, 3 * hour],
      [minute, 'unfinished', cluster, 3 * hour],
    ]),
    [0, 1],
    'the target’s clock lags',
  )
  t.same(retainedRuns([[2 * day, 'unfinished']]), [], 'it is deleted even if no later object shows the time of the target')
})

const states = fc.constantFrom(...(Object.keys(objectsOf) as ListedBackup['state'][]))
const sketches = fc.array(
  fc.tuple(
    fc.nat(40 * 24).map((hours) => hours * hour),
    states,
    fc.constantFrom(cluster, otherCluster),
  ),
  { maxLength: 40 },
)
const keeps = fc.record({ last: fc.integer({ min: 1, max: 4 }), daily: fc.nat(5), weekly: fc.nat(3) })

t.test('the retention invariants hold for any set of backups', async (t) => {
  const property = fc.property(sketches, keeps, (input, keep) => {
    const [runs, policy] = [runsOf(input), { cluster, wallMs, timezone: 'UTC', keep }]
    const isGood = (run: ListedBackup) => run.cluster === cluster && run.state === 'complete'
    const [expired, good] = [expiredRuns(runs, policy), runs.filter(isGood)]
    const retained = runs.filter((run) => !expired.includes(run))
    const invariants = {
      'only its own': expired.every((run) => run.cluster === cluster),
      'the last stay': good.slice(0, keep.last).every((run) => retained.includes(run)),
      'no other run pushes out a complete one':
        String(expired.filter(isGood).map(({ name }) => name)) === String(expiredRuns(good, policy).map(({ name }) => name)),
      'no more than the rules allow': retained.filter(isGood).length <= keep.last + keep.daily + keep.weekly,
      'time pushes out nothing': !expiredRuns(retained, { ...policy, wallMs: wallMs + 999 * day }).some(isGood),
    }
    const broken = Object.entries(invariants).filter(([, holds]) => !holds)
    if (broken.length > 0) throw new Error(broken.join())
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 300 }))
})

t.test('a listing ignores any other key', async (t) => {
  const near = fc.string().map((text) => `runs/20301399T999999.000Z-${cluster}-000000/${text}`)
  const property = fc.property(
    fc.oneof(fc.string(), near),
    (key) => runsIn([{ key, sizeBytes: 0, modifiedAtMs: 0 }]).length === 0,
  )
  await t.resolves(fc.assert(property, { seed: 1 }))
})

t.test('a removal deletes the manifest first', async (t) => {
  const [target, deleted] = [memoryTarget(), [] as string[]]
  const { run } = (await write(target)).manifest
  await removeRun({ ...target, delete: async (key) => void deleted.push(key) }, run, new AbortController().signal)
  t.same(
    deleted,
    ['manifest-1', 'head', '00000001'].map((name) => keyOf(run, name)),
  )
})

t.test('when a backup is due, and when it is overdue', async (t) => {
  const times = { sinceMs: wallMs, updatedAtMs: wallMs, cron: '0 3 * * *', timezone: 'UTC', isPaused: false }
  const [schedule, dueMs] = [times as ScheduleRecord, wallMs + 15 * hour]
  const failed = (failures: number) => ({ ended: { atMs: dueMs, failure: 'full', failures } })
  // A result of 0 means at once. In the history, `running` names a backup that began and has not ended.
  const nextRunMs = (record: ScheduleRecord, history: object) => nextRunAt(record, history, dueMs)
  t.equal(nextRunMs(schedule, {}), dueMs)
  t.equal(
    nextRunMs(schedule, { ended: { atMs: dueMs + 48 * hour, failure: '', failures: 0 } }),
    0,
    'after the clock was set back',
  )
  t.equal(nextRunMs(schedule, { running: 'cut' }), 0)
  // Three retries back off. After that, the next attempt waits for the schedule.
  t.same(
    [1, 2, 3, 4].map((count) => nextRunMs(schedule, failed(count)) - dueMs),
    [minute, 5 * minute, 25 * minute, day],
  )
  // A schedule that was changed after the failure is retried at once.
  t.equal(nextRunMs({ ...schedule, updatedAtMs: dueMs + 1 }, failed(4)), 0)
  t.equal(nextRunMs({ ...schedule, isPaused: true }, { running: 'cut', ...failed(1) }), Number.POSITIVE_INFINITY)
  // A backup is overdue just over an hour after its time, or after the next scheduled time if it is still running.
  const overdueAt = (history: object) => [hour, 2 * hour, 25 * hour].map((ms) => isOverdue(schedule, history, dueMs + ms))
  t.same(overdueAt({}), [false, true, true])
  t.same(overdueAt({ running: 'long' }), [false, false, true])
  t.same(overdueAt({ succeeded: { run: 'a', atMs: dueMs + minute } }), [false, false, false])
})

t.test('a pinned backup is neither deleted nor counted, unless it was never finished', async (t) => {
  const sketches = runsOf([[0], [hour], [2 * hour], [3 * hour], [4 * hour, 'unfinished']])
  const pins = sketches.flatMap(({ name }, at) =>
    [0, 3, 4].includes(at) ? { key: keyOf(name, 'pinned'), sizeBytes: 0, modifiedAtMs: 0 } : [],
  )
  const runs = runsIn([...sketches.flatMap(({ objects }) => [...objects.values()]), ...pins])
  const expired = expiredRuns(runs, { cluster, wallMs, timezone: 'UTC', keep: { last: 1, daily: 0, weekly: 0 } })
  t.same(
    expired.map((run) => runs.indexOf(run)),
    [2, 4],
  )
})

t.test('the forecast shows when a manual backup expires and which backups it displaces, up to a limit', async (t) => {
  const runs = runsOf([[0], [9 * hour], [33 * hour], [40 * hour]])
  const [manual, keep] = [runs[0] as ListedBackup, { last: 3, daily: 0, weekly: 0 }]
  const { expiresAt, displaces } = retentionOf(runs, manual, { cron: '0 3 * * *', timezone: 'UTC', keep })
  t.same([expiresAt?.getTime(), displaces], [wallMs + 15 * hour + 2 * day, [runs[2]?.name]])
  t.same(retentionOf(runs, manual, { cron: '* * * * *', timezone: 'UTC', keep: { last: 1, daily: 0, weekly: 0 } }).displaces, [])
  t.equal(retentionOf(runs, manual, { cron: '* * * * *', timezone: 'UTC', keep: { ...keep, last: 10_000 } }).expiresAt, undefined)
})
