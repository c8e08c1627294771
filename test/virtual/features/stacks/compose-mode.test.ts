/**
 * Tests Compose mode, in which a stack runs on one node and behaves as under `docker compose`, through the library API. The
 * Docker engines are fakes, and the peers run in virtual time, which `pass(ms)` advances.
 */
import { once } from 'node:events'
import t from 'tap'
import { loadStack } from '../../../../lib/features/stacks/compose/index.js'
import { inlineDriver, type RuntimeDriver } from '../../../../lib/index.js'
import { modeLabels, stackModes } from '../../../../lib/model/stacks/stack-mode.js'
import type { EngineStore, EngineStoreHost } from '../../../../lib/runtime/drivers/engine-store.js'
import { eventually, pass, startCluster, startPeer, type Teardown } from '../../support.js'

const image = `registry.test/app@sha256:${'0'.repeat(64)}`
const compose = { mode: 'compose' } as const
const filesOf = (services: object, more = {}) => ({ name: 'app', text: JSON.stringify({ services, ...more }) })

/** Only the engine of h2 has the network `proxy` and the volume `app_db`. */
async function setUp(t: Teardown) {
  const { client } = await startCluster(t, { managers: 1 })
  // `probeCode` is the exit code of every health check. `started` lists the service of each started task, and `stop` makes the
  // latest server exit with 0.
  const state = { probeCode: 0, started: [] as string[], stop: () => {} }
  for (const name of ['h1', 'h2']) {
    const inline = inlineDriver({
      functions: {
        serve: ({ signal }) =>
          new Promise<void>((resolve) => {
            state.stop = resolve
            signal.addEventListener('abort', () => resolve())
          }),
        seed: async () => {},
      },
    })
    const volume = { name: 'app_db', driver: 'local', mountpoint: '', labels: {}, isOnNodeDisk: true, isOurs: false }
    const calls: Partial<EngineStore['calls']> = {
      surveyHost: async () => ({ machines: [], networks: name === 'h2' ? ['proxy'] : [] }),
      listVolumes: async () => (name === 'h2' ? [volume] : []),
    }
    const driver: RuntimeDriver = {
      ...inline,
      name: 'docker',
      abilities: ['images', 'mounts', 'networks', 'exec'],
      store: { calls: calls as EngineStore['calls'], connect() {} },
      async prepare(task, signal) {
        state.started.push(task.serviceName ?? '')
        return Object.assign(await inline.prepare(task, signal), { exec: async () => state.probeCode })
      },
    }
    await startPeer(t, { name, join: await client.invite('worker'), drivers: [driver] })
  }
  await eventually('all are ready', async () => (await client.nodes.list()).items.every((node) => node.state === 'ready'))
  return { client, state }
}

t.test('a slow or unhealthy container is reported and never killed, and a completed one runs once', async (t) => {
  const { client, state } = await setUp(t)
  const healthcheck = { test: 'check', interval: '2s', retries: 1 }
  const db = { image, command: 'serve', healthcheck, deploy: { update_config: { 'x-skein-progress-deadline': '20s' } } }
  const seed = { image, command: 'seed', depends_on: { db: { condition: 'service_healthy' } } }
  state.probeCode = 1
  await t.rejects(client.stacks.deploy(filesOf({ db, seed }), compose), { message: /fails its health check/ })
  t.strictSame(state.started, ['app_db'])
  state.probeCode = 0
  await client.stacks.deploy(filesOf({ db, seed }))
  t.match(await client.stacks.get('app'), { running: 1, desired: 1, services: [{}, { completed: 1 }] })
  state.probeCode = 1
  await pass(10_000)
  const next = filesOf({ db: { ...db, environment: ['EDITION=2'] }, seed })
  await t.rejects(client.stacks.deploy(next), { code: 'ERR_SKEIN_UPDATE_PAUSED' })
  state.probeCode = 0
  t.match(await client.stacks.deploy(next), { converged: true })
  t.strictSame(state.started, ['app_db', 'app_seed', 'app_db'])
})

