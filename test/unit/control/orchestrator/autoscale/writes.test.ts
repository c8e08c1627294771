/**
 * Tests how other writes affect the replica count of an autoscaled service, and which `autoscale` specs are refused.
 *
 * `ScalingCluster` simulates a cluster with one service. `run(seconds, load)` autoscales it and returns the count, `sleep` scales
 * it to zero, and `presented` is the service as the API shows it. `countOp` is the operation that stores a scaling decision.
 */
import t from 'tap'
import { decode, encode } from '../../../../../lib/base/wire/codec.js'
import { countOp, dryRun, requestedRollback, startGateOf } from '../../../../../lib/control/orchestrator/index.js'
import { rowsToBackUp } from '../../../../../lib/features/backup/backup-rows.js'
import { deployPlan, loadStack } from '../../../../../lib/features/stacks/compose/index.js'
import { newServiceSpec } from '../../../../../lib/model/spec/new-spec.js'
import { scaledMode } from '../../../../../lib/model/spec/resolve-mode.js'
import type { ServiceSpec } from '../../../../../lib/model/spec/service.js'
import { newestFieldOf } from '../../../../../lib/model/spec/spec-level.js'
import { packRow, unpackRow } from '../../../../../lib/protocol/store/row-codec.js'
import { requests, ScalingCluster } from './scaling-cluster.js'

const autoscale = { min: 0, max: 20, requestsPerSecond: 10 }
const web = { name: 'web', task: { image: 'app' }, ports: [{ target: 80 }], autoscale }

function grownTo(replicas: number): ScalingCluster {
  const cluster = new ScalingCluster(autoscale)
  cluster.run(10, requests(10 * replicas))
  return cluster
}

t.test('an invalid spec is refused with an error that names the field', async (t) => {
  const mounting = (mount: object) => ({ task: { image: 'app', mounts: [{ type: 'volume', target: '/data', ...mount }] } })
  const rejected: readonly (readonly [object, RegExp])[] = [
    [{ autoscale: { ...autoscale, min: 21 } }, /^autoscale\.min: is 21, above autoscale\.max/],
    [{ autoscale: { min: 0, max: 0 } }, /^autoscale\.max: expected/],
    [{ autoscale: { min: 1, max: 2 } }, /^autoscale: has no target/],
    [{ autoscale: { ...autoscale, cpu: 70 } }, /^autoscale\.cpu: .*reserve\.cpus/],
    [{ autoscale: { ...autoscale, cpu: 0.7 } }, /^autoscale\.cpu: .*percent/],
    [{ autoscale: { ...autoscale, memory: 70 } }, /^autoscale\.memory: .*reserve\.memoryBytes/],
    [{ autoscale: { ...autoscale, requestsPerSecond: 0 } }, /^autoscale\.requestsPerSecond: expected/],
    [{ autoscale: { ...autoscale, metric: { name: 'a b', target: 1 } } }, /^autoscale\.metric\.name/],
    [{ autoscale: { ...autoscale, metric: { name: 'a', target: 1, port: 'admin' } } }, /no TCP port is named admin/],
    [{ ports: [], task: { command: ['work'] } }, /^autoscale\.min: is 0, and nothing could wake the service/],
    [{ ports: [{ target: 80, published: 8080, mode: 'host' }] }, /port 8080 in host mode/],
    [{ ports: [], autoscale: { min: 0, max: 2, metric: { name: 'a', target: 1, port: 80 } } }, /nothing could wake/],
    [
      { ports: [], task: { image: 'worker', resources: { reserve: { cpus: 1 } } }, autoscale: { min: 0, max: 2, cpu: 70 } },
      /nothing could wake.*set requestsPerSecond/,
    ],
    [
      { ports: [], task: { command: ['work'] }, autoscale: { ...autoscale, min: 1 } },
      /^autoscale\.requestsPerSecond: .*no route and no port/,
    ],
    [{ mode: 'global' }, /^autoscale: a global service/],
    [{ mode: { job: {} } }, /^autoscale: a replicated-job service/],
    [mounting({ source: 'data' }), /^autoscale: the replicas would share the volume data/],
    [{ availability: { minRunning: 1 } }, /^autoscale\.min: is 0, but availability/],
    [{ availability: { minRunning: 21 } }, /^availability\.minRunning: expected at most 20/],
  ]
  for (const [change, message] of rejected)
    t.throws(() => newServiceSpec({ ...web, ...change }), { code: 'ERR_SKEIN_INVALID_SPEC', message })
  for (const change of [
    { ports: [] },
    mounting({ source: 'data-{{.Task.Slot}}' }),
    mounting({ source: 'data', readOnly: true }),
    { ...mounting({ source: 'data' }), autoscale: { min: 0, max: 1 } },
  ])
    t.doesNotThrow(() => newServiceSpec({ ...web, ...change }))
  t.throws(() => scaledMode(web, 3), { code: 'ERR_SKEIN_PRECONDITION', message: /skein service autoscale web --min N --max N/ })
  t.strictSame(newServiceSpec({ ...web, mode: { replicas: 7 } }), web, 'replicas is dropped')
  // `autoscale` needs feature level 5, so a cluster with older managers refuses it.
  t.strictSame(newestFieldOf(web), { path: 'autoscale', level: 5 })
})

