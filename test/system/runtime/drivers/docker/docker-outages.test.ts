/**
 * Tests what happens to containers when their peer or their Docker engine stops, crashes or runs out of disk. The worker `w` is a
 * `skein up` process on `engine`, and the manager `m`, paused at first, has a second engine. The tests build on each other, in a
 * sandbox (the lab).
 */
import { spawnSync } from 'node:child_process'
import { readdirSync, rmSync } from 'node:fs'
import t from 'tap'
import { createPeer, dockerDriver, type Task } from '../../../../../lib/index.js'
import { enterLab, eventually } from '../../../../support/engine.js'
import { upInLab } from '../../../../support/lab-peer.js'

const lab = await enterLab()
const [managerEngine, engine] = await Promise.all([lab.startEngine(), lab.addMachine().startEngine({ diskBytes: 64 * 2 ** 20 })])
await engine.importBusybox()
await managerEngine.docker.loadImage(await engine.docker.getImage('busybox').get()).then((response) => response.resume())
const manager = await createPeer({
  name: 'm',
  dir: lab.dir(),
  listen: `${lab.here.address}:0`,
  availability: 'pause',
  drivers: [dockerDriver({ socket: managerEngine.socket })],
})
const join = ['--join', await manager.invite('worker')]
let worker = await upInLab(engine, 'w', [...join, '--keep-tasks'])
t.teardown(async () => {
  await worker.end('SIGKILL')
  await manager.stop()
})

const task = { image: 'busybox', command: ['sh', '-c', 'trap exit TERM; echo hello; sleep 1000 & wait'], secrets: ['key'] }
const tasksOf = async (service: string): Promise<readonly Task[]> => (await manager.tasks.list({ service })).items
const containers = async (): Promise<string[]> => (await engine.docker.listContainers({ all: true })).map(({ Id }) => Id)
/** Waits until the status text of `w` matches. */
const nodeReports = (reason: RegExp) =>
  eventually(`the node says ${reason}`, async () => reason.test((await manager.nodes.get('w')).why))
const runsOn = (node: string, service = 'web'): Promise<Task> =>
  eventually(`${service} runs on ${node}`, async () =>
    (await tasksOf(service)).find(
      (each) => each.observed === 'running' && each.desired === 'running' && !each.away && each.nodeName === node,
    ),
  )

await manager.secrets.create({ name: 'key', data: 'sesame' })
await manager.services.create({ name: 'web', task, restart: { when: 'none' }, update: { monitorMs: 200 } })
const first = await runsOn('w')
const original = await containers()

t.test('--keep-tasks leaves containers to the next start, and stops processes', async (t) => {
  await manager.services.create({ name: 'process', task: { command: ['sleep', '1000'] } })
  const { id } = await runsOn('w', 'process')
  t.equal(await worker.end('SIGTERM'), 0)
  await nodeReports(/containers keep running/)
  worker = await upInLab(engine, 'w', join)
  t.equal((await manager.tasks.get(id)).observed, 'shutdown')
  await manager.services.remove('process')
  t.strictSame(
    (await tasksOf('web')).map(({ id }) => id),
    [first.id],
  )
  t.strictSame(await containers(), original)
  t.equal(await manager.tasks.exec('web', ['grep', 'sesame', '/run/secrets/key']), 0)
  const lines: string[] = []
  for await (const { text } of manager.tasks.logs('web.1')) lines.push(text)
  t.strictSame(lines, ['hello'])
})

t.test(
  'a restarted peer adopts its containers after a crash, except a self-fencing one, which is removed when the peer dies',
  async (t) => {
    // A self-fencing task must stop when its node loses contact with the cluster, so it may not outlive its peer.
    await manager.services.create({ name: 'single', task: { ...task, selfFenceAfterMs: 60_000 } })
    await runsOn('w', 'single')
    await worker.end('SIGKILL')
    await eventually('the self-fencing container is removed', async () => (await containers()).length === 1)
    await manager.services.remove('single')
    worker = await upInLab(engine, 'w', join)
    t.equal((await runsOn('w')).id, first.id)
    t.strictSame(await containers(), original)
  },
)

t.test('a peer that returns after its tasks were replaced removes their containers', async (t) => {
  await manager.nodes.activate('m')
  await worker.end('SIGKILL')
  const next = await runsOn('m')
  t.ok(
    next.createdAt.getTime() - (await manager.nodes.get('w')).updatedAt.getTime() >= 5_000,
    'the task is replaced only after a grace period',
  )
  worker = await upInLab(engine, 'w', join)
  // `leftovers` lists all containers, volumes and user-defined networks.
  await eventually('the engine is empty', async () => (await engine.leftovers()).length === 0)
})

t.test('a dead engine is reported, its containers move without using an attempt, and it is cleaned on its return', async (t) => {
  // `web` has the restart policy `none`, so it only runs again if the outage does not count as its own failure.
  await manager.nodes.drain('m')
  const { id } = await runsOn('w')
  await eventually('the old container is gone', async () => (await managerEngine.leftovers()).length === 0)
  await manager.nodes.activate('m')
  await engine.kill()
  await nodeReports(/engine at .* is down/)
  await runsOn('m')
  t.match((await manager.tasks.get(id)).why, /engine stopped/)
  await engine.start()
  await nodeReports(/^ready$/)
  await eventually('the engine is empty', async () => (await engine.leftovers()).length === 0)
})

t.test('a full disk is reported on the node and on the waiting task, until there is space', async (t) => {
  const ballast = `${engine.dir}/data/ballast`
  spawnSync('cp', ['/dev/zero', ballast])
  await nodeReports(/disk .* is full/)
  await manager.services.create({ name: 'late', task, placement: { constraints: [`node.id == ${worker.id}`] } })
  await eventually('the task says why it waits', async () =>
    /\(w\) the disk .* is full/.test((await tasksOf('late'))[0]?.why ?? ''),
  )
  await t.rejects(manager.services.scale('late', 1, { wait: true }), { code: 'ERR_SKEIN_TASK_REJECTED', message: /is full/ })
  rmSync(ballast)
  // Generation 1 is the replica's first task: it has waited, and was not replaced.
  t.equal((await runsOn('w', 'late')).generation, 1)
})

t.test('after an orderly restart of the engine its containers run again', async (t) => {
  await engine.kill('SIGTERM')
  await engine.start()
  await eventually('the task has ended', async () => (await tasksOf('late')).length > 1)
  t.match((await tasksOf('late')).find(({ generation }) => generation === 1)?.why, /engine stopped/)
  await runsOn('w', 'late')
})

t.test('SIGTERM and stop() leave no container, network or secret', async (t) => {
  await t.rejects(manager.stop({ tasks: 'keep', drain: true }), { code: 'ERR_SKEIN_INVALID_OPTION' })
  t.equal(await worker.end('SIGTERM'), 0)
  await manager.stop()
  t.strictSame([await engine.leftovers(), await managerEngine.leftovers(), readdirSync('/dev/shm')], [[], [], []])
})
