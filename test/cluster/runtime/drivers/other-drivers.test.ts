// Tests third-party runtime drivers, the plugins that run a node's tasks. A driver declares its abilities, such as `images` or
// `mounts`, and receives only the tasks that it can run. A driver without a declaration receives its tasks as they were
// specified. A remote driver runs tasks elsewhere, such as in Kubernetes.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { type Assigned, type DriverAbility, inlineDriver, type Peer, type RuntimeDriver } from '../../../../lib/index.js'
import { kubernetesAbilities } from '../../../../lib/model/nodes/driver-abilities.js'
import { eventually, startPeer } from '../../../support/cluster.js'

t.setTimeout(240_000)
const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }] as const
const digest = `sha256:${'a'.repeat(64)}`

/** A driver whose tasks idle until they are stopped. `prepared` records the tasks that it received. */
function idleDriver(name: string, abilities?: readonly DriverAbility[]): RuntimeDriver & { readonly prepared: Assigned[] } {
  const inline = inlineDriver({ functions: { wait: async ({ signal }) => void (await once(signal, 'abort')) } })
  const prepared: Assigned[] = []
  const prepare: RuntimeDriver['prepare'] = (task, signal) => {
    prepared.push(task)
    return inline.prepare({ ...task, spec: { ...task.spec, command: ['wait'] } }, signal)
  }
  return { name, ...(abilities && { abilities }), describe: () => inline.describe(), prepare, prepared }
}

/** Resolves when the first task of the service has an explanation that matches. */
function explained(peer: Peer, service: string, pattern: RegExp): Promise<boolean> {
  return eventually(`${service}: ${pattern}`, async () => pattern.test(JSON.stringify(await peer.tasks.why(`${service}.1`))))
}

t.test('declared abilities decide where a task runs, and whether its image tag is pinned', async (t) => {
  const registry = createServer((_, response) => response.writeHead(200, { 'docker-content-digest': digest }).end())
  await once(registry.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void registry.close())
  const image = `127.0.0.1:${(registry.address() as AddressInfo).port}/web:1`
  const [poor, rich, undeclared] = [
    idleDriver('pods', ['images']),
    idleDriver('pods', ['images', 'mounts']),
    idleDriver('silent'),
  ]
  const listen = '127.0.0.1:0'
  const manager = await startPeer(t, { name: 'poor', listen, drivers: [poor, undeclared, idleDriver('plain', [])] })
  await eventually(
    'the node reports its driver abilities',
    async () => (await manager.nodes.get('poor')).description?.driverAbilities,
  )
  const wait = { wait: true, deadlineMs: 60_000 }
  const update = { monitorMs: 1 }

  await manager.services.create({ name: 'web', task: { driver: 'pods', image }, update }, wait)
  t.equal(poor.prepared[0]?.spec.image, `${image}@${digest}`)
  await manager.services.create({ name: 'old', task: { driver: 'silent', image }, update }, wait)
  t.equal(undeclared.prepared[0]?.spec.image, image, 'a driver that declares nothing gets the image as it was given')

  const text = `services: {app: {image: '${image}', x-skein-driver: pods, deploy: {update_config: {monitor: 1ms}}}}`
  await manager.stacks.deploy({ name: 'shop', text })
  t.match(poor.prepared.at(-1), { serviceName: 'shop_app', spec: { image: `${image}@${digest}` } }, 'also from a stack file')

  await manager.services.create({ name: 'none', task: { driver: 'plain', image } })
  await explained(manager, 'none', /on 1 node \(poor\) the plain driver runs no image/)
  await manager.services.create({ name: 'db', task: { driver: 'pods', mounts }, update })
  await explained(manager, 'db', /the pods driver mounts no volume or directory/)

  await startPeer(t, { name: 'rich', listen, join: await manager.invite('worker'), drivers: [rich] })
  await eventually('db runs', async () => (await manager.services.get('db')).running === 1)
  t.match(rich.prepared[0]?.spec.mounts, [{ source: 'data-1' }])
  t.match(
    (await manager.volumes.list()).items,
    [{ name: 'data-1', nodeName: 'rich' }],
    'the volume is recorded on the node of its task',
  )
  await t.rejects(manager.volumes.remove('data-1', { force: true }), /is used by db/)
  await manager.services.remove('db')
  await eventually('db has stopped', async () => (await manager.volumes.get('data-1')).services.length === 0)
  await t.rejects(manager.volumes.remove('data-1'), /no driver can delete it/)
  await manager.volumes.remove('data-1', { force: true })
})

