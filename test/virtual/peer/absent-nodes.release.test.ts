/**
 * Tests nodes that return after their certificate has expired, or whose data directory was restored from a VM snapshot or cloned.
 * The peers are real, and run in virtual time: `pass(ms)` advances it, and `calendar.aheadMs` moves only the date. A `TestNode`
 * is a restartable peer. `begun` lists the tasks that it has ever started, and `executing` those that run now.
 */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join as pathOf } from 'node:path'
import t, { type Test } from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { inlineDriver, type Peer, type ServiceSpec } from '../../../lib/index.js'
import { KeyStore } from '../../../lib/protocol/security/index.js'
import { attempts, bootstrapCluster, leaderOf, TestNode } from '../../cluster/test-nodes.js'
import { Calendar, dayMs } from '../calendar.js'
import { eventually, freshDir, pass } from '../support.js'

async function setUp(t: Test, managerCount = 1) {
  const calendar = new Calendar()
  const nodeOptions = { network: calendar.network(), options: { logger: silentLogger } }
  const testCluster = await bootstrapCluster(t, managerCount, 1, nodeOptions)
  const [manager, worker] = [testCluster.managers[0] as TestNode, testCluster.workers[0] as TestNode]
  const addNode = (name: string, copyOf?: TestNode): TestNode => {
    const made = new TestNode(name, freshDir(t), nodeOptions)
    if (copyOf !== undefined) cpSync(copyOf.dir, made.dir, { recursive: true })
    t.teardown(() => made.stop())
    return made
  }
  // Restarts the manager this many days later. Node certificates last 90 days.
  const skip = async (days: number): Promise<void> => {
    await manager.stop()
    calendar.aheadMs += days * dayMs
    await manager.start()
  }
  return { testCluster, calendar, manager, worker, addNode, skip, join: await manager.peer.invite('worker') }
}

const problemsOf = async (peer: Peer) => (await peer.problems()).items
const web = (env: Record<string, string>, more?: Partial<ServiceSpec>): ServiceSpec => ({
  name: 'web',
  task: { driver: 'inline', command: ['web'], env },
  placement: { constraints: ['node.role==worker'] },
  update: { monitorMs: 100 },
  ...more,
})

t.test('a worker with an expired certificate is reported, cannot connect with it, and rejoins with a join string', async (t) => {
  const { manager, worker, skip } = await setUp(t)
  const { id } = worker.peer
  await manager.peer.nodes.label('w1', { tier: 'web' })
  await worker.stop()
  await skip(120)
  t.match(await problemsOf(manager.peer), [
    { title: /w1 is locked out: its certificate has expired/, remedy: /same release.*join string/ },
  ])
  const finding = (await manager.peer.doctor()).findings.find(({ check }) => check === 'certificates')
  t.match(finding, { text: /expired on w1/, remedy: /skein server add/ })

  const giveUp = new AbortController()
  const rejected = t.rejects(worker.start({ signal: giveUp.signal }))
  await pass(20_000)
  t.equal((await manager.peer.nodes.get(id)).state, 'down')
  giveUp.abort()
  await rejected

  await worker.start({ join: await manager.peer.invite('manager'), name: 'other' })
  t.match(await manager.peer.nodes.get(id), { name: 'w1', role: 'worker', state: 'ready', labels: { tier: 'web' } })
  t.equal(worker.peer.role, 'worker', "a manager's join string does not promote it")
})

t.test('doctor shows the new expiry after a renewal, before the next regular report', async (t) => {
  const { manager, worker, skip } = await setUp(t)
  await worker.stop()
  await skip(75)
  await pass(5_000)
  const text = async () => (await manager.peer.doctor()).findings.find(({ check }) => check === 'certificates')?.text
  t.match(await text(), /first expires in 1[45] days/, 'the absent worker counts')
  await worker.start()
  await pass(10_000)
  t.match(await text(), /first expires in (89|90) days/)
  await manager.peer.ca.rotate()
  await pass(15_000)
  const { items } = await manager.peer.nodes.list()
  const reported = items.find(({ name }) => name === 'w1')?.load?.certificateEnds
  await worker.stop()
  t.strictSame(reported, (await manager.peer.nodes.get('w1')).certificateEnds)
})

t.test('the only manager renews at its start, without a warning', async (t) => {
  const { calendar, manager } = await setUp(t)
  const warnings: unknown[] = []
  await manager.stop()
  calendar.aheadMs += 30 * dayMs
  await manager.start({ logger: { ...silentLogger, warn: (...args: unknown[]) => void warnings.push(args) } })
  await pass(5_000)
  const { certificateEnds } = (await manager.peer.nodes.list()).items.find(({ name }) => name === 'm1')?.load ?? {}
  t.equal(Math.round((Number(certificateEnds) - calendar.nowMs) / dayMs), 90)
  t.notMatch(JSON.stringify(warnings), /renewed/)
})

