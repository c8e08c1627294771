/**
 * Tests how skein's Docker Engine API presents tasks as containers: `docker ps` and its filters, events, logs and exec. Expected
 * containers are written `SERVICE.SLOT.GENERATION`, where the generation counts the tasks that a replica has had.
 */
import t from 'tap'
import {
  containerFilterTerms,
  filterContainers,
  resolveContainerRef,
} from '../../../../lib/frontends/docker-api/containers/choose.js'
import { actionsOf, healthChangeOf } from '../../../../lib/frontends/docker-api/containers/events.js'
import { ExecRegistry } from '../../../../lib/frontends/docker-api/containers/exec-registry.js'
import { type ApiContainer, containerOf } from '../../../../lib/frontends/docker-api/containers/identity.js'
import { lineBytes, logQueryOf } from '../../../../lib/frontends/docker-api/containers/log-format.js'
import { isAbout } from '../../../../lib/frontends/docker-api/containers/logs.js'
import { detailsOf, durationText, summaryOf } from '../../../../lib/frontends/docker-api/containers/present.js'
import { DockerFilters } from '../../../../lib/frontends/docker-api/filters.js'
import { QueryParams } from '../../../../lib/frontends/docker-api/query.js'
import type { TranslatedService } from '../../../../lib/frontends/docker-api/services/present-service.js'
import type { ServiceSpec, Task } from '../../../../lib/index.js'
import { needsDefinition, schemaViolations } from './schema.js'

const digest = `sha256:${'ab'.repeat(32)}`
const web: ServiceSpec = {
  name: 'web',
  labels: { 'com.docker.stack.namespace': 'shop' },
  task: {
    image: `nginx:latest@${digest}`,
    command: ['-c', 'sleep 1'],
    container: { entrypoint: ['sh'], labels: { tier: 'front' } },
    networks: ['front'],
    health: { command: ['true'] },
    mounts: [{ type: 'volume', source: 'data', target: '/data' }],
  },
}
const ports = [{ target: 80, published: 8080, protocol: 'tcp', mode: 'host' }]
const cron: ServiceSpec = { name: 'cron', task: { command: ['sleep', '1'] } }

function makeContainer(
  spec: ServiceSpec,
  slot: number,
  generation: number,
  atMs: number,
  more: Partial<Task> = {},
): ApiContainer | undefined {
  const service = spec.name.padEnd(12, '0')
  const names = { id: `${service}.${slot}.${generation}`, name: `${spec.name}.${slot}`, service, serviceName: spec.name }
  const times = { createdAt: new Date(atMs), updatedAt: new Date(atMs) }
  const task = { ...names, ...times, slot, generation, node: 'n1', observed: 'running', why: '', current: true, ...more }
  return containerOf(task as Task, { service: { spec, ports: spec === web ? ports : [] } } as unknown as TranslatedService)
}

/** `observed` is a task's actual state. `away` means that its node is down, which is shown as Docker's state `dead`. */
const all = [
  makeContainer(web, 1, 1, 1_000, { observed: 'failed', exitCode: 3 }),
  makeContainer(web, 1, 2, 2_000),
  makeContainer(web, 2, 1, 3_000, { observed: 'starting' }),
  makeContainer(cron, 1, 1, 4_000),
  makeContainer(cron, 2, 1, 5_000, { away: true }),
] as readonly ApiContainer[]
const short = ({ task }: ApiContainer): string => `${task.name}.${task.generation}`
const networks = new Map([['front', 'f00000000000']])
const list = (filters: object, more = {}) =>
  filterContainers(all, {
    filters: new DockerFilters(JSON.stringify(filters), containerFilterTerms),
    all: false,
    limit: 0,
    networks,
    ...more,
  })
    .map(short)
    .join(' ')

t.test('a task that never had a container is not listed', async (t) => {
  const states = [
    { observed: 'pending' },
    { observed: 'rejected' },
    { observed: 'shutdown', why: 'stopped before it started' },
  ] as const
  for (const state of states) t.equal(makeContainer(web, 1, 1, 0, state), undefined)
})

