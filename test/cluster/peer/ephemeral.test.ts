/** Tests ephemeral workers, which have no data directory: a new worker replaces a dead worker of the same name. */
import t from 'tap'
import { createPeer } from '../../../lib/index.js'
import { eventually, startPeer } from '../../support/cluster.js'
import { freePorts } from '../../support/ports.js'
import { ChildProcessPeer } from '../child-process-peer.js'

t.jobs = 2

const command = ['sh', '-c', 'exec sleep 1000']

t.test('a killed ephemeral worker is replaced at once by a new worker of the same name', { timeout: 180_000 }, async (t) => {
  const manager = await startPeer(t, { name: 'm1', availability: 'drain' })
  const [port] = await freePorts(1)
  const worker = { name: 'w1', dir: undefined, join: await manager.invite('worker'), listen: `127.0.0.1:${port}` }
  let latest = await ChildProcessPeer.start(t, worker)
  await manager.services.create({ name: 'web', task: { command }, mode: { replicas: 1 } })
  const running = async (): Promise<string | undefined> => {
    const { items } = await manager.tasks.list()
    return items.find(({ observed, desired }) => observed === 'running' && desired === 'running')?.id
  }
  const task = await eventually('its task runs', running)
  for (let round = 0; round < 2; round++) {
    latest.kill()
    latest = await ChildProcessPeer.start(t, worker)
  }
  t.same((await manager.nodes.list()).items.map(({ name }) => name).sort(), ['m1', 'w1'])
  await eventually('another runs', async () => {
    const now = await running()
    return now !== undefined && now !== task
  })
})

t.test('the name of a running worker cannot be taken until it stops', { timeout: 180_000 }, async (t) => {
  const manager = await startPeer(t, { name: 'm1' })
  const join = await manager.invite('worker')
  const worker = await startPeer(t, { name: 'w1', join })
  const taken = { code: 'ERR_SKEIN_ALREADY_EXISTS', detail: { kind: 'node', name: 'w1' }, message: /not known to be gone/ }
  await t.rejects(createPeer({ name: 'w1', join }), taken)
  await worker.stop()
  const next = await startPeer(t, { name: 'w1', join })
  t.not(next.id, worker.id)
})
