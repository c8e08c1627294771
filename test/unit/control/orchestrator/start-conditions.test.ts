/**
 * Tests what a service waits for before it starts or updates: its `dependsOn` services, and its pre-deploy task (such as a
 * migration), which runs as the job `web-pre-deploy`. A service's `gate` is the state of these conditions.
 *
 * In the simulated `JobCluster`, `plan` runs the planners, `settle` also moves tasks to their desired states, and `settleWithin`
 * and `after` advance time. `end` finishes a service's running tasks, and `present` is the service as the API shows it. `picture`
 * lists tasks as `replica.attempt desired observed`. The default command is `true`.
 */
import t from 'tap'
import { retryFailedOps } from '../../../../lib/control/orchestrator/index.js'
import { legacyTaskText } from '../../../../lib/model/legacy-text/tasks.js'
import { startingReason } from '../../../../lib/model/spec/health.js'
import { JobCluster } from './job-cluster.js'

const preDeploy = { command: ['migrate'] }
const preDeployJobOf = (cluster: JobCluster): string => cluster.tables.serviceByName('web-pre-deploy')?.id ?? 'none'
const commandsOf = (cluster: JobCluster, id: string): unknown[] =>
  cluster.running(id).flatMap(({ specVersion }) => cluster.tables.spec(id, specVersion)?.task.command)

await t.test('a service waits for a dependency to exist and to run, and later restarts without it', async (t) => {
  const cluster = new JobCluster()
  const web = cluster.service('web', {
    dependsOn: [
      { service: 'db', condition: 'service_healthy' },
      { service: 'cache', required: false },
    ],
  })
  cluster.settle()
  t.equal(cluster.present(web).why, 'waits for db, which does not exist')
  const db = cluster.service('db')
  cluster.plan()
  cluster.observe(cluster.tasks(db)[0]!, 'starting')
  cluster.plan()
  t.same([cluster.tasks(web), cluster.present(web).why], [[], 'waits for db to be healthy'])
  cluster.settleWithin()
  cluster.apply({ op: 'service.remove', id: db })
  cluster.end(web, 'failed')
  cluster.settleWithin()
  t.same(cluster.picture(web), ['1.1 shutdown failed', '1.2 running running'])
})

/** Reports the service's newest task as starting, with a health check from its image whose start period is five minutes. */
function startSlowly(cluster: JobCluster, id: string): void {
  const message = legacyTaskText(startingReason({ command: ['check'], startPeriodMs: 300_000 }))
  cluster.plan()
  cluster.apply({ op: 'tasks.observe', updates: [{ task: cluster.tasks(id).at(-1)!.handle, state: 'starting', message }] })
  cluster.plan()
}

await t.test("`service_started` does not wait for an image's health check", async (t) => {
  const cluster = new JobCluster()
  const web = cluster.service('web', { dependsOn: ['db'] })
  startSlowly(cluster, cluster.service('db'))
  t.equal(cluster.tasks(web).length, 1)
})

await t.test("an image's health check extends the default deadline of a rollout, but not a given deadline", async (t) => {
  for (const [input, allowedMs] of [
    [{}, 405_000],
    [{ progressDeadlineMs: 20_000 }, 20_000],
  ] as const) {
    const cluster = new JobCluster()
    const db = cluster.service('db')
    cluster.settleWithin()
    cluster.update(db, { task: { command: ['new'] }, update: { order: 'start-first', ...input } })
    startSlowly(cluster, db)
    t.equal(cluster.tables.service(db)?.rollout?.deadlineAtMs, cluster.nowMs + allowedMs)
  }
})

await t.test("an update waits for the dependency's new run while the old tasks serve", async (t) => {
  const cluster = new JobCluster()
  const dependsOn = [{ service: 'migrate', condition: 'service_completed_successfully' }] as const
  const migrate = cluster.service('migrate', { mode: { job: {} } })
  const web = cluster.service('web', { dependsOn })
  cluster.settleWithin()
  t.same(cluster.tasks(web), [])
  cluster.end(migrate, 'complete')
  cluster.settleWithin()
  cluster.update(migrate, { mode: { job: {} }, task: { command: ['new'] } })
  cluster.update(web, { dependsOn, task: { command: ['new'] } })
  cluster.settleWithin(600_000)
  t.same(commandsOf(cluster, web), ['true'])
  cluster.end(migrate, 'complete')
  cluster.settleWithin()
  t.same(commandsOf(cluster, web), ['new'])
})

await t.test('the pre-deploy task runs once for each version, and its failure replaces nothing', async (t) => {
  const cluster = new JobCluster()
  const web = cluster.service('web', { preDeploy })
  cluster.settle()
  t.same([cluster.tasks(web), commandsOf(cluster, preDeployJobOf(cluster))], [[], ['migrate']])
  cluster.end(preDeployJobOf(cluster), 'complete')
  for (const replicas of [0, 2]) {
    cluster.update(web, { preDeploy, replicas })
    cluster.settleWithin()
  }
  t.same([preDeployJobOf(cluster), cluster.running(web).length], ['none', 2])
  const before = cluster.picture(web)
  cluster.update(web, { preDeploy, replicas: 2, task: { command: ['new'] } })
  cluster.settle()
  cluster.end(preDeployJobOf(cluster), 'failed')
  cluster.settleWithin()
  t.same(cluster.picture(web), before)
  t.same(cluster.picture(preDeployJobOf(cluster)), ['1.1 shutdown failed'])
})

