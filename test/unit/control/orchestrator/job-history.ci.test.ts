/**
 * Tests the history and events of job runs (executions), and their deadlines, suspension and draining.
 *
 * In the simulated `JobCluster(nodes)`, `after(ms)` jumps ahead and then plans, `end` finishes a service's running
 * tasks, `where` names their nodes, and `behindMs` sets the wall clock back. `retryFailedOps` returns the operations with which a
 * repeated deploy retries a failure.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { decode, encode } from '../../../../lib/base/wire/codec.js'
import { drainOps, retryFailedOps } from '../../../../lib/control/orchestrator/index.js'
import { rowsToBackUp } from '../../../../lib/features/backup/backup-rows.js'
import { eventsRetained } from '../../../../lib/model/event.js'
import type { Schedule } from '../../../../lib/model/spec/mode.js'
import { packRow, unpackRow } from '../../../../lib/protocol/store/row-codec.js'
import { JobCluster } from './job-cluster.js'

const minuteMs = 60_000
/** A job that runs every minute and is never restarted. `more` adds to its mode. */
const modeOf = (schedule: Partial<Schedule> = {}, more = {}) => ({
  mode: { job: {}, schedule: { cron: '* * * * *', ...schedule }, ...more },
  restart: { when: 'none' as const },
})

/** A cluster with one job. The clock starts one second after minute 20. */
function withJob(shape: Parameters<JobCluster['service']>[1], nodes = 1) {
  const cluster = new JobCluster(nodes)
  cluster.nowMs = 20 * minuteMs + 1_000
  const id = cluster.service('job', shape)
  cluster.settle()
  const events = () => [...cluster.tables.events.values()].filter(({ kind }) => kind === 'job')
  return { cluster, id, events, status: () => cluster.present(id).job, actions: () => events().map(({ action }) => action) }
}

t.test('runs, the last success and the next run are shown', async (t) => {
  const { cluster, id, status, actions } = withJob(modeOf())
  t.strictSame(status(), { state: 'scheduled', completed: 0, nextRunAt: new Date(21 * minuteMs) })
  cluster.after(minuteMs)
  cluster.end(id, 'complete')
  const lastSuccessAt = new Date(cluster.nowMs)
  cluster.after(minuteMs)
  cluster.end(id, 'failed')
  t.match(status(), {
    state: 'failed',
    lastSuccessAt,
    nextRunAt: new Date(23 * minuteMs),
    runs: [
      { state: 'failed', exitCode: 1, why: 'now failed', scheduledFor: new Date(22 * minuteMs) },
      { state: 'succeeded', exitCode: 0, scheduledFor: new Date(21 * minuteMs) },
    ],
  })
  t.strictSame(actions(), ['started', 'succeeded', 'started', 'failed'])
})

t.test('a deadline stops and fails a run, and the next scheduled run still starts', async (t) => {
  const { cluster, id, status, events } = withJob(modeOf({}, { deadlineMs: 90_000 }))
  for (const ms of [minuteMs, minuteMs, 29_999]) cluster.after(ms)
  t.equal(cluster.running(id).length, 1)
  cluster.after(1)
  t.match([cluster.running(id).length, status()], [0, { state: 'failed', runs: [{ state: 'timed-out' }] }])
  cluster.after(30_000)
  t.equal(cluster.running(id).length, 1)
  t.match(
    events().map(({ action, detail }) => `${action} ${detail}`),
    [/^started/, /^skipped .*22:00.*had not ended/, /^failed .*deadline of 90 s/, /^started/],
  )
})

t.test('a deadline also ends a run that finds no node, fails its dependants, and allows a new try', async (t) => {
  const { cluster, id, status } = withJob({ mode: { job: {}, deadlineMs: 5_000 } }, 0)
  const web = cluster.service('web', { dependsOn: [{ service: 'job', condition: 'service_completed_successfully' }] })
  cluster.after(5_000)
  cluster.node('late')
  cluster.settle()
  // `gate` is the state of a service's `dependsOn` conditions.
  t.match([status(), cluster.running(id).length, cluster.present(web).gate], [{ state: 'failed' }, 0, { state: 'failed' }])
  cluster.apply(...retryFailedOps(cluster.tables, id))
  cluster.settle()
  t.match(status(), { state: 'running', runs: [{ state: 'running' }, { state: 'timed-out' }] })
})

t.test('a suspended schedule starts nothing, records one event, and does not catch up when resumed', async (t) => {
  const { cluster, id, status, actions } = withJob(modeOf({ suspended: true }))
  for (let minute = 0; minute < 5; minute++) cluster.after(minuteMs)
  t.strictSame([actions(), status()?.nextRunAt], [['skipped'], undefined])
  cluster.update(id, modeOf())
  cluster.settle()
  t.match(status(), { state: 'scheduled', nextRunAt: new Date(26 * minuteMs) })
  cluster.after(minuteMs)
  t.equal(status()?.state, 'running')
})

