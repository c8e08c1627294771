/**
 * With `live-restore`, a container can outlast an outage of its engine that was too long for its task. Tests that the replacement
 * waits for that container's port. It has no restart policy, so a rejection would end the service for good.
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

/** The server ignores the stop signal, so it has its port until the grace period ends. */
function specOf(name: string, port: number, more: Partial<ServiceSpec['task']> = {}): ServiceSpec {
  const command = ['httpd', '-f', '-p', String(port)]
  const ports = [{ mode: 'host', published: port, target: port }] as const
  const task = { image: 'busybox', command, stopGraceMs: 5_000, ...more }
  return { name, task, ports, restart: { when: 'none' }, update: { monitorMs: 0 } }
}

const statesOf = async (service: string) => (await peer.tasks.list({ service })).items.map(({ observed }) => observed)

t.test('a replacement waits for the port of a container that has outlasted its task', { timeout: 280_000 }, async (t) => {
  const specs = [specOf('bridged', 8081), specOf('on-host', 8082, { container: { networkMode: 'host' } })]
  for (const spec of specs) await peer.services.create(spec, { wait: true })
  // The peer does not expect `live-restore`, so it gives the tasks up after seconds instead of minutes.
  await engine.kill()
  for (const { name } of specs) await eventually('the task is given up', async () => (await statesOf(name)).includes('failed'))
  await engine.start('--live-restore')

  for (const { name } of specs) {
    const outcome = async () => (await statesOf(name)).find((state) => state === 'running' || state === 'rejected')
    t.equal(await eventually('the replacement is decided', outcome, 120_000), 'running', name)
  }
  await eventually('the old containers are removed', async () => (await engine.docker.listContainers({ all: true })).length === 2)
})

t.test("another program's port still rejects the task, and no other task is stopped", { timeout: 280_000 }, async (t) => {
  await peer.services.create(specOf('bystander', 8083), { wait: true })
  await using other = createServer()
  await once(other.listen(8084), 'listening')
  await t.rejects(peer.services.create(specOf('late', 8084), { wait: true }), /port 8084\/tcp .* in use by another process/)
  t.strictSame(await statesOf('bystander'), ['running'])
})
