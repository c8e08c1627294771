/**
 * Tests how plans, deploys and alerts ("problems") report the parts of a Docker Swarm stack file that behave differently on
 * skein. The Docker engine is a fake, and `pass(ms)` advances virtual time.
 */
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { loadStack, loadStackText } from '../../../../lib/features/stacks/compose/index.js'
import { configTextsOf } from '../../../../lib/features/stacks/swarm/config-texts.js'
import { swarmDifferencesOf } from '../../../../lib/features/stacks/swarm/differences.js'
import { inlineDriver, type RuntimeDriver } from '../../../../lib/index.js'
import type { EngineStore } from '../../../../lib/runtime/drivers/engine-store.js'
import { eventually, freshDir, pass, startPeer, type Teardown } from '../../support.js'

const app = { image: `registry.test/app@sha256:${'0'.repeat(64)}`, command: 'serve', deploy: {} }
const two = { deploy: { replicas: 2 } }
const top = {
  volumes: {
    data: {},
    uploads: {},
    slot: { name: 'slot-{{.Task.Slot}}' },
    nfs: { driver_opts: { type: 'nfs' } },
    zoned: { driver_opts: { type: 'nfs', device: ':/{{.Node.Zone}}' } },
  },
  networks: { open: { attachable: true } },
  configs: { rules: { content: 'container_label_com_docker_swarm_task_name' } },
}
const textOf = (services: object) => JSON.stringify({ services, ...top }, null, 1)
const files = { 'app.env': 'SAME=hush\nQUOTED="hush"\n' }

/** The reported differences, one on each line, for a stack whose services `a` and `b` have these extra keys. */
async function differences(a: object, b?: object): Promise<string> {
  const stack = await loadStackText(textOf({ a: { ...app, ...a }, b: { ...app, ...b } }), { stack: 'shop', files })
  return swarmDifferencesOf(stack, await configTextsOf(stack, stack.services), [])
    .map(({ text }) => text)
    .join('\n')
}

async function setUp(t: Teardown) {
  // The fake engine reports database files only in the volume shop_data.
  const calls = {
    listVolumes: async () => [],
    lookAtVolumes: async ({ names }: { names: readonly string[] }) =>
      names.map((name) => ({ name, state: 'data', ...(name === 'shop_data' && { database: '' }) })),
  }
  const driver: RuntimeDriver = {
    ...inlineDriver({ functions: { serve: async ({ signal }) => void (await once(signal, 'abort')) } }),
    name: 'docker',
    abilities: ['images', 'mounts', 'networks'],
    store: { calls: calls as unknown as EngineStore['calls'], connect() {} },
  }
  const peer = await startPeer(t, { drivers: [driver] })
  return { peer, deploy: (services: object) => peer.stacks.deploy({ name: 'shop', text: textOf(services) }, { prune: true }) }
}