t.test('an expired worker waits for managers that start later', async (t) => {
  const { calendar, manager, worker, join } = await setUp(t)
  await worker.stop()
  await manager.stop()
  calendar.aheadMs += 120 * dayMs
  const back = worker.start({ join })
  await pass(100_000)
  await manager.start()
  t.equal((await manager.peer.nodes.get((await back).id)).state, 'ready')
})

t.test('a node cannot rejoin with a revoked token, with another key, or after its removal', async (t) => {
  const { manager, worker, addNode, skip, join: revoked } = await setUp(t)
  const { id } = worker.peer
  await worker.stop()
  await manager.peer.tokens.rotate('worker')
  const join = await manager.peer.invite('worker')
  await skip(120)
  await t.rejects(worker.start({ join: revoked }), { code: 'ERR_SKEIN_BAD_JOIN_SECRET' })

  const stranger = addNode('w1')
  const identity = JSON.parse(readFileSync(pathOf(worker.dir, 'identity.json'), 'utf8'))
  await t.rejects(stranger.start({ join }), { code: 'ERR_SKEIN_ALREADY_EXISTS' }, 'the name stays taken')
  writeFileSync(pathOf(stranger.dir, 'identity.json'), JSON.stringify({ ...identity, joining: true }))
  await t.rejects(stranger.start({ join }), { message: /belongs to another key/ })

  const copy = addNode('w1', worker)
  await worker.start({ join })
  await manager.peer.ca.rotate()
  await eventually('a new key', async () => (await manager.peer.ca.show()).roots[1]?.state === 'retired')
  await worker.stop()
  await worker.start()
  await worker.stop()
  await t.rejects(copy.start({ join: await manager.peer.invite('worker') }), { message: /belongs to another key/ })

  await manager.peer.nodes.remove(id)
  await skip(120)
  await t.rejects(worker.start({ join: await manager.peer.invite('worker') }), { code: 'ERR_SKEIN_REMOVED' })
  t.equal((await manager.peer.nodes.list()).items.length, 1)
})

t.test('a worker replaces the task whose id a restored manager has given to another version', async (t) => {
  const { manager, worker, addNode } = await setUp(t)
  await manager.peer.services.create(web({ V: 'good' }), { wait: true })
  await manager.stop()
  const snapshot = addNode('m1', manager)
  await manager.start()
  await manager.peer.services.update('web', () => web({ V: 'bad' }), { wait: true })
  const [bad] = worker.executing
  await manager.stop()
  rmSync(manager.dir, { recursive: true })
  cpSync(snapshot.dir, manager.dir, { recursive: true })
  // Cut the worker off, so that the restored manager reuses the task id before the worker reconnects.
  worker.faults.set(manager.peer.id, 'silent')
  worker.faults.set(manager.peer.address, 'silent')
  await manager.start()
  await manager.peer.services.update('web', () => web({ V: 'better' }, { update: { order: 'start-first', monitorMs: 100 } }))
  await eventually('the id is reused', async () => (await attempts(manager.peer)).all.includes(bad as string))
  worker.faults.heal(manager.peer.id)
  worker.faults.heal(manager.peer.address)
  await eventually('another task has begun', async () => worker.begun.length === 3 && worker.executing.size === 1)
  // The worker has started a new task under the same id, instead of keeping the bad version running.
  t.strictSame([[...worker.executing], worker.begun.slice(1)], [[bad], [bad, bad]])
})

for (const next of ['first', 'second'])
  t.test(`a job runs although an ended task has its id: the ${next} command after a restore`, async (t) => {
    const { manager, worker, addNode } = await setUp(t)
    const ran: unknown[] = []
    const drivers = [inlineDriver({ functions: { web: async ({ env }) => void ran.push(env.V) } })]
    const job = (V: string): ServiceSpec => {
      const { update: _, ...spec } = web({ V }, { mode: { job: {} } })
      return spec
    }
    const completed = async () => (await manager.peer.tasks.list()).items.filter(({ observed }) => observed === 'complete').length
    await worker.stop()
    await worker.start({ drivers })
    await manager.peer.services.create(job('seed'), { wait: true })
    await manager.stop()
    const snapshot = addNode('m1', manager)
    await manager.start()
    await manager.peer.services.update('web', () => job('first'), { wait: true })
    await manager.stop()
    rmSync(manager.dir, { recursive: true })
    cpSync(snapshot.dir, manager.dir, { recursive: true })
    for (const name of [manager.peer.id, manager.peer.address]) worker.faults.set(name, 'silent')
    await manager.start()
    await manager.peer.services.update('web', () => job(next))
    await eventually('the id is reused', async () => (await attempts(manager.peer)).all.length === 2)
    for (const name of [manager.peer.id, manager.peer.address]) worker.faults.heal(name)
    await eventually('the job is reported as complete', async () => (await completed()) === 2)
    t.strictSame(ran, ['seed', 'first', next])

    await Promise.all([manager.stop(), worker.stop()])
    await Promise.all([manager.start(), worker.start({ drivers })])
    await pass(10_000)
    t.equal(ran.length, 3, 'restarts run nothing again')
  })