t.test('a deploy, a restart, a rollback and a plan keep the count', async (t) => {
  const cluster = grownTo(6)
  const plan = dryRun(cluster.tables.rows(), [cluster.record.spec], {
    version: cluster.tables.version,
    nowMs: cluster.nowMs,
    missing: 'refuse',
  })
  let step = plan.next()
  while (!step.done) step = plan.next()
  t.match(step.value, [{ action: 'none', changes: { length: 0 }, steps: { length: 0 } }])
  cluster.edit({ task: { image: 'next' } })
  t.equal(cluster.run(30, requests(60)), 6)
  cluster.edit({ autoscale: { ...autoscale, max: 5 } })
  t.equal(cluster.presented.desired, 5, 'new bounds apply at once')
  cluster.apply(requestedRollback(cluster.tables, cluster.record, undefined))
  t.match(cluster.presented, { desired: 5, spec: { task: { image: 'app' }, autoscale: { max: 5 } } })
  cluster.apply({ op: 'service.restart', id: cluster.id, tasks: 'all' })
  t.equal(cluster.presented.desired, 5)
})

t.test('switching autoscale on or off keeps the count, and replaces no task', async (t) => {
  const cluster = new ScalingCluster(undefined, { mode: { replicas: 4 } })
  const before = cluster.picture(cluster.id)
  const { mode: _mode, ...fixed } = cluster.record.spec
  for (const spec of [{ ...fixed, autoscale }, fixed]) {
    cluster.apply({ op: 'service.update', id: cluster.id, spec })
    cluster.settle()
    t.strictSame(cluster.picture(cluster.id), before)
  }
  t.match(cluster.presented, { specVersion: 1, scaling: undefined, spec: { mode: { replicas: 4 } } })
})

t.test('a decision about an earlier spec or count is skipped', async (t) => {
  const cluster = grownTo(6)
  const [late, later] = [countOp(cluster.record, 0, 'idle'), countOp(cluster.record, 9, 'busy')]
  cluster.apply(later)
  cluster.apply(late)
  const outdated = countOp(cluster.record, 20, 'busy')
  cluster.edit({ autoscale: { ...autoscale, max: 10 } })
  cluster.apply(outdated)
  t.equal(cluster.presented.desired, 9)
})

t.test('a new version wakes one replica, and a label does not', async (t) => {
  // Each row has a write to a sleeping service, and the expected replica count.
  const writes: readonly (readonly [(cluster: ScalingCluster) => void, number])[] = [
    [(cluster) => cluster.edit({ labels: { a: 'b' } }), 0],
    [(cluster) => cluster.edit({ task: { image: 'next' } }), 1],
    [(cluster) => cluster.apply({ op: 'service.restart', id: cluster.id, tasks: 'all' }), 1],
    [(cluster) => cluster.edit({ autoscale: { ...autoscale, min: 2 } }), 2],
  ]
  for (const [write, desired] of writes) {
    const cluster = grownTo(1)
    cluster.sleep()
    write(cluster)
    t.equal(cluster.presented.desired, desired)
  }
})

t.test('a sleeping service satisfies dependsOn', async (t) => {
  const cluster = grownTo(1)
  cluster.sleep()
  const id = cluster.write('default/front', { dependsOn: [{ service: 'web', condition: 'service_healthy' }] })
  t.equal(startGateOf(cluster.tables, cluster.tables.service(id)!, cluster.resolved(id)).state, 'open')
})

t.test('a sleeping service still reserves one replica in its quota', async (t) => {
  const cluster = new ScalingCluster({ min: 0, max: 1 }, {}, 1)
  cluster.sleep()
  t.throws(() => cluster.write('team/other'), /ERR_SKEIN_OVER_QUOTA/)
})

t.test('a backup keeps the count', async (t) => {
  const rows = [...rowsToBackUp(grownTo(6).tables.rows(), ({ sealed }) => sealed)].map((row) =>
    unpackRow(decode(encode(packRow(row)), 1_000_000), 'row'),
  )
  t.match(rows.find(({ kind }) => kind === 'service')?.record, { autoscaled: { replicas: 6 } })
  t.match(rows.find(({ kind }) => kind === 'spec')?.record, { mode: { replicas: 6 } })
})

t.test('a stack file sets autoscale, and its replicas are ignored with a warning', async (t) => {
  const load = (keys: string) =>
    loadStack(['/srv/compose.yaml'], {
      stack: 'shop',
      read: async (path) => Buffer.from(path.endsWith('.yaml') ? `services:\n  web:\n    image: app\n${keys}` : ''),
    })
  const settings = '{ min: 0, max: 6, rps: 20, down_after: 10s, metric: { name: jobs, target: 2.5, port: 9090 } }'
  const stack = await load(`    deploy: { replicas: 3, x-skein-autoscale: ${settings} }`)
  const spec = stack.services[0] as ServiceSpec
  t.strictSame(spec.autoscale, {
    min: 0,
    max: 6,
    requestsPerSecond: 20,
    downAfterMs: 10_000,
    metric: { name: 'jobs', target: 2.5, port: 9090 },
  })
  t.equal(spec.mode, undefined)
  t.match(stack.warnings, [{ path: 'services.web.deploy.replicas', why: /ignored/ }])
  t.strictSame((await load(`    x-skein-autoscale: ${settings}`)).services, stack.services)
  const planFrom = (was: ServiceSpec) => deployPlan([{ name: spec.name, spec: was }], stack).update.length
  t.strictSame([planFrom(spec), planFrom({ ...spec, autoscale })], [0, 1])
  await t.rejects(load('    deploy:\n      x-skein-autoscale: { min: 7, max: 6 }'), /deploy\.x-skein-autoscale\.min/)
  await t.rejects(load('    x-skein-autoscale: { min: 1 }'), /missing `max`/)
})
