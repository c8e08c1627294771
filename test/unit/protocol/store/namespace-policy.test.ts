/**
 * Tests what a namespace may use: quotas, host names, ports, and permission groups such as `privileged`.
 *
 * `TenantCluster` simulates a cluster with the given namespaces. `write` creates or updates the service `NAMESPACE/NAME`, and
 * `change` updates a namespace's settings. `obey` moves tasks to their desired states, and `settleWithin` plans and obeys until
 * nothing changes. `reserving(replicas, cpus, gibibytes)` builds part of a spec.
 */
import t from 'tap'
import { requestedRollback } from '../../../../lib/control/orchestrator/index.js'
import { oneOffLabel } from '../../../../lib/model/spec/one-off.js'
import type { Service } from '../../../../lib/model/spec/service.js'
import { usageOf } from '../../../../lib/protocol/store/resources/namespace/quotas.js'
import { resolveServiceOps } from '../../../../lib/protocol/store/resources/service/decide.js'
import { gib, reserving, TenantCluster } from './tenant-cluster.js'

const privileged = { task: { image: 'app', container: { privileged: true } } }

/** Fails the tasks of a service's current version until the leader gives that version up. */
function failRollout(cluster: TenantCluster, id: string): void {
  const { specVersion } = cluster.tables.service(id) as Service
  for (let round = 0; round < 20 && cluster.tables.service(id)?.rollout?.phase === 'updating'; round++) {
    cluster.plan()
    for (const task of cluster.meantToRun(id)) if (task.specVersion === specVersion && task.node) cluster.observe(task, 'failed')
    cluster.obey()
    cluster.nowMs += 1_000
  }
  cluster.settleWithin()
}

t.test('a permission group can be revoked only when unused, and a rollback cannot bypass the revocation', async (t) => {
  const cluster = new TenantCluster({ shop: {} })
  cluster.node('n')
  t.throws(() => cluster.write('shop/web', privileged), /task.container.privileged: needs privileged.*--allow-add privileged/)
  cluster.write('default/web', privileged)
  cluster.change('shop', { allow: ['privileged'] })
  const id = cluster.write('shop/web', privileged)
  cluster.settleWithin()
  t.throws(() => cluster.change('shop', { allow: [] }), /service web still uses the group privileged/)
  cluster.write('shop/web')
  t.throws(() => cluster.change('shop', { allow: [] }), /still uses/, 'a failure of the rollout would need the group')
  cluster.settleWithin()
  cluster.change('shop', { allow: [] })
  t.throws(() => requestedRollback(cluster.tables, cluster.tables.service(id) as Service, 1), /cannot be restored.*privileged/)
})

t.test('apply refuses a write that the leader validated before the namespace changed', async (t) => {
  const cluster = new TenantCluster({ shop: { allow: ['privileged'], quota: { tasks: 3 } } })
  const decided = (name: string, more: object) =>
    resolveServiceOps(cluster.tables, [
      { op: 'service.create', id: name, namespace: 'shop', spec: { name, ...reserving(2, 1), ...more } },
    ])
  const [a, b, c] = [decided('a', {}), decided('b', {}), decided('c', { ...privileged, mode: { replicas: 1 } })]
  cluster.change('shop', { allow: [] })
  cluster.apply(...a)
  t.throws(() => cluster.apply(...b), /OVER_QUOTA: service b: over the quota tasks .* uses 2 of 3 and would need 2 more/)
  t.throws(() => cluster.apply(...c), /NOT_ALLOWED/)
})

t.test('each host and port belongs to one namespace', async (t) => {
  const cluster = new TenantCluster({ shop: { hosts: ['*.shop.test'], ports: ['8000-8001', '30000'] }, blog: {} })
  const rejections = [
    ['shop/a', { routes: [{ path: '/' }] }, /must name its host/],
    ['shop/a', { routes: [{ host: 'shop.test' }] }, /host shop.test is not given/],
    ['shop/a', { ports: ['8000:80', '8001-8002:81-82'] }, /ports\[1\]: port 8002 is not given/],
    ['blog/a', { ports: ['80'] }, /a free port is not given/],
    ['default/a', { ports: ['8001:80'] }, /8001 is given to a namespace/],
    ['default/a', { routes: [{ host: 'x.shop.test', path: '/x' }] }, /x.shop.test is given to a namespace/],
  ] as const
  for (const [path, more, message] of rejections) t.throws(() => cluster.write(path, more), message)
  const published = (id: string) => cluster.resolved(id).ports?.map((port) => port.published)
  t.strictSame(published(cluster.write('default/old', { ports: ['80'], routes: [{}, { host: 'old.test' }] })), [30_001])
  const web = { ports: ['80', '81', '82'], routes: [{ host: 'www.shop.test' }] }
  t.strictSame(published(cluster.write('shop/web', web)), [8000, 8001, 30_000])
  t.strictSame(published(cluster.write('shop/web', { ...web, ports: ['82', '81'] })), [30_000, 8001])
  t.throws(() => cluster.write('shop/more', { ports: ['1', '2'] }), /all ports of 8000-8001, 30000 are published/)
  t.throws(() => cluster.change('blog', { hosts: ['b.shop.test'] }), /overlaps the host \*.shop.test of namespace shop/)
  t.throws(() => cluster.change('blog', { ports: ['7000-8000'] }), /overlaps the ports 8000-8001/)
  t.throws(() => cluster.change('blog', { hosts: ['*.test'] }), /old.test is used by service old of default/)
  t.throws(() => cluster.change('blog', { ports: ['30001'] }), /30001 is used by service old/)
  t.throws(() => cluster.change('shop', { hosts: [] }), /still uses the host www.shop.test/)
  t.throws(() => cluster.change('shop', { ports: ['30000'] }), /still uses the port 8001/)
})