await t.test('a pre-deploy task that takes too long fails, and the same deploy tries again', async (t) => {
  const cluster = new JobCluster()
  const web = cluster.service('web', { preDeploy })
  cluster.settle()
  cluster.after(300_000)
  t.match(cluster.present(web).why, /pre-deploy task failed: did not end within 300000 ms/)
  // This is what deploying the unchanged spec does.
  cluster.apply(...retryFailedOps(cluster.tables, web))
  cluster.settle()
  cluster.end(preDeployJobOf(cluster), 'complete')
  t.equal(cluster.running(web).length, 1)
})

await t.test('a second deploy lets the running pre-deploy task end before it starts its own', async (t) => {
  const cluster = new JobCluster()
  const web = cluster.service('web', { preDeploy })
  cluster.settle()
  cluster.update(web, { preDeploy: { command: ['second'] }, task: { command: ['new'] } })
  cluster.settle()
  for (const command of ['migrate', 'second']) {
    t.same([commandsOf(cluster, preDeployJobOf(cluster)), cluster.tables.taskCount()], [[command], 1])
    cluster.end(preDeployJobOf(cluster), 'complete')
  }
  t.same(commandsOf(cluster, web), ['new'])
})

const once = { restart: { when: 'none' } } as const
const migrationForms = {
  'a pre-deploy task': (command: string) => ({ preDeploy: { command: [command] }, task: { command: [command] } }),
  'a job': (command: string) => ({ ...once, mode: { job: {} }, task: { command: [command] } }),
  'a service': (command: string) => ({ ...once, task: { command: [command] } }),
  'a start-first service': (command: string) => ({
    ...once,
    update: { order: 'start-first' } as const,
    task: { command: [command] },
  }),
}

for (const [form, specOf] of Object.entries(migrationForms))
  await t.test(`a later deploy stops no migration that its node may have started, in ${form}`, async (t) => {
    // What the leader has heard so far. The node may be further.
    for (const heard of ['assigned', 'preparing', 'ready', 'starting'] as const) {
      const cluster = new JobCluster()
      const service = cluster.service('web', specOf('first'))
      cluster.service('api', { dependsOn: [{ service: 'web', condition: 'service_completed_successfully' }] })
      const migration = () => (form === 'a pre-deploy task' ? preDeployJobOf(cluster) : service)
      cluster.settle()
      cluster.end(migration(), 'complete')
      cluster.update(service, specOf('second'))
      cluster.plan()
      const { handle } = cluster.tasks(migration()).at(-1)!
      const task = () => cluster.tasks(migration()).find((each) => each.handle === handle)
      for (const state of heard === 'starting' ? (['ready', heard] as const) : [heard]) {
        cluster.observe(task()!, state)
        cluster.plan()
      }
      const mayHaveStarted = task()?.desired === 'running'
      cluster.update(service, specOf('third'))
      cluster.plan()
      const isPrepared = heard === 'ready' || heard === 'starting'
      t.same([mayHaveStarted, task()?.desired === 'running'], [isPrepared, isPrepared], heard)
    }
  })

await t.test('a failure propagates to every service that depends on it, even indirectly', async (t) => {
  const cluster = new JobCluster()
  const seed = cluster.service('seed', { mode: { job: {} }, restart: { when: 'none' } })
  cluster.service('api', { dependsOn: [{ service: 'seed', condition: 'service_completed_successfully' }] })
  const web = cluster.service('web', { dependsOn: ['api'] })
  const optional = cluster.service('optional', { dependsOn: [{ service: 'api', required: false }] })
  cluster.settle()
  t.same([cluster.present(web).gate, cluster.tasks(optional)], [{ state: 'waiting' }, []])
  cluster.end(seed, 'failed')
  t.same(cluster.present(web).gate, { state: 'failed', failedTask: `${seed}.1.1` })
  t.equal(cluster.running(optional).length, 1)
})

await t.test('an update is rolled back with the dependency that it waits for', async (t) => {
  const cluster = new JobCluster()
  const api = cluster.service('api')
  const web = cluster.service('web', { dependsOn: ['api'] })
  cluster.settleWithin()
  cluster.update(api, { task: { command: ['bad'] } })
  cluster.update(web, { dependsOn: ['api'], task: { command: ['new'] } })
  cluster.settle()
  cluster.end(api, 'failed')
  cluster.settleWithin()
  t.same(cluster.picture(web), ['1.1 running running'])
  t.match(cluster.present(web).rollout, { phase: 'rolled-back', reason: /api was rolled back/ })
})
