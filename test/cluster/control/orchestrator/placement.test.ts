/**
 * Tests generic resources (such as GPUs) and rebalancing on real peers, through the CLI. A service's `shortage` is the capacity
 * that its pending tasks lack. The imported `skein` and `json` run commands against the imported `peer`.
 */
import t from 'tap'
import { processDriver } from '../../../../lib/index.js'
import { eventually, startPeer } from '../../../support/cluster.js'
import { json, peer, services, skein } from '../../script-support.js'

const actionsOf = async (name: string): Promise<readonly string[]> => {
  const actions: string[] = []
  for await (const event of peer.events()) if (event.kind === 'service' && event.name === name) actions.push(event.action)
  return actions
}

t.test('a new node resolves a shortage, assigns its GPU ids to tasks, and receives tasks in a rebalance', async (t) => {
  await services.create(
    { name: 'web', mode: { replicas: 4 }, task: { command: ['sleep', '1000'] }, update: { monitorMs: 100 } },
    { wait: true },
  )
  await skein(
    'service create -d --name train --replicas 2 --generic-resource gpu=1 -- sh -c',
    'echo $SKEIN_RESOURCE_GPU; exec sleep 1000',
  )
  t.match(await eventually('a shortage', async () => (await services.get('train')).shortage), { tasks: 2, generic: { gpu: 2 } })
  t.match((await peer.tasks.why('train.1')).text, /1 node lacks gpu \(need 1, most free 0\)/)

  const join = await peer.invite('worker')
  await startPeer(t, { join, name: 'w', drivers: [processDriver()], genericResources: { gpu: ['GPU-a', 'GPU-b'] } })
  const ids = await eventually('both tasks print their ids', async () => {
    const lines: string[] = []
    for await (const { text } of services.logs('train')) lines.push(text)
    return lines.length === 2 ? lines.sort() : undefined
  })
  t.same(ids, ['GPU-a', 'GPU-b'])
  t.same((await peer.nodes.get('w')).reserved.generic, { gpu: 2 })

  t.match(
    (await skein('service rebalance --plan')).stdout,
    /train: nothing moves.*\nweb: 2 tasks would move \(start-first\)\n {2}web.4 from \S+ to w\n/,
  )
  t.match(await json('service rebalance web'), { code: 0, count: 2 })
  const running = (await peer.tasks.list({ service: 'web' })).items.filter(({ observed }) => observed === 'running')
  t.same([running.length, running.filter(({ nodeName }) => nodeName === 'w').length], [4, 2])
  await eventually('the shortage ends', async () => (await services.get('train')).shortage === undefined)
  t.same(await actionsOf('train'), ['created', 'lacks-nodes', 'has-nodes'])
  t.same(await actionsOf('web'), ['created', 'rebalancing', 'rebalanced'])
})
