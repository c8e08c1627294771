/**
 * Tests services and tasks through skein's emulation of the Docker Engine API. No node has a Docker engine, so container tasks
 * stay pending and only process tasks run. `filtered` builds Docker's `filters` query parameter. The docker CLI shows progress
 * with the `_up-to-date` filter, which selects the tasks of the current spec. A `note` is free text stored with an object.
 */
import '../../../support/short-watch.js'
import { writeFileSync } from 'node:fs'
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { freePort, freePorts } from '../../../support/ports.js'
import { filtered, startApi, type TestApi } from '../../../unit/frontends/docker-api/support.js'

const peer = await startPeer(t, { name: 'm1', dir: freshDir(t), listen: '127.0.0.1:0', httpPort: await freePort() })
const api = await startApi(t, peer)
const inspect = async (name: string, through: TestApi = api) => (await through.request(`GET /services/${name}`)).body
const tasksOf = async (filters: Record<string, string[]>) => (await api.request(`GET /tasks?${filtered(filters)}`)).body
const container = (Name: string, ContainerSpec = {}, more = {}) => ({
  Name,
  TaskTemplate: { ContainerSpec: { Image: 'nginx:1', ...ContainerSpec } },
  ...more,
})

/** Reads, changes and writes, as the docker command does. */
async function update(name: string, change: (spec: Awaited<ReturnType<typeof inspect>>) => unknown, query = '') {
  const { Spec, Version } = await inspect(name)
  change(Spec)
  return await api.request(`POST /services/${name}/update?version=${Version.Index}${query}`, Spec)
}

t.test(
  'a service refers to its networks, secrets and configs by id, and resending the original spec writes nothing',
  async (t) => {
    const [network, secret, config] = await Promise.all([
      peer.networks.create({ name: 'front', note: 'n' }),
      peer.secrets.create({ name: 'key', data: 'x', note: 's' }),
      peer.configs.create({ name: 'conf', data: 'x', note: 'c' }),
    ])
    t.strictSame([network.note, secret.note, config.note], ['n', 's', 'c'])
    await t.rejects(peer.networks.create({ name: 'large', note: 'n'.repeat(8_193) }), { code: 'ERR_SKEIN_INVALID_SPEC' })
    const File = { Name: 'f', UID: '0', GID: '0', Mode: 0o444 }
    const uses = {
      Secrets: [{ File, SecretID: secret.id, SecretName: 'key' }],
      Configs: [{ File, ConfigID: config.id, ConfigName: 'conf' }],
    }
    const sent = container(
      'web',
      { Env: ['A=hush'], ...uses },
      { Labels: { 'com.docker.stack.namespace': 's' }, Networks: [{ Target: 'front' }] },
    )
    Object.assign(sent.TaskTemplate, { Placement: { Constraints: ['node.hostname == m1'] } })
    const { status, body } = await api.request('POST /services/create', sent)
    const first = await inspect('web')
    t.strictSame([status, body], [201, { ID: first.ID }])
    t.hasStrict(first.Spec.TaskTemplate, { ...sent.TaskTemplate, Networks: [{ Target: network.id }] })
    t.strictSame((await peer.services.get('web')).spec.placement, { constraints: ['node.name== m1'] })
    t.match((await peer.stacks.list()).items, [{ name: 's' }])

    t.strictSame((await api.request(`POST /services/web/update?version=${first.Version.Index}`, sent)).body, { Warnings: null })
    t.strictSame(await inspect('web'), first)
    await update('web', () => undefined)
    t.ok((await inspect('web')).Version.Index > first.Version.Index, 'a spec that is sent back counts as a write')
    t.equal((await peer.services.get('web')).specVersion, 1)

    await peer.services.scale('web', 2)
    t.strictSame((await inspect('web')).Spec, { ...first.Spec, Mode: { Replicated: { Replicas: 2 } } })
    const pending = await eventually(
      'the tasks are explained',
      async () => (await tasksOf({ label: ['com.docker.stack.namespace=s'] }))[1]?.Status.Err,
    )
    t.match(pending, /^no suitable node \((?!no suitable)/)
    t.notOk((await inspect('web')).Spec.UpdateConfig)
    t.hasStrict((await inspect('web?insertDefaults=true')).Spec, { UpdateConfig: { Parallelism: 1, FailureAction: 'pause' } })

    const { spec } = await peer.services.update('web', (was) => ({ ...was, task: { ...was.task, env: { A: 'hush hush' } } }))
    t.ok(spec.note)
    t.hasStrict((await inspect('web')).Spec.TaskTemplate.ContainerSpec, { Env: ['A=hush hush'], ...uses })

    const viewer = await connect((await peer.access.create({ name: 'eye', role: 'viewer' })).key)
    t.teardown(() => viewer.stop())
    const restricted = await startApi(t, viewer)
    t.notMatch(JSON.stringify([await viewer.services.list(), await inspect('web', restricted)]), /hush/)
    t.equal((await restricted.request('POST /services/create', container('other'))).status, 403)
  },
)

t.test('bad requests get the same errors as from Docker, and change nothing', async (t) => {
  const [port] = await freePorts(1)
  const published = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: port }] } }
  const { ID } = (await api.request('POST /services/create', container('door', {}, published))).body
  // The rollout of an earlier test's service goes on meanwhile, and changes its message.
  const listed = async () =>
    (await api.request('GET /services')).body.map(({ UpdateStatus: _, ...rest }: Record<string, unknown>) => rest)
  const before = await listed()
  const at = `POST /services/door/update?version=${(await inspect('door')).Version.Index}`
  const cases: [string, unknown, number, string][] = [
    ['POST /services/create', container('door'), 409, 'service door already exists'],
    ['POST /services/create', container('b', {}, published), 400, `port '${port}' is already in use by service 'door' (${ID})`],
    ['POST /services/create', container('b', { Secrets: [{ SecretName: 'no' }] }), 400, 'secret not found: no'],
    ['POST /services/create', container('b', {}, { Networks: [{ Target: 'no' }] }), 404, 'network no not found'],
    ['POST /services/create', container('b', { Args: ['a'.repeat(300_000)] }), 400, 'note'],
    ['POST /services/create', {}, 400, 'image reference must be provided'],
    ['POST /services/door/update?version=1', container('door'), 500, 'update out of sequence'],
    ['POST /services/door/update', container('door'), 400, 'invalid service version'],
    [at, container('gate'), 501, 'renaming services is not supported'],
    [at, container('door', {}, { Mode: { Global: {} } }), 501, 'service mode change is not allowed'],
    [`${at}&rollback=previous`, {}, 400, 'does not have a previous spec'],
    ['DELETE /services/no', undefined, 404, 'service no not found'],
    ['GET /tasks/no', undefined, 404, 'task no not found'],
    [`GET /tasks?${filtered({ service: ['no'] })}`, undefined, 404, 'service no not found'],
    [`GET /services?${filtered({ colour: ['x'] })}`, undefined, 400, "invalid filter 'colour'"],
  ]
  for (const [line, body, status, message] of cases)
    t.match(await api.request(line, body), { status, body: { message } }, message)
  t.strictSame(await listed(), before)
})