t.test('a quota counts the tasks and CPUs of every service mode', async (t) => {
  const { task } = reserving(1, 0.5, 1)
  // Columns: spec fields, and the tasks and CPUs that they count as on three nodes.
  const cases = [
    [{ mode: { replicas: 4 } }, 4, 2],
    [{ mode: 'global' }, 3, 1.5],
    [{ mode: { job: 'global' }, placement: { constraints: ['node.hostname != host-n0'] } }, 2, 1],
    [{ mode: { job: { completions: 50, parallel: 2 }, schedule: { cron: '@daily' } } }, 2, 1],
    [{ preDeploy: { command: ['migrate'] } }, 2, 0.6],
  ] as const
  for (const [more, tasks, cpus] of cases) {
    const cluster = new TenantCluster({ shop: { quota: { cpus, tasks, services: 1 } } })
    cluster.nodes(3)
    cluster.write('shop/web', { task, ...more })
    cluster.settle()
    t.match(usageOf(cluster.tables, 'shop'), { tasks: { used: tasks }, cpus: { used: cpus }, services: { used: 1 } })
    t.throws(() => cluster.change('shop', { quota: { cpus: 0.1 } }), new RegExp(`cpus of 0.1 would be below its use of ${cpus};`))
    t.equal(cluster.tables.namespace('shop')?.quota?.cpus, cpus)
  }
})

t.test('no task escapes a quota by reserving nothing', async (t) => {
  const cluster = new TenantCluster({ shop: {} })
  // A task without a reservation counts as 0.1 CPUs.
  const id = cluster.write('shop/web', { mode: { replicas: 10 } })
  t.throws(() => cluster.change('shop', { quota: { cpus: 0.5 } }), /below its use of 1;/)
  cluster.change('shop', { quota: { cpus: 1, memoryBytes: 4 * gib }, defaults: { limitMemoryBytes: gib } })
  t.throws(() => cluster.write('shop/web', { mode: { replicas: 11 } }), /over the quota cpus/)
  cluster.write('shop/web', { mode: { replicas: 4 } })
  const bounded = { reserve: { cpuNanos: 1e8, memoryBytes: gib / 8 }, limit: { cpuNanos: 1e9, memoryBytes: gib } }
  t.match(cluster.resolved(id).task, bounded)
  cluster.change('shop', { defaults: { reserveCpus: 0.2 } })
  cluster.write('shop/web', { mode: { replicas: 5 } })
  t.match([cluster.tables.service(id)?.specVersion, cluster.resolved(id).task], [2, bounded], 'a new default replaces no task')
  cluster.change('shop', { quota: { limitMemoryBytes: 5 * gib } })
  t.throws(() => cluster.write('shop/web', { mode: { replicas: 6 } }), /limitMemoryBytes .* uses 5 GiB of 5 GiB/)
})

t.test('a namespace that new nodes took over its quota can still shrink', async (t) => {
  const cluster = new TenantCluster({ shop: { quota: { tasks: 4 } } })
  cluster.write('shop/agent', { mode: 'global' })
  cluster.write('shop/web', { mode: { replicas: 3 } })
  cluster.nodes(5)
  cluster.write('shop/web', { mode: { replicas: 2 } })
  cluster.change('shop', { weight: 2, quota: { tasks: 5 } })
  t.match(usageOf(cluster.tables, 'shop').tasks, { used: 7, limit: 5 })
  t.throws(() => cluster.write('shop/web', { mode: { replicas: 3 } }), /over the quota tasks/)
})

t.test('a full quota blocks neither the extra tasks of a start-first update nor its rollback', async (t) => {
  const cluster = new TenantCluster({ shop: { quota: { cpus: 2, tasks: 3 } } })
  cluster.node('n')
  const update = { order: 'start-first', parallelism: 0 } as const
  const id = cluster.write('shop/web', { ...reserving(2, 1), update })
  cluster.settleWithin()
  cluster.write('shop/web', { ...reserving(2, 0.5), update })
  cluster.write('shop/other', reserving(1, 1))
  cluster.plan()
  t.equal(cluster.meantToRun(id).filter(({ node }) => node !== undefined).length, 4)
  failRollout(cluster, id)
  t.equal(cluster.tables.service(id)?.rollout?.phase, 'rolled-back')
  t.equal(usageOf(cluster.tables, 'shop').cpus.used, 3)
})

