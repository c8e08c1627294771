/**
 * Tests the autoscaler's decisions. `ScalingCluster(autoscale, spec, taskQuota)` simulates a cluster with one service, whose
 * tasks reserve 0.1 CPU. Its `run(seconds, load)` makes one decision a second and returns the final replica count. `edit` deploys
 * a change, clearing `history` simulates a new leader, and `presented` is the service as the API shows it.
 *
 * To "sleep" is to scale to zero, and `maySleep` says whether the last decision allowed that. A new version's trial period is the
 * time for which it must run before it counts as good.
 */
import * as fc from 'fast-check'
import t from 'tap'
import {
  recommendReplicas,
  type ScalingInput,
  type ServiceLoad,
} from '../../../../../lib/control/orchestrator/autoscale/recommend.js'
import { decideCount, type ScalingHistory, wakeOps } from '../../../../../lib/control/orchestrator/index.js'
import { requests, ScalingCluster } from './scaling-cluster.js'

const byRequests = { min: 1, max: 20, requestsPerSecond: 10, downAfterMs: 30_000 }
const reserve = { cpuNanos: 1e9, memoryBytes: 1_000 }

t.test('a target asks for as many replicas as its load needs', async (t) => {
  const autoscale = { min: 1, max: 100, cpu: 50, memory: 50, requestsPerSecond: 10, metric: { name: 'jobs', target: 5 } }
  // A metric's total over the tasks that report it.
  const sum = (total: number, tasks = 10) => ({ total, tasks })
  // The recommendation is the total load divided by the target for one replica, rounded up. A difference of up to 10% changes
  // nothing, unless the service has just grown. Incomplete metrics never scale down. `cpu` and `memory` are percentages of
  // `reserve`.
  //
  // Columns: the case, the autoscaling target, the load on 10 replicas, the expected recommendation, and overrides of the input.
  const cases: readonly (readonly [string, string, Partial<ServiceLoad>, number, Partial<ScalingInput>?])[] = [
    ['five times the requests', 'requestsPerSecond', { requestsPerSecond: 500 }, 50],
    ['a tenth above', 'requestsPerSecond', { requestsPerSecond: 110 }, 10],
    ['a tenth below', 'requestsPerSecond', { requestsPerSecond: 90 }, 10],
    ['just beyond the tolerance', 'requestsPerSecond', { requestsPerSecond: 111 }, 12],
    ['no tolerance just after a scale-up', 'requestsPerSecond', { requestsPerSecond: 105 }, 11, { isGrowing: true }],
    ['a silent node, and few requests', 'requestsPerSecond', { requestsPerSecond: 5, silentNode: 'n1' }, 10],
    ['a silent node, and many requests', 'requestsPerSecond', { requestsPerSecond: 200, silentNode: 'n1' }, 20],
    ['busy processors', 'cpu', { cpus: sum(7.5) }, 15],
    ['at most twice the running tasks', 'cpu', { cpus: sum(40) }, 20],
    ['starting replicas count as idle', 'cpu', { cpus: sum(5, 5) }, 10, { running: 5 }],
    ['a task without a metric counts as idle for growth', 'cpu', { cpus: sum(7, 9) }, 14],
    ['a task without a metric prevents scaling down', 'cpu', { cpus: sum(0.1, 9) }, 10],
    ['no metric at all', 'cpu', {}, 10],
    ['no task runs', 'cpu', {}, 10, { running: 0 }],
    ['the extra tasks of a rollout share the CPU load', 'cpu', { cpus: sum(5, 20) }, 10, { running: 20 }],
    ['the memory of the extra tasks of a rollout is left out', 'memory', { memoryBytes: sum(10_000, 20) }, 10, { running: 20 }],
    ['little memory', 'memory', { memoryBytes: sum(2_000) }, 4],
    ['a gauge', 'metric', { metric: sum(70) }, 14],
    ['a negative gauge', 'metric', { metric: sum(-70) }, 0],
  ]
  for (const [name, target, load, replicas, more] of cases) {
    const all = recommendReplicas(
      { autoscale, reserve, replicas: 10, running: 10, isGrowing: false, ...more },
      { requestsPerSecond: 0, ...load },
    )
    t.equal(all.find((each) => each.target === target)?.replicas, replicas, name)
  }
})