t.test('a process service is scaled, force-updated, updated and rolled back as the docker CLI expects', async (t) => {
  const policy = { monitorMs: 300 }
  await peer.services.create({ name: 'proc', task: { command: ['sleep', '600'] }, update: policy, priority: 2 }, { wait: true })
  const current = async (): Promise<string[]> =>
    (await tasksOf({ service: ['proc'], '_up-to-date': ['true'], 'desired-state': ['running'] })).map(
      ({ ID }: { ID: string }) => ID,
    )
  const reaches = (State: string) => eventually(State, async () => (await inspect('proc')).UpdateStatus?.State === State)
  const args = async () => (await inspect('proc')).Spec.TaskTemplate.ContainerSpec.Args
  const [first = ''] = await current()
  for (const ref of [first, first.slice(0, 12)])
    t.match((await api.request(`GET /tasks/${ref}`)).body, { ID: first, Slot: 1, NodeID: peer.id, Status: { State: 'running' } })

  await update('proc', (spec) => spec.TaskTemplate.ForceUpdate++)
  t.equal((await inspect('proc')).UpdateStatus.State, 'updating')
  await reaches('completed')
  const forced = await current()
  t.notSame(forced, [first])

  await update('proc', (spec) => spec.Mode.Replicated.Replicas++)
  t.notOk((await inspect('proc')).UpdateStatus, 'an earlier update does not end the wait for a scale')
  await update('proc', () => undefined, '&rollback=previous')
  t.match((await api.request(`GET /services?status=true&${filtered({ name: ['pro'] })}`)).body, [
    { ServiceStatus: { DesiredTasks: 1 } },
  ])

  await update('proc', (spec) => spec.TaskTemplate.ContainerSpec.Args.push('1'))
  await reaches('completed')
  await update('proc', () => undefined, '&rollback=previous')
  await reaches('rollback_completed')
  t.strictSame(await args(), ['sleep', '600'])

  await update('proc', (spec) => Object.assign(spec.TaskTemplate.ContainerSpec, { Args: ['false'] }))
  await reaches('rollback_completed')
  t.strictSame([await args(), (await inspect('proc')).PreviousSpec], [['sleep', '600'], undefined])
  t.match(JSON.stringify(await tasksOf({ service: ['proc'] })), 'task: non-zero exit (1)')
  t.hasStrict((await peer.services.get('proc')).spec, { priority: 2, update: policy })
})

