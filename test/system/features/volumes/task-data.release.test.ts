/**
 * Tests what a stop, a move, an update or a removal does to each kind of container storage, on two real Docker engines. A file
 * named `token` is written to each mount, and looked for afterwards. `fateOf` reads skein's table of promised outcomes, in which
 * only `kept` and `moved` mean that the next task sees the file.
 *
 * skein lists the volume for an image's VOLUME as `/skein-image/PATH@REPLICA`. A retired volume is a replica's former anonymous
 * or image volume, which skein keeps for a while. A holder is a container that never starts, and protects a stopped service's
 * volume from `docker volume prune`.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { createPeer, type DataOperation, dockerDriver, type Mount, type ServiceSpec } from '../../../../lib/index.js'
import { fateOf } from '../../../../lib/model/data/fates.js'
import { storageLocationsOf } from '../../../../lib/model/data/storage-locations.js'
import { resolveServiceSpec } from '../../../../lib/model/spec/resolve-service.js'
import { modeLabels } from '../../../../lib/model/stacks/stack-mode.js'
import { enterLab, eventually, type TestEngine } from '../../../support/engine.js'
import { upInLab } from '../../../support/lab-peer.js'

const lab = await enterLab()
const [managerEngine, workerEngine] = await Promise.all([
  lab.startEngine(),
  lab.addMachine().startEngine({ diskBytes: 256 * 1024 ** 2 }),
])
const imageVolumePaths = ['/image', '/named/inner']
await managerEngine.importBusybox('store:1', { changes: imageVolumePaths.map((path) => `VOLUME ${path}`) })
for await (const _ of await workerEngine.docker.loadImage(await managerEngine.docker.getImage('store:1').get()));
const manager = await createPeer({
  name: 'm',
  dir: lab.dir(),
  listen: `${lab.here.address}:0`,
  drivers: [dockerDriver({ socket: managerEngine.socket })],
})
const worker = await upInLab(workerEngine, 'w', ['--join', await manager.invite('worker')])
t.teardown(async () => {
  await worker.end('SIGKILL')
  await manager.stop()
})
const { services, tasks, volumes, nodes } = manager
const wait = { wait: true }

const specOf = (name: string, mounts?: readonly Mount[]): ServiceSpec => ({
  name,
  task: { image: 'store:1', command: ['sh', '-c', 'trap "exit 0" TERM; sleep 1000 & wait'], ...(mounts && { mounts }) },
  update: { monitorMs: 0 },
})
const taskOf = (service: string, cluster: Pick<typeof manager, 'tasks'> = manager) =>
  eventually(`${service} runs`, async () =>
    (await cluster.tasks.list({ service })).items.find(
      ({ observed, desired }) => observed === 'running' && desired === 'running',
    ),
  )
/** Runs a script in the service's task, and returns its exit code. */
const sh = async (service: string, script: string) => tasks.exec((await taskOf(service)).id, ['sh', '-c', script])
const retired = async () => (await volumes.copies({ retired: true })).items
const tokensOn = (engine: TestEngine): string =>
  execFileSync('find', [`${engine.dir}/data/volumes`, '-name', 'token'], { encoding: 'utf8' })

async function createOn(node: 'm' | 'w', spec: ServiceSpec): Promise<void> {
  const other = node === 'm' ? 'w' : 'm'
  await nodes.pause(other)
  await services.create(spec, wait)
  await nodes.activate(other)
}

t.test('each operation keeps or loses each kind of storage as fateOf predicts', async (t) => {
  const mounts: Mount[] = [
    { type: 'volume', source: 'rows', target: '/named' },
    { type: 'volume', target: '/anonymous' },
    { type: 'tmpfs', target: '/scratch' },
  ]
  // In Compose mode, an anonymous volume survives a stop or a move, but not an update.
  const spec = { ...specOf('all', mounts), labels: { [modeLabels.mode]: 'compose' } }
  const locations = storageLocationsOf(resolveServiceSpec(spec).resolved, imageVolumePaths)
  await createOn('m', spec)
  const [container] = await managerEngine.docker.listContainers({ filters: { label: ['skein.service.name=all'] } })
  const mounted = container?.Mounts.map(({ Destination }) => Destination).filter((path) => !path.startsWith('/run/'))
  t.same(mounted?.sort(), locations.map(({ target }) => target).sort(), 'every mount of the engine appears once')
  const steps: Partial<Record<DataOperation, () => Promise<unknown>>> = {
    stop: () => services.scale('all', 0, wait).then(() => services.scale('all', 1, wait)),
    move: () => nodes.drain('m', { moveVolumes: true, wait: true }).then(() => nodes.activate('m')),
    update: () => services.update('all', (now) => ({ ...now, task: { ...now.task, env: { V: '2' } } }), wait),
  }
  for (const [operation, play] of Object.entries(steps)) {
    await sh('all', locations.map(({ target }) => `echo ${operation} > ${target}/token`).join(';'))
    await play()
    for (const location of locations) {
      const isSeen = (await sh('all', `grep -qx ${operation} ${location.target}/token`)) === 0
      t.equal(isSeen, ['kept', 'moved'].includes(fateOf(location, operation as DataOperation)), `${operation}: ${location.kind}`)
    }
  }
  await services.remove('all')
  // They are the anonymous volume and the image's two VOLUMEs.
  const gone = await eventually('three volumes are retired and measured', async () => {
    const all = (await retired()).filter(({ nodeName, sizeBytes }) => nodeName === 'w' && sizeBytes > 0)
    return all.length === 3 && all
  })
  for (const {
    id,
    volumes: [name = ''],
  } of gone)
    t.match(String(await buffer(volumes.export(name, { copy: id }))), /token.*update/s, name)
  const { id = '' } = gone.find(({ volumes: [name] }) => name === '/skein-image/image@all.1') ?? {}
  await volumes.restore('/skein-image/image@all.1', { copy: id, wait: true })
  await services.create(spec, wait)
  t.equal(await sh('all', 'grep -qx update /image/token'), 0, 'a new service gets what was restored')
  await services.remove('all')
  for (const each of await retired()) await volumes.discard(each.id)
  await t.rejects(volumes.restore('rows', { copy: id, force: true }), /has expired.*nothing was changed/)
})

