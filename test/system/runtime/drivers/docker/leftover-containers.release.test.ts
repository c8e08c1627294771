/**
 * With `live-restore`, a container can outlast an outage of its engine that was too long for its task. Tests that the replacement
 * waits for that container if they would collide, and for no other. Without a restart policy, its failure would be final.
 */
import { once } from 'node:events'
import { createServer } from 'node:net'
import t from 'tap'
import { dockerDriver, type ServiceSpec } from '../../../../../lib/index.js'
import { startPeer } from '../../../../support/cluster.js'
import { enterLab, eventually } from '../../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(600_000)
const engine = await lab.startEngine()
await engine.importBusybox()
const peer = await startPeer(t, { dir: lab.dir(), drivers: [dockerDriver({ socket: engine.socket })] })

/** The server ignores the stop signal, so it runs until the grace period ends. */
function specOf(name: string, port: number, more: Partial<ServiceSpec['task']> = {}): ServiceSpec {
  const task = { image: 'busybox', command: ['httpd', '-f', '-p', String(port)], stopGraceMs: 5_000, ...more }
  return { name, task, restart: { when: 'none' }, update: { monitorMs: 0 } }
}

function publishing(name: string, port: number, more: Partial<ServiceSpec['task']> = {}): ServiceSpec {
  return { ...specOf(name, port, more), ports: [{ mode: 'host', published: port, target: port }] }
}

const statesOf = async (service: string) => (await peer.tasks.list({ service })).items.map(({ observed }) => observed)
const containersOf = (service: string) => engine.docker.listContainers({ filters: { label: [`skein.service.name=${service}`] } })

t.test('a replacement waits for a container that has outlasted its task, if they collide', { timeout: 400_000 }, async (t) => {
  const onHost = { container: { networkMode: 'host' } } as const
  const colliding = [
    publishing('bridged', 8081),
    publishing('on-host', 8082, onHost),
    specOf('undeclared', 8083, onHost),
    specOf('writer', 80, { mounts: [{ type: 'bind', source: lab.dir(), target: '/data' }] }),
  ]
  const device = { type: 'bind', source: '/dev/null', target: '/sink' } as const
  const specs = [...colliding, specOf('stateless', 80, { stopGraceMs: 600_000, mounts: [device] })]
  for (const spec of specs) await peer.services.create(spec, { wait: true })
  const old = await engine.docker.listContainers()
  // The peer does not expect `live-restore`, so it gives the tasks up after seconds instead of minutes.
  await engine.kill()
  for (const { name } of specs) await eventually('the task is given up', async () => (await statesOf(name)).includes('failed'))
  await engine.start('--live-restore')

  const judge = async ({ name }: ServiceSpec): Promise<void> => {
    const outcome = async () => (await statesOf(name)).find((state) => state === 'running' || state === 'rejected')
    t.equal(await eventually(`${name} is replaced`, outcome, 120_000), 'running', name)
    const leftovers = (await containersOf(name)).filter(({ Id }) => old.some((each) => each.Id === Id))
    t.equal(leftovers.length, name === 'stateless' ? 1 : 0, `${name}: the old containers that run beside it`)
  }
  await Promise.all(specs.map(judge))
  for (const { Id } of await containersOf('stateless')) await engine.docker.getContainer(Id).kill()
})

t.test("another program's port still rejects the task", { timeout: 180_000 }, async (t) => {
  await using other = createServer()
  await once(other.listen(8084), 'listening')
  await t.rejects(peer.services.create(publishing('late', 8084), { wait: true }), /port 8084\/tcp .* in use by another process/)
})