t.test('a deploy starts a server that has exited with 0', async (t) => {
  const { client, state } = await setUp(t)
  const files = filesOf({ db: { image, command: 'serve', healthcheck: { test: 'check' } } })
  await client.stacks.deploy(files, compose)
  state.stop()
  await eventually('it is complete', async () => (await client.services.get('app_db')).completed === 1)
  await client.stacks.deploy(files)
  t.match(await client.services.get('app_db'), { running: 1 })
  await client.stacks.deploy(files)
  t.strictSame(state.started, ['app_db', 'app_db'])
})

t.test("a plan follows the engines' volumes and networks, and a namespace needs its permissions", async (t) => {
  const { client } = await setUp(t)
  const stored = await client.stacks.plan(
    filesOf({ a: { image, volumes: ['db:/db'] }, b: { image, volumes: ['db:/db'] } }, { volumes: { db: {} } }),
  )
  t.strictSame(new Set(JSON.stringify(stored.services.map(({ steps }) => steps)).match(/"h\d"/g)), new Set(['"h2"']))
  // `differences` lists where the stack would behave differently than under Compose.
  t.strictSame(
    stored.differences.map(({ topic }) => topic),
    ['node', 'restart', 'names'],
  )

  const joining = filesOf({ web: { image, command: 'serve', networks: ['proxy'] } }, { networks: { proxy: { external: true } } })
  await client.stacks.deploy(joining, compose)
  t.match(await client.networks.get('proxy'), { engine: { existing: 'proxy' } })
  t.match((await client.tasks.list({})).items, [{ nodeName: 'h2' }])
  await client.stacks.deploy(joining, { mode: 'swarm' })
  await client.stacks.rollback('app')
  t.match(await client.stacks.plan(joining), { mode: 'compose', hasChanges: false })

  await client.namespaces.create({ name: 'team' })
  const { stacks } = client.namespace('team')
  await t.rejects(stacks.plan(joining), { message: /foreign-networks/ })
  await t.rejects(stacks.plan(filesOf({ web: { image, ports: ['80'] } }), compose), { message: /host-ports/ })
  const { text } = filesOf({ web: { image, volumes: ['/srv/data:/data'] } })
  const loaded = await loadStack('/srv/app/compose.yaml', {
    read: async (path) => Buffer.from(path.endsWith('.yaml') ? text : ''),
  })
  await t.rejects(stacks.plan({ loaded }, compose), { message: /host-paths/ })
})

for (const mode of stackModes)
  t.test(`a vanished read-only folder is recreated only outside Compose mode: ${mode}`, async (t) => {
    const { client } = await startCluster(t, { managers: 1 })
    const crashes = new EventTarget()
    const inline = inlineDriver({ functions: { serve: async ({ signal }) => void (await once(crashes, 'crash', { signal })) } })
    const folder = { exists: false, rejections: 0 }
    let leader: EngineStoreHost
    const driver: RuntimeDriver = {
      ...inline,
      name: 'docker',
      abilities: ['images', 'mounts'],
      store: {
        calls: {} as EngineStore['calls'],
        connect(host) {
          leader = host
        },
      },
      async prepare(task, signal) {
        // As the real driver does, ask the leader before mounting. `existing` lists the paths that have had data, and must not be
        // created again.
        const admission = await leader.admit(task.id, [], signal)
        folder.exists ||= admission.type === 'go' && !admission.existing.includes('/srv/media')
        if (folder.exists) return await inline.prepare(task, signal)
        folder.rejections++
        throw new Error('bind source path does not exist')
      },
    }
    await startPeer(t, { join: await client.invite('worker'), drivers: [driver] })
    await client.services.create({
      name: 'web',
      labels: { [modeLabels.mode]: mode },
      task: {
        image,
        command: ['serve'],
        mounts: [{ type: 'bind', source: '/srv/media', target: '/media', readOnly: true, createSource: true }],
      },
    })
    await eventually('it runs', async () => (await client.services.get('web')).running === 1)
    folder.exists = false
    crashes.dispatchEvent(new Event('crash'))
    // More attempts than the task history holds.
    for (let round = 0; round < 10; round++) {
      await pass(500)
      await client.services.scale('web', 1)
    }
    t.strictSame([folder.exists, folder.rejections > 7], [mode === 'swarm', mode === 'compose'])
  })