t.test('a remote driver states the size of its node, explains a delay, and gets only what it can run', async (t) => {
  const plain = idleDriver('kubernetes', kubernetesAbilities)
  const [delayed, mayStart] = [Promise.withResolvers<(reason: string) => void>(), Promise.withResolvers<void>()]
  const remote: RuntimeDriver = {
    ...plain,
    describe: async () => ({ cpus: 640, memoryBytes: 2 ** 42 }),
    async prepare(task, signal) {
      const unit = await plain.prepare(task, signal)
      return {
        wait: () => unit.wait(),
        stop: (graceMs) => unit.stop(graceMs),
        remove: () => unit.remove(),
        logs: (options) => unit.logs(options),
        async start(signal, onDelay = () => {}) {
          delayed.resolve(onDelay)
          await mayStart.promise
          await unit.start(signal)
        },
      }
    },
  }
  const peer = await startPeer(t, { name: 'gate', drivers: [remote] })
  await eventually(
    'the node reports its driver abilities',
    async () => (await peer.nodes.get('gate')).description?.driverAbilities,
  )
  t.strictSame((await peer.nodes.get('gate')).description?.resources, { cpuNanos: 640e9, memoryBytes: 2 ** 42 })

  const task = { driver: 'kubernetes', image: `web@${digest}` }
  await peer.services.create({ name: 'web', task: { ...task, resources: { reserve: { cpus: 500 } } } })
  for (const reason of ['no room', 'no image']) {
    ;(await delayed.promise)(reason)
    await explained(peer, 'web', new RegExp(`web.1 is starting on gate: not started yet: ${reason}`))
  }
  mayStart.resolve()
  await explained(peer, 'web', /is running/)

  await t.rejects(peer.services.create({ name: 'db', task: { ...task, mounts } }), /mounts\[0\]: .*stack export --kubernetes/)
  await t.rejects(peer.services.create({ name: 'api', task: { ...task, env: { UP: 'http://web/' } } }), /service name web/)
  const text = `services:
    db: { image: 'db@${digest}' }
    app:
      x-skein-driver: kubernetes
      build: .
      environment: { DB_HOST: db }
      volumes: [/data]`
  await t.rejects(peer.stacks.deploy({ name: 'shop', text, files: { Dockerfile: 'FROM scratch' } }), {
    message: /3 problems.*:3 .*only skein has.*:6 .*DB_HOST: .*service name db.*:7 .*mounts no volume/s,
  })
  await peer.namespaces.create({ name: 'team', allow: ['drivers'] })
  await peer.namespaces.create({ name: 'closed' })
  for (const tenant of [peer.namespace('team'), peer.namespace('closed')]) {
    await t.rejects(tenant.services.create({ name: 'web', task }), /only tasks of the namespace default/)
    const text = 'services: { web: { image: web, x-skein-driver: kubernetes } }'
    await t.rejects(tenant.stacks.deploy({ name: 'shop', text }), /only tasks of the namespace default/)
  }
  t.equal((await peer.services.list()).items.length, 1)
})

t.test('a custom driver named kubernetes that declares no abilities is not treated as the built-in one', async (t) => {
  const own = idleDriver('kubernetes')
  const peer = await startPeer(t, { drivers: [own] })
  const task = { driver: 'kubernetes', image: 'web', mounts, env: { UP: 'http://shop_app/' } }
  const text =
    'services: {app: {image: web, command: serve, x-skein-driver: kubernetes, deploy: {update_config: {monitor: 1ms}}}}'
  await peer.stacks.deploy({ name: 'shop', text })
  t.strictSame([own.prepared[0]?.spec.image, own.prepared[0]?.spec.command], [undefined, ['serve']])
  await peer.services.create({ name: 'db', task, update: { monitorMs: 1 } }, { wait: true })
  t.match(own.prepared[1]?.spec, { image: 'web', mounts: [{ source: 'data-1' }] })
})

t.test('an unknown ability is refused with the known ones', async (t) => {
  await t.rejects(startPeer(t, { drivers: [idleDriver('typo', ['image' as DriverAbility])] }), /abilities: .*images, mounts/)
})
