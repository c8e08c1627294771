/**
 * Tests that a task waits rather than start on lost or replaced data, and that volumes survive crashes, updates and reboots. The
 * manager `m` and the worker `w` each have a real Docker engine, in a sandbox (the lab).
 *
 * `volumes.bind` records which node has a volume's data. A retired volume is a replica's former anonymous or image volume, which
 * skein keeps for a while.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { createPeer, dockerDriver, type Mount, type ServiceSpec, type Task } from '../../../../../lib/index.js'
import { enterLab, eventually, type TestEngine } from '../../../../support/engine.js'
import { upInLab } from '../../../../support/lab-peer.js'

const lab = await enterLab()
const [managerEngine, workerEngine] = await Promise.all([
  lab.startEngine({ flags: ['--log-opt=max-size=77m'] }),
  lab.addMachine().startEngine(),
])
await managerEngine.importBusybox()
await managerEngine.importBusybox('store:1', { changes: ['VOLUME /data'] })
for (const image of ['busybox', 'store:1']) {
  const response = await workerEngine.docker.loadImage(await managerEngine.docker.getImage(image).get())
  for await (const _ of response);
}
const manager = await createPeer({
  name: 'm',
  dir: lab.dir(),
  listen: `${lab.here.address}:0`,
  drivers: [dockerDriver({ socket: managerEngine.socket })],
})
const join = ['--join', await manager.invite('worker'), '--keep-tasks']
let worker = await upInLab(workerEngine, 'w', join)
t.teardown(async () => {
  await worker.end('SIGKILL')
  await manager.stop()
})
const { services, tasks, volumes } = manager

const command = ['sh', '-c', 'trap "exit 0" TERM; echo "I am $SKEIN_TASK"; sleep 1000 & wait']
const on = (node: string) => ({ placement: { constraints: [`node.id == ${node === 'w' ? worker.id : manager.id}`] } })
const specOf = (name: string, task: Partial<ServiceSpec['task']>, more: Partial<ServiceSpec> = {}): ServiceSpec => ({
  name,
  task: { image: 'busybox', command, ...task },
  restart: { delayMs: 0 },
  update: { monitorMs: 0 },
  ...more,
})
const volume = (source: string): Mount[] => [{ type: 'volume', source, target: '/data' }]
const tasksOf = async (service: string): Promise<readonly Task[]> => (await tasks.list({ service })).items
/** Waits for a running task on a connected node. With `after`, it must be a later task than that one. */
const untilRunning = (service: string, after?: Task): Promise<Task> =>
  eventually(`${service} runs`, async () =>
    (await tasksOf(service)).find(
      ({ observed, desired, away, generation }) =>
        observed === 'running' && desired === 'running' && !away && generation > (after?.generation ?? 0),
    ),
  )
const untilWaitingWith = (service: string, reason: RegExp) =>
  eventually(
    `${service} waits with ${reason}`,
    async () => (await tasksOf(service)).length > 0 && reason.test((await tasks.why(`${service}.1`)).text),
  )
const sh = (task: Task, script: string): Promise<number> => tasks.exec(task.id, ['sh', '-c', script])
const containersOf = (engine: TestEngine, service: string) =>
  engine.docker.listContainers({ all: true, filters: { label: [`skein.service.name=${service}`] } })
/** The volumes that skein has created for an image's VOLUME paths. Each belongs to a slot, which is one replica. */
const slotVolumes = async (engine: TestEngine) =>
  (await engine.docker.listVolumes({ filters: { label: ['skein.slot'] } })).Volumes ?? []

async function stop(service: string): Promise<void> {
  await services.scale(service, 0)
  await eventually(`${service} has stopped`, async () => (await tasksOf(service)).length === 0)
}

