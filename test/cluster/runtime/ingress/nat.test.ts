/**
 * Tests workers that can only make outgoing connections, as behind NAT: they advertise an unreachable address, or do not listen
 * at all.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { connect, type Peer } from '../../../../lib/index.js'
import { createPeer, eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'
import { ChildProcessPeer } from '../../child-process-peer.js'

t.setTimeout(240_000)

/** An address that refuses connections, like the private address of a peer behind NAT. */
async function refusingAddress(): Promise<string> {
  return `127.0.0.1:${await freePort()}`
}

async function taskOn(queried: Peer, node: string): Promise<string> {
  const task = await eventually('a task runs there', async () => {
    const { items } = await queried.tasks.list({ node })
    return items.find(({ observed }) => observed === 'running')
  })
  return task.id
}

t.test('a dial-out-only worker runs tasks, serves logs through any manager, and is not declared dead', async (t) => {
  const first = await startPeer(t, { name: 'm1', availability: 'drain' })
  const second = await startPeer(t, { name: 'm2', availability: 'drain', join: await first.invite('manager') })
  const advertise = await refusingAddress()
  const worker = await startPeer(t, { name: 'w1', advertise, join: await first.invite('worker') })
  t.equal(worker.address, advertise)
  await first.services.create({
    name: 'talk',
    mode: { replicas: 1 },
    task: { driver: 'process', command: ['sh', '-c', 'echo hello from inside; exec sleep 600'] },
  })
  const task = await taskOn(first, worker.id)
  for (const manager of [first, second]) {
    await eventually(`${manager.name} has its lines`, async () => {
      for await (const { text } of manager.services.logs('talk', {})) if (text.includes('hello from inside')) return true
      return false
    })
  }
  // Longer than a probe, a suspicion and a port check combined.
  const states = new Set<string>()
  const endMs = performance.now() + 15_000
  while (performance.now() < endMs) {
    states.add((await first.nodes.get('w1')).state)
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  t.strictSame([...states], ['ready'])
  t.equal(await taskOn(first, worker.id), task, 'nothing was restarted')
})

t.test('a dial-out-only worker moves its session to the next leader and keeps its task', async (t) => {
  const first = await startPeer(t, { name: 'm1', availability: 'drain' })
  const others = await Promise.all(
    ['m2', 'm3'].map(async (name) => startPeer(t, { name, availability: 'drain', join: await first.invite('manager') })),
  )
  await eventually('three voters', async () => first.status().quorum.voters === 3)
  const worker = await startPeer(t, { name: 'w1', advertise: await refusingAddress(), join: await first.invite('worker') })
  await first.services.create({
    name: 'stay',
    mode: { replicas: 1 },
    task: { driver: 'process', command: ['sh', '-c', 'exec sleep 600'] },
  })
  const task = await taskOn(first, worker.id)
  await first.stop()
  const [next] = others as [Peer]
  await eventually('w1 is ready under the next leader', async () => {
    const { items } = await next.nodes.list()
    return items.find(({ name }) => name === 'w1')?.state === 'ready' && next.status().leader !== undefined
  })
  t.equal(await taskOn(next, worker.id), task)
})

/** Ports this process has open. */
function ports(): number {
  return process.getActiveResourcesInfo().filter((kind) => /^(TCPServerWrap|UDPWrap)$/i.test(kind)).length
}

t.test('a worker that does not listen opens no port, runs tasks, serves logs, and restarts the same way', async (t) => {
  const first = await startPeer(t, { name: 'm1', availability: 'drain' })
  const second = await startPeer(t, { name: 'm2', availability: 'drain', join: await first.invite('manager') })
  const dir = freshDir(t)
  const before = ports()
  t.ok(before > 0, 'the managers have some')
  const worker = await createPeer({ name: 'w1', dir, listen: 'none', join: await first.invite('worker') })
  t.equal(ports(), before)
  t.equal(worker.address, '')
  await startPeer(t, { name: 'w2', join: await first.invite('worker'), availability: 'drain' })
  await first.services.create({
    name: 'talk',
    mode: { replicas: 1 },
    task: { driver: 'process', command: ['sh', '-c', 'echo hello from inside; exec sleep 600'] },
  })
  await taskOn(first, worker.id)
  for (const manager of [first, second]) {
    await eventually(`${manager.name} has its lines`, async () => {
      for await (const { text } of manager.services.logs('talk', {})) if (text.includes('hello from inside')) return true
      return false
    })
  }
  await eventually('four members', async () => [first, second, worker].every((peer) => peer.metrics().skein_members === 4))
  t.equal((await first.nodes.get('w1')).address, '')
  await using client = await connect((JSON.parse(readFileSync(join(dir, 'control.json'), 'utf8')) as { url: string }).url)
  t.equal((await client.services.get('talk')).name, 'talk', 'the URL that the CLI reads from its directory leads to a manager')
  await worker.stop()
  await eventually('it is down', async () => (await first.nodes.get('w1')).state === 'down')
  const again = await startPeer(t, { dir, listen: 'none' })
  t.equal(again.id, worker.id)
  await taskOn(first, worker.id)
})

t.test('a killed worker that does not listen is detected within seconds', async (t) => {
  const first = await startPeer(t, { name: 'm1' })
  const join = await first.invite('worker')
  await Promise.all(['w1', 'w2'].map((name) => startPeer(t, { name, join })))
  const laptop = await ChildProcessPeer.start(t, { join, listen: 'none' })
  await eventually('it is ready', async () => (await first.nodes.get('laptop')).state === 'ready')
  laptop.kill()
  await eventually('it is down', async () => (await first.nodes.get('laptop')).state === 'down')
})

t.test(
  'a manager that does not listen is refused on founding, joining and restart, as is an address without a listener',
  async (t) => {
    const first = await startPeer(t, {})
    const dir = freshDir(t)
    const rejection = { code: 'ERR_SKEIN_INVALID_OPTION', detail: { option: 'listen' }, message: /address to listen on/ }
    await t.rejects(createPeer({ listen: 'none' }), rejection)
    await t.rejects(createPeer({ listen: 'none', join: await first.invite('manager') }), rejection)
    const manager = await createPeer({ dir })
    await manager.stop()
    await t.rejects(createPeer({ dir, listen: 'none' }), rejection)
    await t.rejects(createPeer({ listen: 'none', advertise: 'here:1' }), {
      code: 'ERR_SKEIN_INVALID_OPTION',
      detail: { option: 'advertise' },
    })
  },
)