t.test('a database waits for its node, and is not hidden under an empty volume', async (t) => {
  await createOn('m', specOf('db'))
  // skein recognises a database by files such as PG_VERSION, and then keeps the replica on the node that has them.
  await sh('db', 'mkdir -p /image/18/docker; touch /image/18/docker/PG_VERSION')
  await nodes.drain('m', { force: true })
  await eventually('it waits', async () => /skein-image\/image@db.1, which is on m/.test((await tasks.why('db.1')).text))
  t.match((await tasks.why('db.1')).text, 'skein volume move /skein-image/image@db.1')
  await nodes.activate('m')
  const named = specOf('db', [{ type: 'volume', source: 'pgdata', target: '/image' }])
  const copy = /skein volume export \/skein-image\/image@db.1 \| skein volume import pgdata/
  await t.rejects(
    services.update('db', () => named),
    copy,
  )
  await services.scale('db', 0, wait)
  await volumes.import('pgdata', volumes.export('/skein-image/image@db.1'), { to: 'm' })
  await services.update('db', () => named, wait)
  t.equal(await sh('db', 'test -e /image/18/docker/PG_VERSION'), 0)
  await services.remove('db')
})

t.test('retired volumes are deleted when the disk fills up, and an event names them', async (t) => {
  await createOn('w', specOf('cache'))
  await sh('cache', 'head -c 10000000 /dev/urandom > /image/token')
  await services.remove('cache')
  const { id } = await eventually('it is retired', async () => (await retired()).find(({ sizeBytes }) => sizeBytes > 1e6))
  const filler = `${workerEngine.dir}/data/filler`
  mkdirSync(filler)
  writeFileSync(`${filler}/big`, Buffer.alloc(170 * 1024 ** 2, 1))
  await eventually(
    'the node deletes it',
    async () => !tokensOn(workerEngine).includes('skein-') || !(await retired()).some((each) => each.id === id),
  )
  rmSync(filler, { recursive: true })
  await eventually('an event names it', async () => {
    for await (const { action, detail } of manager.events()) if (action === 'evicted' && detail.includes(id)) return true
    return false
  })
  t.notOk((await retired()).some((each) => each.id === id))
})

t.test('purging a namespace erases its anonymous and image volumes, including retired ones', async (t) => {
  await manager.namespaces.create({ name: 'shop' })
  const shop = manager.namespace('shop')
  process.env.DOCKER_HOST = `unix://${managerEngine.socket}`
  await shop.images.push('store:1')
  for (const name of ['one', 'two']) {
    await shop.services.create(specOf(name, [{ type: 'volume', target: '/anonymous' }]), wait)
    await shop.tasks.exec((await taskOf(name, shop)).id, ['sh', '-c', 'echo row | tee /image/token /anonymous/token'])
  }
  await shop.services.remove('one')
  await eventually(
    'two are retired',
    async () => (await shop.volumes.copies({ retired: true })).items.filter(({ sizeBytes }) => sizeBytes > 0).length === 2,
  )
  await manager.namespaces.remove('shop', { purge: true })
  t.notMatch(tokensOn(managerEngine) + tokensOn(workerEngine), /skein-ns\.shop/)
})

t.test('`docker volume prune` spares the volumes of a stopped service, and skein can still remove them', async (t) => {
  const mounts: Mount[] = [
    { type: 'volume', source: 'kept', target: '/named' },
    { type: 'volume', target: '/anonymous' },
  ]
  const paths = ['/named', '/anonymous', ...imageVolumePaths]
  const holders = () => managerEngine.docker.listContainers({ all: true, filters: { label: ['skein.holds'] } })
  const hasAll = Number((await managerEngine.docker.version()).ApiVersion) >= 1.42
  const prune = () => managerEngine.docker.pruneVolumes({ filters: hasAll ? { all: ['true'] } : {} })
  await createOn('m', { ...specOf('resting', mounts), labels: { [modeLabels.mode]: 'compose' } })
  await sh('resting', paths.map((path) => `echo ${path} > ${path}/kept`).join('; '))
  await services.stop('resting', wait)
  await prune()
  await services.start('resting', wait)
  for (const path of paths) t.equal(await sh('resting', `grep -qx ${path} ${path}/kept`), 0, path)
  await eventually('the holders have gone', async () => (await holders()).length === 0)

  await services.stop('resting', wait)
  t.equal((await holders()).length, paths.length)
  await services.remove('resting', wait)
  await volumes.remove('kept')
  await eventually('the holders have gone with the service', async () => (await holders()).length === 0)

  await createOn('m', { ...specOf('everywhere', mounts.slice(0, 1)), mode: 'global' })
  await services.stop('everywhere', wait)
  t.notOk((await prune()).VolumesDeleted?.includes('kept'), 'also those of a global service')
  await manager.stop()
  t.same(await holders(), [], 'a peer that stops leaves no holder')
})