t.test('a task waits if its volume is lost or replaced, until the user accepts an empty one', async (t) => {
  await services.create(specOf('db', { mounts: volume('rows') }, on('m')))
  await untilRunning('db')
  await stop('db')
  await managerEngine.docker.getVolume('rows').remove()
  await services.scale('db', 1)
  await untilWaitingWith('db', /volume rows is missing on m.*skein volume bind rows m --empty/)
  await t.rejects(volumes.bind('rows', 'm'), /m lacks the volume rows/)
  await managerEngine.docker.createVolume({ Name: 'rows' })
  await untilWaitingWith('db', /is not the one that had the data/)
  await managerEngine.docker.getVolume('rows').remove()
  t.same(await containersOf(managerEngine, 'db'), [])
  await volumes.bind('rows', 'm', { empty: true })
  await untilRunning('db')
  await services.remove('db')
})

t.test('a task waits if its directory is lost or emptied, and starts once it is restored', async (t) => {
  const source = `${lab.dir()}/data`
  await services.create(specOf('files', { mounts: [{ type: 'bind', source, target: '/data', createSource: true }] }))
  const { nodeName } = await untilRunning('files')
  t.match(await volumes.get(source), { name: `${source}@files.1`, nodeName, services: ['files'] })
  await stop('files')
  rmSync(source, { recursive: true })
  await services.scale('files', 1)
  await untilWaitingWith('files', /directory .*data is missing/)
  mkdirSync(source)
  await untilWaitingWith('files', /is not the one that had the data/)
  writeFileSync(`${source}/rows`, '')
  t.equal(await sh(await untilRunning('files'), 'test -e /data/rows'), 0)
  await services.remove('files')
})

t.test(
  'the user chooses between two volumes of one name, and the task waits while another container may write to it',
  async (t) => {
    await managerEngine.docker.createVolume({ Name: 'shop' })
    const old = await workerEngine.docker.createContainer({
      name: 'old-db',
      Image: 'busybox',
      Cmd: command,
      HostConfig: { Binds: ['shop:/data'] },
    })
    await old.start()
    const spec = specOf('shop', { mounts: volume('shop') })
    await t.rejects(services.create(spec), /shop exists on m, w; .*skein volume bind shop NODE/)
    await volumes.bind('shop', 'w')
    await services.create(spec)
    await untilWaitingWith('shop', /container old-db on w may write the volume shop/)
    await old.remove({ force: true })
    const task = await untilRunning('shop')
    t.equal(task.nodeName, 'w')
    t.equal(await sh(task, 'touch /data/rows'), 0)
  },
)