t.test('paused rollouts cannot keep more than twice the quota', async (t) => {
  const cluster = new TenantCluster({ shop: { quota: { cpus: 2 } } })
  cluster.node('n')
  for (const name of ['shop/a', 'shop/b']) {
    const id = cluster.write(name, reserving(1, 1.9))
    cluster.settleWithin()
    cluster.write(name, reserving(1, 0.01))
    cluster.apply({ op: 'rollout.steer', id, action: 'pause' })
  }
  t.throws(() => cluster.write('shop/c', reserving(1, 1.9)), /unfinished rollouts, namespace shop uses 3.8/)
})

t.test('the deploy history of a stack omits specs that would exceed its quota', async (t) => {
  const cluster = new TenantCluster({ shop: { quota: { releaseBytes: 2_000 } } })
  const of = { stack: 's', namespace: 'shop', id: 'r' }
  cluster.apply({ op: 'release.begin', ...of, by: '', since: 0, scaled: [], replaced: { outcome: 'succeeded', reason: '' } })
  cluster.write('shop/web', { labels: { 'com.docker.stack.namespace': 's', pad: 'x'.repeat(4_000) } })
  cluster.apply({ op: 'release.report', ...of, stage: 'written' })
  t.match(cluster.tables.releasesOf(of), [{ stage: 'written', services: { length: 0 } }])
})

t.test('a refused removal names the service and the node that it waits for', async (t) => {
  const cluster = new TenantCluster({ shop: {} })
  const node = cluster.node('n')
  const id = cluster.write('shop/web')
  cluster.settleWithin()
  cluster.apply({ op: 'node.status', id: node, state: 'down', message: '' }, { op: 'service.remove', id })
  t.throws(
    () => cluster.apply({ op: 'namespace.remove', name: 'shop' }),
    /still stop: web on \S+ which is down\); wait .* skein node rm --force/,
  )
})

t.test('specs, networks and configs have quotas', async (t) => {
  const cluster = new TenantCluster({ shop: { quota: { networks: 1, configs: 2, configBytes: 10 } } })
  const large = { task: { image: 'app', env: { A: 'x'.repeat(100_000) } }, mode: { replicas: 30 } }
  t.throws(() => cluster.write('shop/web', large), /over the quota specBytes/)
  const head = (name: string) => ({ id: name, name, labels: {}, namespace: 'shop' })
  t.throws(() => cluster.apply({ op: 'network.create', ...head('a'), engine: { existing: 'bridge' } }), /foreign-networks/)
  cluster.apply({ op: 'network.create', ...head('a') })
  t.throws(() => cluster.apply({ op: 'network.create', ...head('b') }), /quota networks/)
  const config = (name: string, size: number) => cluster.apply({ op: 'config.create', ...head(name), data: new Uint8Array(size) })
  config('a', 6)
  t.throws(() => config('b', 5), /uses 6 B of 10 B and would need 5 B more/)
  t.throws(() => cluster.apply({ op: 'config.update', id: 'a', labels: { key: 'value' } }), /quota configBytes/)
  config('b', 1)
  t.throws(() => config('c', 1), /quota configs /)
})

t.test('one-off commands may use up to twice the quota', async (t) => {
  const command = { mode: { job: { completions: 1 } }, labels: { [oneOffLabel]: 'true' } }
  const fullCluster = (level: number) => {
    const cluster = new TenantCluster({ shop: { quota: { cpus: 0.2, tasks: 2 } } }, level)
    cluster.write('shop/web', reserving(2, 0.1))
    return cluster
  }
  t.throws(() => fullCluster(8).write('shop/a', command), /OVER_QUOTA/, 'older log entries replay as before')
  const cluster = fullCluster(9)
  const notCommands = [
    { labels: {} },
    { mode: { replicas: 1 } },
    { mode: { job: 'global' } },
    { mode: { job: { completions: 2, parallel: 2 } } },
    { mode: { job: {}, schedule: { cron: '@daily' } } },
    { task: reserving(1, 0.1).task },
  ] as const
  for (const more of notCommands) t.throws(() => cluster.write('shop/a', { ...command, ...more }), /OVER_QUOTA/)
  const id = cluster.write('shop/a', command)
  t.throws(() => cluster.write('shop/a', { ...command, ...notCommands[3] }), /OVER_QUOTA/, 'a command cannot grow')
  cluster.write('shop/b', command)
  t.throws(() => cluster.write('shop/c', command), /over the quota tasks .* uses 4 of 2/)
  cluster.apply({ op: 'service.remove', id })
  t.throws(() => cluster.write('shop/web', reserving(3, 0.1)), /OVER_QUOTA/, 'a service cannot take its place')
  t.doesNotThrow(() => cluster.write('shop/c', command))
})
