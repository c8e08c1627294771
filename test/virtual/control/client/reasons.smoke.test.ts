/** Tests the machine-readable `reason` that explains the state of a task or node, on a cluster in virtual time. */
import t from 'tap'
import type { Task } from '../../../../lib/index.js'
import { eventually, startCluster } from '../../support.js'

t.test('lists, explanations and watches give the reasons of tasks and nodes', async (t) => {
  const { client, workers } = await startCluster(t, { managers: 1, workers: 1 })
  const name = workers[0]?.peer.name ?? ''
  const spec = { name: 'web', task: { driver: 'inline', command: ['web'] }, placement: { constraints: [`node.name == ${name}`] } }
  await client.services.create(spec, { wait: true })
  const { items, version } = await client.tasks.list()
  t.same(items[0]?.reason, { code: 'started' })
  t.same((await client.nodes.label(name, { a: 'b' })).reason, { code: 'ready' })

  await workers[0]?.stop()
  await eventually('the node has stopped', async () => (await client.nodes.get(name)).reason?.code === 'stopped')
  await eventually('no node suits', async () => /node-down/.test(JSON.stringify((await client.tasks.get('web.1')).reason)))
  const { task, history } = await client.tasks.why('web.1')
  t.match(task.reason, { code: 'unschedulable', obstacles: ['node-down', 'constraint'] })
  t.equal(history.at(-1)?.reason?.code, 'peer-stopped')

  for await (const change of client.watch({ kinds: ['task'], since: version })) {
    if (change.type !== 'set' || (change.object as Task).observed !== 'shutdown') continue
    t.match(change, { was: { reason: { code: 'started' } }, object: { reason: { code: 'peer-stopped' } } })
    break
  }
})