t.test('the filters of docker ps', async (t) => {
  // Columns: the filters, the expected containers (newest first), and further list options.
  const cases: readonly (readonly [object, string, object?])[] = [
    [{}, 'cron.1.1 web.2.1 web.1.2'],
    [{}, 'cron.2.1 cron.1.1 web.2.1 web.1.2 web.1.1', { all: true }],
    [{}, 'cron.2.1 cron.1.1', { limit: 2 }],
    [{ status: ['exited', 'dead'] }, 'cron.2.1 web.1.1'],
    [{ exited: ['3'] }, 'web.1.1', { all: true }],
    [{ name: ['^/web\\.1'] }, 'web.1.2'],
    [{ id: [all[3]?.id.slice(0, 5)] }, 'cron.1.1'],
    [{ label: ['com.docker.swarm.service.name=web', 'tier', 'com.docker.stack.namespace=shop'] }, 'web.2.1 web.1.2'],
    [{ health: ['starting', 'none'] }, 'cron.1.1 web.2.1'],
    [{ ancestor: ['nginx'] }, 'web.2.1 web.1.2'],
    [{ ancestor: ['nginx:1'] }, ''],
    [{ ancestor: [`nginx@${digest}`] }, 'web.2.1 web.1.2'],
    [{ network: ['default'] }, 'cron.1.1'],
    [{ network: ['f00000'], volume: ['data'], publish: ['8000-8080'], expose: ['80/tcp'] }, 'web.2.1 web.1.2'],
    [{ publish: ['8080/udp'] }, ''],
    [{ before: ['cron.1'], since: ['web.1'] }, 'web.2.1'],
    [{ 'is-task': ['false'] }, ''],
  ]
  for (const [filters, expected, more] of cases) t.equal(list(filters, more), expected, JSON.stringify([filters, more]))
  for (const term of ['status', 'health', 'exited', 'publish', 'is-task'])
    t.throws(() => list({ [term]: ['x'] }), { name: 'DockerError', status: 400 })
})

t.test('a container is found by its id, its name, its task and its slot', async (t) => {
  const { id, name, task } = all[1] as ApiContainer
  for (const ref of [id, id.slice(0, 12), name, `/${name}`, task.id, 'web.1'])
    t.equal(short(resolveContainerRef(all, ref)), 'web.1.2', ref)
  t.throws(() => resolveContainerRef(all, 'web'), { status: 404, message: 'No such container: web' })
  t.throws(() => resolveContainerRef([...all, ...all], id.slice(0, 8)), { name: 'DockerError', status: 400 })
})

t.test('a row of docker ps', async (t) => {
  const rows = all.map((each) => summaryOf(each, { address: '240.1.0.9', networks }, 65_000))
  t.same(
    rows.map(({ Status }) => Status),
    [
      'Exited (3) About a minute ago',
      'Up About a minute (healthy)',
      'Up About a minute (health: starting)',
      'Up About a minute',
      'Dead',
    ],
  )
  t.match(rows[1], {
    Command: "sh -c 'sleep 1'",
    ImageID: digest,
    NetworkSettings: { Networks: { front: { IPAddress: '240.1.0.9' } } },
  })
  t.equal(rows[3]?.Image, '(process)')
  t.same(
    [-5, 1_000, 59_999, 120_000, 3_600_000, 47 * 3_600_000, 48 * 3_600_000, 15 * 86_400_000, 800 * 86_400_000].map(durationText),
    ['Less than a second', '1 second', '59 seconds', '2 minutes', 'About an hour', '47 hours', '2 days', '2 weeks', '2 years'],
  )
})

t.test('a container shows a digest only if the spec that Docker sees has one', async (t) => {
  const task = { ...all[1]?.task, image: web.task.image } as Task
  const presentWith = (Image: string) => {
    const translated = {
      service: { spec: web },
      spec: { TaskTemplate: { ContainerSpec: { Image } } },
    } as unknown as TranslatedService
    return summaryOf(containerOf(task, translated) as ApiContainer, { address: undefined, networks }, 0)
  }
  t.match(presentWith('nginx:latest'), { Image: /^nginx:latest$/, ImageID: digest })
  t.equal(presentWith(`nginx:latest@${digest}`).Image, `nginx:latest@${digest}`)
})

t.test('the events between two states of a task', async (t) => {
  const task = (observed: string, desired = 'running', away = false) => ({ observed, desired, away, why: '' }) as Task
  // Columns: the task before and after a change (undefined if it does not exist), and the expected Docker events.
  const cases = [
    [undefined, task('pending'), ''],
    [task('preparing'), task('failed'), 'create start die'],
    [task('running'), task('running', 'shutdown'), 'kill'],
    [task('running'), task('running', 'remove'), 'kill'],
    [task('running', 'shutdown'), task('running', 'remove'), ''],
    [task('running'), task('running', 'shutdown', true), ''],
    [task('running'), task('failed', 'shutdown'), 'die'],
    [task('ready'), task('ready', 'shutdown'), ''],
    [task('running', 'remove'), undefined, 'die destroy'],
    [task('rejected'), undefined, ''],
  ] as const
  for (const [was, now, actions] of cases) t.equal(actionsOf(was, now).join(' '), actions, JSON.stringify([was, now]))
})