t.test('a service grows at once, shrinks after downAfterMs, and keeps its version', async (t) => {
  const cluster = new ScalingCluster(byRequests)
  const { version, specVersion, spec, updatedAtMs } = cluster.record
  t.equal(cluster.run(1, requests(95)), 10)
  t.equal(cluster.run(29, requests(25)), 10)
  t.equal(cluster.run(1, requests(25)), 3)
  t.equal(cluster.run(5, requests(25)), cluster.running(cluster.id).length)
  t.strictSame(cluster.events('autoscaled'), [
    '1 to 10: 95 requests a second, target 10 for each replica',
    '10 to 3: 25 requests a second, target 10 for each replica; no more were needed for 30 s',
  ])
  t.match(cluster.record, { version, specVersion, spec, updatedAtMs, rollout: undefined })
})

t.test('a new leader grows at once, and shrinks only after one downAfterMs', async (t) => {
  const cluster = new ScalingCluster(byRequests)
  cluster.run(1, requests(50))
  cluster.run(25, requests(0))
  cluster.history = undefined
  t.equal(cluster.run(30, requests(0)), 5)
  t.equal(cluster.run(1, requests(0)), 1)
  cluster.history = undefined
  t.equal(cluster.run(1, requests(80)), 8)
})

t.test('a missing metric is named in an event, and prevents scaling down', async (t) => {
  const cluster = new ScalingCluster({ ...byRequests, metric: { name: 'jobs', target: 5 } })
  cluster.run(1, requests(50))
  t.equal(
    cluster.run(60, () => ({ metricFault: 'its value is no number' })),
    5,
  )
  t.strictSame(cluster.events('limited'), [
    'the metric jobs is reported by no task: its value is no number, so web does not shrink',
  ])
  t.equal(
    cluster.run(31, (tasks) => ({ metric: { total: 0, tasks } })),
    1,
  )
  t.equal(cluster.presented.scaling?.obstacle, undefined)
})

t.test('max and a quota limit growth, and each records one event', async (t) => {
  const free = new ScalingCluster(byRequests)
  t.equal(free.run(15, requests(1_000)), 20)
  t.match(free.events('limited'), { length: 1, 0: /more than the 20 replicas of max/ })
  const tenant = new ScalingCluster({ min: 1, max: 20, cpu: 50 }, {}, 3)
  t.equal(
    tenant.run(15, (tasks) => ({ cpus: { total: 1, tasks } })),
    3,
  )
  t.match(tenant.events('limited'), { length: 1, 0: /^web cannot grow beyond 3 replicas: .*quota/ })
})

t.test('CPU use during start-up does not count as load', async (t) => {
  const cluster = new ScalingCluster({ min: 1, max: 20, cpu: 50 })
  const busy = (total: number) => (tasks: number) => ({ cpus: { total, tasks } })
  t.equal(cluster.run(1, busy(0.1)), 2)
  t.equal(cluster.run(3, busy(1)), 2)
  t.equal(cluster.run(3, busy(0.1)), 2)
  t.equal(cluster.run(7, busy(0.2)), 4)
})

t.test('minRunning is respected, and a stop-first update gets the extra replica that it needs', async (t) => {
  const cluster = new ScalingCluster(byRequests, { availability: { minRunning: 3 }, update: { order: 'stop-first' } })
  t.equal(cluster.run(40, requests(0)), 3)
  cluster.edit({ task: { image: 'next' } })
  t.equal(cluster.run(1, requests(0)), 4)
  t.equal(cluster.run(60, requests(0)), 3)
  t.equal(cluster.presented.rollout?.phase, 'completed')
})