t.test('each difference from Swarm is reported with a suggested fix', async (t) => {
  const cases = [
    [{ ...two, volumes: ['data:/data'] }, /name: "shop_data-\{\{.Task.Slot\}\}"` under volumes.data/],
    [{ volumes: ['/run/docker.sock:/s:ro'] }, /skein docker-socket/],
    [{ env_file: ['app.env'] }, /^(?!.*hush).* changes QUOTED; .*format: raw/],
    [{ depends_on: ['b'], privileged: true }, /`depends_on`.*\n.*`privileged`/],
    [{ deploy: { mode: 'global-job' } }, /max_attempts: 0.*\n.*skein service restart shop_a/],
    [{ hostname: '{{ .Task.ID }}' }, /hostname may not work.* a-\{\{.Task.Slot\}\}/],
    [{ networks: ['open'] }, /shop_open.*--dns.*routed.*skein service run/],
    [{ configs: ['rules'] }, /com_docker_swarm_task_name with skein_task_name$/],
    [
      { labels: ['traefik.http.routers.a.rule=Host(`a.test`)', 'traefik.http.services.a.loadbalancer.server.port=80'] },
      /routes: \[\]/,
    ],
  ] as const
  for (const [service, message] of cases) t.match(await differences(service), message)
  const on = (host: string) => ({ volumes: ['data:/data'], deploy: { placement: { constraints: [`node.hostname==${host}`] } } })
  t.match(await differences(on('h1'), on('h2')), /^a, b: .*Service.Name/)
  t.equal(await differences(on('h1'), on('h1')), '')
})

t.test('an unaffected file has no difference', async (t) => {
  const cases = [
    { volumes: ['data:/data'], restart: 'always', privileged: false, network_mode: 'bridge' },
    { ...two, volumes: ['slot:/a', 'nfs:/b', '/c'] },
    { volumes: ['data:/data'], deploy: { mode: 'global' } },
    { env_file: [{ path: 'app.env', format: 'raw' }] },
    { env_file: 'app.env', environment: { QUOTED: '{{.Task.Slot}}' } },
    { shm_size: '1g', depends_on: { b: { condition: 'service_completed_successfully' } } },
  ]
  for (const service of cases) t.equal(await differences(service), '')
})

t.test("Swarm's labels are found in a mounted directory", async (t) => {
  const cwd = freshDir(t)
  mkdirSync(`${cwd}/conf/rules`, { recursive: true })
  writeFileSync(`${cwd}/conf/rules/a.yml`, 'com.docker.swarm.node.id')
  writeFileSync(`${cwd}/compose.yaml`, textOf({ a: { ...app, volumes: ['./conf:/conf', './missing:/missing'] } }))
  const stack = await loadStack('compose.yaml', { stack: 'shop', cwd, env: {} })
  t.match(swarmDifferencesOf(stack, await configTextsOf(stack, stack.services), []), [{ text: /with skein.node.id$/ }])
  const input = await loadStackText(textOf({ a: { ...app, volumes: [`${cwd}/conf:/conf`] } }), { stack: 'shop' })
  t.same((await configTextsOf(input, input.services)).get('shop_a'), [], 'a stack given as text reads no file of this machine')
})

t.test('an unsupported template is refused with its line and an alternative', async (t) => {
  const { deploy } = await setUp(t)
  for (const service of [
    { hostname: '{{.Node.Colour}}' },
    { volumes: ['zoned:/a'] },
    { volumes: ['data:/{{.Task.Slot | print}}'] },
  ])
    await t.rejects(deploy({ a: { ...app, ...service } }), /\.ya?ml:\d+ .*a\.(?:hostname|volumes).*use one of .*entrypoint/)
})

t.test('a deployed service keeps its unsupported template, and its task', async (t) => {
  const { peer, deploy } = await setUp(t)
  const a = { ...app, hostname: '{{.Node.Colour}}' }
  await deploy({ a: app })
  const { spec } = await peer.services.get('shop_a')
  const task = { ...spec.task, container: { ...spec.task.container, hostname: a.hostname } }
  await peer.services.update('shop_a', () => ({ ...spec, task }), { wait: true })
  t.match(await deploy({ a }), { converged: true })
  t.match(await peer.services.get('shop_a'), { specVersion: 2 })
})

t.test('a deploy reports a difference only when it is new, and a plan always reports it', async (t) => {
  const { peer, deploy } = await setUp(t)
  const a = { ...app, volumes: ['data:/data'] }
  const isNamed = async (a: object) => (await deploy({ a })).warnings.some(({ why }) => why.includes('differs from Docker Swarm'))
  t.same([await isNamed(a), await isNamed({ ...a, ...two }), await isNamed({ ...a, ...two })], [false, true, false])
  t.match(await peer.stacks.plan({ name: 'shop', text: textOf({ a: { ...a, ...two } }) }), {
    hasChanges: false,
    differences: [{ from: 'swarm', topic: 'shared-volume', services: ['shop_a'] }],
  })
})

t.test('several writers of a database are a problem, until one is left', async (t) => {
  const { peer, deploy } = await setUp(t)
  const listed = async () => (await peer.problems()).items.filter(({ id }) => id.startsWith('writers/'))
  const mounting = (volume: string, more = {}) => ({ ...app, volumes: [volume], ...more })
  // These raise no alert. Storage counts as a database by its files, or by a well-known mount path such as /data/db.
  const sound = {
    web: mounting('uploads:/srv', two),
    own: mounting('slot:/var/lib/mysql', two),
    db: mounting('/srv/db:/data/db'),
  }
  await deploy({ ...sound, store: mounting('data:/srv', two), dump: mounting('/srv/db:/from') })
  await pass(30_000)
  t.same(
    (await listed()).map(({ detail }) => detail.match(/shop_\S+\d/g)?.join()).sort((a = '', b = '') => a.localeCompare(b)),
    ['shop_db.1,shop_dump.1', 'shop_store.1,shop_store.2'],
  )
  await deploy({ ...sound, store: mounting('data:/srv', { deploy: { replicas: 1 } }), dump: mounting('/srv/db:/from:ro') })
  await eventually('both have ended', async () => (await listed()).length === 0)
})
