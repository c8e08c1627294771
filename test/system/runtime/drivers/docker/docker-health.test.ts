/**
 * Tests container health checks and one-off jobs on a real Docker engine, in a sandbox (the lab). The image's own check passes
 * only once, because its `mkdir` then fails.
 */
import t from 'tap'
import { dockerDriver } from '../../../../../lib/index.js'
import { oneOffSpec } from '../../../../../lib/model/spec/one-off.js'
import { Engine } from '../../../../../lib/runtime/drivers/docker/engine.js'
import { startPeer } from '../../../../support/cluster.js'
import { enterLab, eventually } from '../../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(300_000)
const engine = await lab.sharedEngine()
const image = 'checked:latest'
await engine.importBusybox(image, { changes: ['HEALTHCHECK --interval=100ms --retries=2 CMD mkdir /passed-once'] })
const peer = await startPeer(t, { dir: lab.dir(), drivers: [dockerDriver({ socket: engine.socket })] })
const taskOf = (service: string, state: string) =>
  eventually(`${service} is ${state}`, async () =>
    (await peer.tasks.list({ service })).items.find(({ observed }) => observed === state),
  )
const specOf = (name: string, script: string, more = {}) =>
  ({ name, restart: { when: 'none' }, task: { image, command: ['sh', '-c', script], stopGraceMs: 0, ...more } }) as const

await t.test("the image's own check runs inside the container", async (t) => {
  await peer.services.create(specOf('own', 'sleep 1000'))
  t.match((await taskOf('own', 'failed')).why, /^unhealthy after 2 failed probes: .*File exists/)
})

await t.test("the spec's check replaces the image's, and reaches the container's address", async (t) => {
  const health = { http: { path: '/hostname', port: 80 } }
  await peer.services.create(specOf('web', 'httpd -f -h /etc', { health }))
  await peer.services.create(specOf('early', 'exit 3', { health }))
  await taskOf('web', 'running')
  t.match((await taskOf('early', 'failed')).why, /code 3.* before it was healthy/)
})

await t.test("a one-off job runs in the service's image", async (t) => {
  const events = []
  const service = await peer.services.get('web')
  for await (const event of peer.jobs.run(oneOffSpec(service, ['sh', '-c', 'echo $SKEIN_PAYLOAD; exit 5']), { payload: 'in' }))
    events.push(event)
  t.has(events, [{ text: 'in' }, { exitCode: 5 }])
})

await t.test('an image that the engine does not describe', async (t) => {
  if (!(await engine.hasContainerdStore())) return void t.pass('the classic store describes every image')
  // The engine is real, but replies as it does for an image without some layers. `fault` can fail a request.
  let fault = (_method: string, _path: string, _query: object): number | undefined => undefined
  const { call } = Engine.prototype
  t.teardown(() => Object.assign(Engine.prototype, { call }))
  Engine.prototype.call = async function <T>(this: Engine, ...[method, path, request]: Parameters<Engine['call']>): Promise<T> {
    const statusCode = fault(method, path, request?.query ?? {})
    if (statusCode !== undefined) throw Object.assign(new Error('a fault of the engine'), { statusCode })
    const response = await call.call(this, method, path, request)
    const isImage = /^\/images\/.+\/json$/.test(path)
    return (isImage ? { ...(response as object), Config: {}, Os: '', Architecture: '' } : response) as T
  }
  const dir = lab.dir()
  const start = () => startPeer(t, { dir, drivers: [dockerDriver({ socket: engine.socket })] })
  let own = await start()
  const containerOf = async (name: string) =>
    (await engine.docker.listContainers()).find(({ Names }) => Names[0]?.startsWith(`/${name}`))
  const volumeOf = async (name: string, platform = '') => {
    await engine.importBusybox(`${name}:1`, { changes: ['VOLUME /data'], platform })
    await own.services.create({ name, task: { image: `${name}:1`, command: ['sleep', '1000'], stopGraceMs: 0 } })
    return (await eventually(`${name} runs`, () => containerOf(name))).Mounts.find(({ Destination }) => Destination === '/data')
      ?.Name
  }
  t.match(await volumeOf('narrow', 'linux/386'), /^skein-/, 'a 32-bit image gets a named volume')

  // The disk is full until a task has failed. Only the task's container has a name.
  fault = (_method, path, query) => (path === '/containers/create' && !('name' in query) ? 500 : undefined)
  const filled = volumeOf('filled')
  await eventually('a task has tried to start', async () => {
    const { items } = await own.tasks.list({})
    return items.some(({ why }) => why?.includes('a fault of the engine')) || (await containerOf('filled'))
  })
  fault = () => undefined
  t.match(await filled, /^skein-/, 'no container starts until the VOLUME is known')

  for (const name of ['narrow', 'filled']) await own.services.wait(name)
  const before = await containerOf('narrow')
  await own.stop({ tasks: 'keep' })
  // A prune is removing the container that shows the image's settings.
  fault = (method, path) => (method === 'DELETE' && path.startsWith('/containers/') ? 409 : undefined)
  own = await start()
  fault = () => undefined
  await own.services.wait('narrow')
  t.equal((await containerOf('narrow'))?.Id, before?.Id, 'a restarted peer keeps the container')
  t.notOk((await own.tasks.list({ service: 'narrow' })).items.some(({ observed }) => observed === 'failed'))
})