t.test('a rollback restores the previous spec, even if only routes changed, but keeps its access rules', async (t) => {
  const [route, deny] = [{ host: 'undo.test' }, ['10.0.0.1']]
  const { spec } = await peer.services.create({
    name: 'undo',
    task: { command: ['a'] },
    mode: { replicas: 0 },
    routes: [route],
  })
  for (const [command, paths] of [
    ['a', 'routes'],
    ['b', 'task.command, routes'],
  ] as const) {
    await peer.services.update('undo', () => ({
      ...spec,
      task: { command: [command] },
      routes: [{ ...route, deny, bodyBytesMax: 5 }],
    }))
    const { body } = await update('undo', () => undefined, '&rollback=previous')
    t.strictSame(body.Warnings, [`the rollback changes ${paths}`])
    t.strictSame((await peer.services.get('undo')).spec, { ...spec, routes: [{ ...route, deny }] })
  }
  await peer.services.remove('undo')
})

t.test('a client that polls an update sees its rollback before it sees the old tasks as up to date', async (t) => {
  const [trigger, policy] = [`${freshDir(t)}/fail`, { monitorMs: 1 }]
  await peer.services.create(
    { name: 'racy', task: { command: ['sleep', '600'] }, update: policy, rollback: policy },
    { wait: true },
  )
  const upToDate = () => tasksOf({ service: ['racy'], '_up-to-date': ['true'], 'desired-state': ['running'] })
  await update('racy', (spec) => {
    spec.UpdateConfig.Monitor = 600e9
    spec.TaskTemplate.ContainerSpec.Args = ['sh', '-c', 'until [ -e "$0" ]; do sleep 0.05; done; exit 1', trigger]
  })
  t.equal((await inspect('racy')).UpdateStatus.State, 'updating')
  writeFileSync(trigger, '')
  await eventually('the rollback has ended', async () => (await peer.services.get('racy')).update?.state === 'rollback_completed')
  t.strictSame(await upToDate(), [])
  t.equal((await inspect('racy')).UpdateStatus.State, 'rollback_completed')
  t.match(await upToDate(), { length: 1 })
})

t.test('the tasks of a job belong to its iteration, and a forced update runs the job again', async (t) => {
  await peer.services.create({ name: 'job', mode: { job: { completions: 2 } }, task: { command: ['true'] } })
  for (const Index of [0, 1]) {
    await eventually('the job has succeeded', async () => (await peer.services.get('job')).job?.state === 'succeeded')
    const [job] = (await api.request(`GET /services?status=1&${filtered({ mode: ['replicated-job'] })}`)).body
    t.hasStrict(job, { JobStatus: { JobIteration: { Index } }, ServiceStatus: { CompletedTasks: 2, DesiredTasks: 1 } })
    const done = { JobIteration: { Index }, Status: { State: 'complete' } }
    t.hasStrict(await tasksOf({ service: ['job'], '_up-to-date': ['true'] }), [done, { ...done, Slot: 1 }])
    await update('job', (spec) => spec.TaskTemplate.ForceUpdate++)
  }
})

t.test("a global job's progress shows no task until each has its node", async (t) => {
  const [mode, command] = [{ job: 'global' } as const, ['true']]
  await peer.services.create({ name: 'unplaced', mode, task: { command, resources: { reserve: { cpus: 1000 } } } })
  await eventually('its task waits', async () => (await tasksOf({ service: ['unplaced'] })).length === 1)
  t.same(await tasksOf({ service: ['unplaced'], '_up-to-date': ['true'] }), [])
  await peer.services.remove('unplaced')
  await peer.services.create({ name: 'placed', mode, task: { command } })
  await eventually('its task shows', async () => (await tasksOf({ service: ['placed'], '_up-to-date': ['true'] })).length === 1)
})

t.test('a task is starting until its version has accepted a connection', async (t) => {
  const labels = { 'skein.awaited-routes': '0' }
  // The task has a port but never listens on it.
  await peer.services.create({ name: 'deaf', labels, ports: [{}], task: { command: ['sleep', '600'] } })
  await eventually('it runs', async () => (await peer.services.get('deaf')).running === 1)
  t.match(await tasksOf({ service: ['deaf'] }), [{ Status: { State: 'starting' } }])
})