t.test('containers conform to Docker’s OpenAPI definition', needsDefinition, async (t) => {
  const [info, sent] = [{ address: undefined, networks }, (value: unknown) => JSON.parse(JSON.stringify(value))]
  const found = all.flatMap((each) => [
    ...schemaViolations('ContainerSummary', sent(summaryOf(each, info, 0))),
    ...schemaViolations('ContainerInspectResponse', sent(detailsOf(each, info))),
  ])
  t.same(found, [])
})

t.test('a line of a log has its time, its details and its own bytes in one frame', async (t) => {
  const line = { task: '', node: '', stream: 'stderr', at: new Date(1_500), text: 'é' } as const
  const bytes = (query: string, more: object, isRaw = false) =>
    Buffer.from(lineBytes({ ...line, ...more }, logQueryOf(new QueryParams(`stderr=1&${query}`)), 'a=b', isRaw)).toString(
      'latin1',
    )
  t.equal(bytes('', {}), '\x02\0\0\0\0\0\0\x03\xc3\xa9\n')
  t.equal(bytes('timestamps=1&details=1', { text: 'x' }, true), '1970-01-01T00:00:01.500000000Z a=b x\n')
  t.equal(bytes('', { bytes: Uint8Array.of(255), continues: true }, true), '\xff')
  t.same(
    ['5', '0', 'all', '-1', ''].map((tail) => logQueryOf(new QueryParams(`stdout=1&tail=${tail}`)).options.tail),
    [5, 0, undefined, undefined, undefined],
  )
  t.throws(() => logQueryOf(new QueryParams('follow=1')), { name: 'DockerError', status: 400 })
})

t.test('a full exec registry evicts the oldest commands that are not running', async (t) => {
  const registry = new ExecRegistry()
  const attached = { stdin: false, stdout: true, stderr: true }
  const add = (word: string) =>
    registry.add(
      { container: 'c', task: 't', command: [word], settings: {}, attached, hasTerminal: false },
      { columns: 1, rows: 1 },
    )
  const [running, created] = [add('a'), add('b')]
  running.state = 'running'
  for (let count = 0; count < 4_095; count++) add('c')
  t.equal(registry.get(running.id), running)
  t.throws(() => registry.get(created.id), { name: 'DockerError', status: 404 })
  t.throws(() => add('x'.repeat(300_000)), { name: 'DockerError', status: 400 })
})

t.test('the log of a task has no notice about another node', async (t) => {
  // A log stream has notices about missing output, such as that of a node that did not respond. This task runs on h3.
  const isVisible = (notice: 'unanswered' | 'cut', node: string) => isAbout({ nodeName: 'h3' }, { notice, node })
  t.same([isVisible('unanswered', 'h1'), isVisible('unanswered', 'h3'), isVisible('cut', '')], [false, true, true])
})

t.test('each change of health is one event', async (t) => {
  // The health events for a task that goes through these steps, each written `STATE|STATUS MESSAGE`. Without `isChecked`, only
  // the status message can reveal that the task has a health check.
  const eventsOf = (isChecked: boolean, ...steps: string[]) =>
    steps
      .map((step) => ({ observed: step.split('|')[0], why: step.split('|')[1] ?? '', desired: 'running' }) as Task)
      .flatMap((task, at, tasks) => healthChangeOf(tasks[at - 1], task, { isChecked }) ?? [])
      .join()
  const [failing, failed] = ['running|fails its health check: no', 'failed|unhealthy after 3 failed probes: no']
  t.equal(
    eventsOf(true, 'starting', 'running', failing, failing, 'running', failing, failed),
    'healthy,unhealthy,healthy,unhealthy',
  )
  t.equal(eventsOf(false, 'starting|starting; its health check allows 9 s', 'running', failed), 'healthy,unhealthy')
  t.equal(eventsOf(false, 'starting', 'running', 'running|fails its health check: its program has exited', 'failed'), '')
})

t.test("Go's zero time asks for all lines", async (t) => {
  t.strictSame(logQueryOf(new QueryParams('stdout=1&since=-62135596800.000000000')), logQueryOf(new QueryParams('stdout=1')))
})