t.test('an election replaces no task, also after a change of a label that its environment shows', async (t) => {
  const { testCluster, manager, worker } = await setUp(t, 3)
  const labelled = (team: string) => web({ TEAM: '{{.Service.Labels.team}}' }, { labels: { team } })
  await manager.peer.services.create(labelled('a'), { wait: true })
  await manager.peer.services.update('web', () => labelled('b'), { wait: true })
  const leader = await leaderOf(testCluster)
  await leader.stop()
  await leader.start()
  await pass(10_000)
  t.strictSame([worker.begun.length, worker.executing.size], [1, 1])
})

t.test('a clone acts as the node until the original returns, and is then rejected and reported', async (t) => {
  const { manager, worker, addNode } = await setUp(t, 3)
  const { id } = worker.peer
  await worker.stop()
  const clone = addNode('w2', worker)
  await clone.start({ listen: '127.0.0.1:39001' })
  await pass(70_000)
  t.match(await manager.peer.nodes.get(id), { name: 'w1', state: 'ready', address: clone.peer.address })
  t.strictSame(await problemsOf(manager.peer), [])

  await worker.start()
  t.match(await clone.peer.ended, { code: 'ERR_SKEIN_ALREADY_EXISTS' })
  await pass(5_000)
  t.match(await manager.peer.nodes.get(id), { state: 'ready', address: worker.peer.address })
  t.match(await problemsOf(manager.peer), [{ title: 'Two machines claim to be w1', remedy: /empty its directory/ }])
  await t.rejects(clone.start(), { code: 'ERR_SKEIN_ALREADY_EXISTS' }, 'it does not get the node back')
  t.ok(worker.peer.ready())
})

// Each scenario restores a data directory from before a node replaced its key, so that the node and the cluster disagree about
// the key. The restored directory is the node's own, except in `only manager`, where it is the manager's. In `retired root`, a CA
// rotation causes the new key, and otherwise age does. In `expired worker`, the restored certificate has also expired.
for (const scenario of ['worker', 'expired worker', 'retired root', 'only manager', 'one of three managers'] as const)
  t.test(`after a snapshot from before a change of key, only a fresh join string helps: ${scenario}`, async (t) => {
    const { testCluster, calendar, manager, worker, addNode, skip } = await setUp(t, scenario === 'one of three managers' ? 3 : 1)
    const [node, role] =
      scenario === 'one of three managers'
        ? [testCluster.managers[2] as TestNode, 'manager' as const]
        : [worker, 'worker' as const]
    const [restored, { id }] = [scenario === 'only manager' ? manager : node, node.peer]
    await manager.peer.tokens.rotate(role)
    await restored.stop()
    const snapshot = addNode('snapshot', restored)
    await restored.start()
    if (scenario === 'retired root') await manager.peer.ca.rotate()
    else calendar.aheadMs += 46 * dayMs
    // The node changes its key at the first start, and the second start retires the old one.
    for (const ms of [10_000, 2_000]) {
      await node.stop()
      await node.start()
      await pass(ms)
    }
    await Promise.all([node.stop(), restored.stop()])
    rmSync(restored.dir, { recursive: true })
    cpSync(snapshot.dir, restored.dir, { recursive: true })
    if (scenario !== 'retired root') calendar.aheadMs += (scenario === 'expired worker' ? 50 : 10) * dayMs
    await skip(0)

    const stored = () => new KeyStore(node.dir).read(undefined)
    const before = await stored()
    const [messages, giveUp] = [[] as unknown[], new AbortController()]
    const logger = { ...silentLogger, warn: (...args: unknown[]) => void messages.push(args) }
    // This join string must not suffice: for a worker its token predates the snapshot, and for a manager it has the wrong role.
    const join = await (role === 'manager' ? manager.peer.tokens.rotate('worker') : manager.peer.invite('worker'))
    const started = node.start({ join, logger, signal: giveUp.signal }).catch((error: Error) => messages.push(error.message))
    await pass(15_000)
    giveUp.abort()
    await started
    await node.stop()
    t.match(JSON.stringify(messages), `belongs to another key; after restoring a VM snapshot, run \`skein token rotate ${role}`)
    t.same((await stored())?.certificate, before?.certificate)

    await node.start({ join: await manager.peer.tokens.rotate(role) })
    await pass(15_000)
    t.match(await manager.peer.nodes.get(id), { state: 'ready', role })
    await node.stop()
    t.notSame((await stored())?.keys.publicKey, before?.keys.publicKey, 'it has renewed, and replaced its key')
  })
