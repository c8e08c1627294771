/** Tests that a drain or a change of labels is refused if it would strand a task, and that an ordinary one is not. */
import t from 'tap'
import type { ServiceSpec } from '../../../../lib/index.js'
import { eventually, pass, startCluster } from '../../support.js'

const task = { driver: 'inline', command: ['web'] }
const stranded = { code: 'ERR_SKEIN_PRECONDITION', detail: { reason: 'stranded' }, message: /a task of db .*--force/ }

t.test('a task is stranded only by force', async (t) => {
  const { client, workers } = await startCluster(t, { managers: 1, workers: 2 })
  const create = (spec: Omit<ServiceSpec, 'task'>) => client.services.create({ ...spec, task }, { wait: true })
  const nodeOfDb = async () =>
    (await client.tasks.list({ service: 'db' })).items.find(({ observed }) => observed === 'running')?.nodeName
  const placement = { constraints: ['node.labels.db == yes'] }
  await client.nodes.label('w1', { db: 'yes' })
  await create({ name: 'db', placement })
  await create({ name: 'sidecar', placement: { with: ['db'] } })
  await create({ name: 'agent', mode: 'global', placement })
  await create({ name: 'web', mode: { replicas: 3 } })

  await t.rejects(client.nodes.drain('w1'), stranded)
  await t.rejects(client.nodes.drain('w1', { moveVolumes: true }), stranded)
  await t.rejects(client.nodes.label('w1', { db: null }), stranded)
  await t.rejects(client.nodes.label('w1', { db: 'no' }), stranded)
  await client.nodes.label('w1', { rack: '1' })
  await pass(2_000)
  t.match(await client.nodes.get('w1'), { availability: 'active', labels: { db: 'yes' } })
  t.equal(await nodeOfDb(), 'w1')

  await client.nodes.label('w2', { db: 'yes' })
  await client.nodes.drain('w1', { wait: true })
  await client.nodes.activate('w1')
  await client.nodes.label('w2', { db: null })
  await eventually('the task has returned', async () => (await nodeOfDb()) === 'w1')

  await client.nodes.label('w1', { db: null }, { force: true })
  await eventually('the task has stopped', async () => (await nodeOfDb()) === undefined)
  await client.nodes.label('w1', { db: 'yes' })
  await eventually('the task runs again', async () => (await nodeOfDb()) === 'w1')
  await client.nodes.drain('w1', { force: true })
  await eventually('the task has stopped again', async () => (await nodeOfDb()) === undefined)
  await client.nodes.activate('w1')
  await eventually('the task runs once more', async () => (await nodeOfDb()) === 'w1')
  await workers[0]?.peer.nodes.drain(workers[0].peer.id)
  t.equal((await client.nodes.get('w1')).availability, 'drain', 'a node that drains itself is never refused')
})