t.test('every scheduled time is covered by exactly one event, whether it ran or was skipped', async (t) => {
  const steps = fc.array(fc.record({ ms: fc.constantFrom(500, 30_000, 59_000, 60_000, 200_000, 86_400_000), ends: fc.boolean() }))
  const property = fc.property(steps, fc.constantFrom('skip' as const, 'replace' as const), (scenario, overlap) => {
    const { cluster, id, events } = withJob(modeOf({ overlap }))
    for (const { ms, ends } of scenario) {
      cluster.after(ms)
      if (ends) cluster.end(id, 'complete')
    }
    let nextMs = 21 * minuteMs
    for (const { detail } of events()) {
      const times = (detail.match(/\d{4}-[\dT:.-]+Z/g) ?? []).map(Date.parse)
      if (times.length === 0) continue
      if (times[0] !== nextMs) return false
      nextMs = (times.at(-1) as number) + minuteMs
    }
    return nextMs > cluster.nowMs && nextMs - minuteMs <= cluster.nowMs
  })
  await t.resolves(fc.assert(property, { seed: 5, numRuns: 60 }))
})

t.test('the events of successful runs evict neither a service event nor a failed run', async (t) => {
  const { cluster, id, actions } = withJob(modeOf())
  for (let run = 0; run < eventsRetained.runs; run++) {
    cluster.after(minuteMs)
    cluster.end(id, run === 0 ? 'failed' : 'complete')
  }
  t.strictSame([actions().length, actions()[0]], [eventsRetained.runs + 1, 'failed'])
  t.strictSame(
    [...cluster.tables.events.values()].filter(({ kind }) => kind === 'service').map(({ action }) => action),
    ['created'],
  )
})

t.test('a snapshot keeps the whole history, and a backup keeps the finished runs', async (t) => {
  const { cluster, id } = withJob(modeOf())
  cluster.after(3 * minuteMs)
  cluster.end(id, 'complete')
  cluster.after(minuteMs)
  const rows = [...cluster.tables.rows()].filter(({ kind }) => kind === 'service' || kind === 'event')
  t.strictSame(
    rows.map((row) => unpackRow(decode(encode(packRow(row)), 2 ** 20), 'row')),
    rows,
  )
  const [retained] = rowsToBackUp(rows, () => new Uint8Array())
  t.strictSame(retained?.kind === 'service' && retained.record?.runs?.map(({ state }) => state), ['succeeded'])
})

t.test('a drain lets jobs finish within its time, and stops global services last', async (t) => {
  for (const job of [{}, 'global'] as const) {
    for (const finishes of [true, false]) {
      const { cluster, id, status } = withJob({ mode: { job } })
      const shipper = cluster.service('shipper', { mode: 'global' })
      cluster.settle()
      const [node] = cluster.tables.nodes()
      cluster.apply({ op: 'node.update', id: node!.id, availability: 'drain' }, ...drainOps(node!, undefined, undefined))
      cluster.after(59_000)
      t.strictSame([cluster.where(id), cluster.where(shipper), status()?.state], ['n0', 'n0', 'running'])
      if (finishes) cluster.end(id, 'complete')
      else {
        cluster.nowMs += 1_000
        cluster.plan()
        t.strictSame([cluster.where(id), cluster.where(shipper)], ['', 'n0'], 'the global task waits for the end of the others')
        cluster.settle()
      }
      t.equal(cluster.where(shipper), '')
      t.strictSame(cluster.tables.node(node!.id)?.drain?.stopped, finishes ? [] : ['job.1'])
      if (finishes) t.equal(status()?.state, 'succeeded')
    }
  }
})

t.test('a schedule continues after a fast clock is corrected, and runs no scheduled time twice', async (t) => {
  // The clock jumps from minute 20 to minute 140, and is then set back by two hours. Columns: the schedule, and the minutes for
  // which runs are expected, in order of execution.
  for (const [cron, expected] of [
    ['* * * * *', [140, 21, 22, 23]],
    ['0 2 * * *', [120]],
  ] as const) {
    const { cluster, id, status } = withJob(modeOf({ cron }))
    const pass = (ms: number) => {
      cluster.after(ms)
      cluster.end(id, 'complete')
    }
    pass(120 * minuteMs)
    cluster.behindMs = 120 * minuteMs
    for (let count = 0; count < 3; count++) pass(minuteMs)
    if (expected.length === 1) pass(120 * minuteMs)
    t.strictSame(
      status()
        ?.runs?.map(({ scheduledFor }) => Number(scheduledFor) / minuteMs)
        .reverse(),
      expected,
      cron,
    )
  }
})