t.test('a service grows during a rollout, and while its canary waits', async (t) => {
  for (const update of [{}, { canary: { replicas: 'all' as const } }]) {
    const cluster = new ScalingCluster(byRequests, { update })
    cluster.run(10, requests(30))
    cluster.edit({ task: { image: 'next' } })
    t.equal(cluster.run(2, requests(30)), 3, 'the deploy keeps the count')
    t.equal(cluster.run(40, requests(80)), 8)
    t.equal(cluster.running(cluster.id).length, 'canary' in update ? 16 : 8)
    t.equal(cluster.presented.rollout?.phase, 'canary' in update ? 'updating' : 'completed')
  }
})

t.test('only an idle service whose version has passed its trial period may sleep', async (t) => {
  const cluster = new ScalingCluster({ ...byRequests, min: 0, metric: { name: 'jobs', target: 5 } })
  const jobs = (total: number) => (tasks: number) => ({ metric: { total, tasks } })
  const after = (seconds: number, total: number) => [cluster.run(seconds, jobs(total)), cluster.maySleep]
  t.strictSame(after(40, 1), [1, false], 'the metric shows pending work')
  t.strictSame(after(31, 0), [1, true])
  cluster.sleep()
  t.match(cluster.presented, { asleep: true, desired: 0, running: 0 })
  t.strictSame(after(5, 0), [0, false])
  cluster.apply(...wakeOps(cluster.record, cluster.tables.node('n00000000000')))
  t.strictSame(wakeOps(cluster.record, undefined), [])
  t.strictSame(after(29, 0), [1, false], 'waking restarts the idle time')
  t.strictSame(after(5, 0), [1, true])
  cluster.edit({ task: { image: 'next' } })
  t.strictSame(after(2, 0), [1, false], 'a version is on trial')
  t.strictSame(after(35, 0), [1, true])
})

t.test('a wake that starts no task is reported', async (t) => {
  const cluster = new ScalingCluster({ ...byRequests, min: 0 })
  cluster.sleep()
  for (const { id } of cluster.tables.nodes()) cluster.apply({ op: 'node.update', id, availability: 'pause' })
  cluster.apply(...wakeOps(cluster.record, undefined))
  cluster.run(55, requests(0))
  t.equal(cluster.presented.scaling?.obstacle, undefined, 'not while its clients still wait')
  cluster.run(7, requests(0))
  t.equal(cluster.presented.scaling?.obstacle?.kind, 'wake')
})

t.test(
  'under any load the count keeps its bounds, and shrinks only after a whole window of complete, lower figures',
  async (t) => {
    const metric = fc.record(
      { requestsPerSecond: fc.nat(400), silentNode: fc.option(fc.constant('n'), { nil: undefined, freq: 2 }) },
      { requiredKeys: ['requestsPerSecond'] },
    )
    const property = fc.property(
      fc.integer({ min: 1, max: 5 }),
      fc.nat(30),
      fc.array(metric, { maxLength: 80, size: 'max' }),
      (min, more, loads) => {
        const autoscale = { min, max: min + more, requestsPerSecond: 10, downAfterMs: 3_000 }
        const info = { name: 'web', autoscale, reserve, least: min, isGrowing: false, hasYoungTask: false, isOnTrial: false }
        let [replicas, history]: [number, ScalingHistory | undefined] = [autoscale.max, undefined]
        return loads.every((load, at) => {
          const was = replicas
          const service = {
            ...info,
            count: { replicas, atMs: 0, reason: '' },
            running: replicas,
            overQuota: () => undefined,
          }
          ;({ replicas, history } = decideCount(service, load, history, at * 1_000))
          const isWithinCapacity = ({ requestsPerSecond }: ServiceLoad): boolean => requestsPerSecond <= 11.001 * replicas
          const window = loads.slice(Math.max(0, at - 2), at + 1)
          if (replicas < min || replicas > autoscale.max || (replicas < autoscale.max && !isWithinCapacity(load))) return false
          return replicas >= was || (at >= 3 && load.silentNode === undefined && window.every(isWithinCapacity))
        })
      },
    )
    await t.resolves(fc.assert(property, { numRuns: 100 }))
  },
)