t.test('an image’s VOLUME survives crashes and stop-first updates, and is deleted with the slot if it is empty', async (t) => {
  const { id } = await services.create(specOf('store', { image: 'store:1' }, on('m')))
  let task = await untilRunning('store')
  await sh(task, 'echo row > /data/rows')
  await managerEngine.docker.getContainer((await containersOf(managerEngine, 'store'))[0]?.Id ?? '').kill()
  task = await untilRunning('store', task)
  t.equal(await sh(task, 'test -e /data/rows'), 0, 'after a crash')
  // In a start-first update the old task still uses the volume, so the new one gets an empty volume.
  for (const [order, code] of [
    ['stop-first', 0],
    ['start-first', 1],
  ] as const) {
    const spec = specOf('store', { image: 'store:1', env: { order } }, { ...on('m'), update: { order, monitorMs: 0 } })
    await services.replace(id, spec, (await services.get(id)).version, { wait: true })
    task = await untilRunning('store', task)
    t.equal(await sh(task, 'test -e /data/rows'), code, order)
  }
  const retired = async () => (await volumes.copies({ retired: true })).items.find(({ sizeBytes }) => sizeBytes > 0)
  await volumes.discard((await eventually('the predecessor’s volume is retired', retired)).id)
  const events: string[] = []
  for await (const { text } of manager.events()) events.push(text)
  t.match(events.join('\n'), /task store.1 unbound: the image's VOLUME \/data does not follow/)
  await services.remove(id)
  await eventually('the slot’s volume is gone', async () => (await slotVolumes(managerEngine)).length === 0)
})

t.test('probes that time out are ended, and logs are bounded only where the engine has no bound', async (t) => {
  const probe = 'if rm /tmp/x; then echo >>/tmp/hung; sleep 500; exit 1; fi; touch /tmp/x'
  const health = { command: ['sh', '-c', probe], intervalMs: 100, timeoutMs: 1_000, retries: 100 }
  await services.create(specOf('probed', { health, container: { init: true } }, on('m')))
  const task = await untilRunning('probed')
  await eventually(
    'three probes hung, and at most one is left',
    async () => (await sh(task, '[ $(wc -l </tmp/hung) -ge 3 ] && [ $(ps -o args | grep -cx "sleep 500") -le 1 ]')) === 0,
  )
  const sizeOn = async (engine: TestEngine, service: string) =>
    (await engine.docker.getContainer((await containersOf(engine, service))[0]?.Id ?? '').inspect()).HostConfig.LogConfig?.Config[
      'max-size'
    ]
  t.same([await sizeOn(managerEngine, 'probed'), await sizeOn(workerEngine, 'shop')], ['77m', String(25 * 2 ** 20)])
  await services.remove('probed')
})

t.test('the anonymous volume of a container from an earlier release is passed to the next task', async (t) => {
  await services.create(specOf('legacy', { image: 'store:1' }, on('w')))
  const task = await untilRunning('legacy')
  await worker.end('SIGTERM')
  // Replace the task's container by one as an earlier release made it: the same name and labels, but an anonymous volume.
  const made = workerEngine.docker.getContainer((await containersOf(workerEngine, 'legacy'))[0]?.Id ?? '')
  const { Name, Config } = await made.inspect()
  await made.remove({ force: true })
  for (const volume of await slotVolumes(workerEngine)) await workerEngine.docker.getVolume(volume.Name).remove()
  const old = await workerEngine.docker.createContainer({ name: Name, Image: 'store:1', Cmd: command, Labels: Config.Labels })
  await old.start()
  worker = await upInLab(workerEngine, 'w', join)
  await sh(await untilRunning('legacy'), 'echo row > /data/rows')
  await old.kill()
  t.equal(await sh(await untilRunning('legacy', task), 'test -e /data/rows'), 0)
  await services.remove('legacy')
  const retired = async () => (await volumes.copies({ retired: true })).items.find(({ sizeBytes }) => sizeBytes > 0)
  await volumes.discard((await eventually('its volume is retired', retired)).id)
  await eventually('only the named volume is left', async () => (await workerEngine.docker.listVolumes()).Volumes.length === 1)
})

t.test('after a reboot, an interrupted job runs again despite its restart policy, and keeps its logs and data', async (t) => {
  const once = { ...on('w'), restart: { when: 'none' } } as const
  await services.create({ name: 'job', task: { image: 'store:1', command }, mode: { job: { completions: 1 } }, ...once })
  let [job, shop] = [await untilRunning('job'), await untilRunning('shop')]
  await sh(job, 'touch /data/rows')
  for (const first of ['engine', 'peer']) {
    await worker.end('SIGTERM')
    await workerEngine.kill('SIGTERM')
    if (first === 'engine') await workerEngine.start()
    worker = await upInLab(workerEngine, 'w', join)
    if (first === 'peer') await workerEngine.start()
    const ended = job
    ;[job, shop] = [await untilRunning('job', job), await untilRunning('shop', shop)]
    t.same([await sh(job, 'test -e /data/rows'), await sh(shop, 'test -e /data/rows')], [0, 0], `the ${first} is back first`)
    await eventually('the ended container’s log is readable', async () => {
      for await (const { text } of tasks.logs(ended.id)) if (text === `I am ${ended.id}`) return true
      return false
    })
  }
  await services.remove('job')
})

t.test('the replacement of a volume is detected even if skein did not create the original', async (t) => {
  await stop('shop')
  await workerEngine.docker.getVolume('shop').remove()
  await workerEngine.docker.createVolume({ Name: 'shop' })
  await services.scale('shop', 1)
  await untilWaitingWith('shop', /volume shop on w is not the one that had the data/)
  t.same(await containersOf(workerEngine, 'shop'), [])
})

t.test('a volume whose node has just died can be given up at 0 replicas', async (t) => {
  await stop('shop')
  await worker.end('SIGKILL')
  await t.rejects(volumes.remove('shop'), /give up the data with --force/)
  await volumes.remove('shop', { force: true })
  await t.rejects(volumes.get('shop'), { code: 'ERR_SKEIN_NOT_FOUND' })
})
