/**
 * Tests the `moved` events that the cluster records when a task is rescheduled from a stopped or drained node. The manager m1 and
 * the worker w1 run in virtual time, which `pass(ms)` advances.
 */
import t from 'tap'
import type { Client } from '../../../../lib/index.js'
import { eventually, pass, startCluster } from '../../support.js'

const task = { driver: 'inline', command: ['web'] }

async function movesOf(client: Client): Promise<string[]> {
  const texts: string[] = []
  for await (const { kind, action, text } of client.events()) if (kind === 'task' && action === 'moved') texts.push(text)
  return texts
}

t.test('the events say where the task of a stopped worker went', async (t) => {
  const { client, workers } = await startCluster(t, { managers: 1, workers: 1 })
  await client.services.create({ name: 'web', mode: { replicas: 2 }, task }, { wait: true })
  const moving = (await client.tasks.list()).items.find(({ nodeName }) => nodeName === 'w1')
  await workers[0]?.stop()
  await eventually('a move is recorded', async () => (await movesOf(client)).length > 0)
  t.strictSame(await movesOf(client), [`task ${moving?.name} moved: from w1 to m1`])
})

t.test('a drain records a few moves of a service individually, and summarises the rest as a count', async (t) => {
  const { client } = await startCluster(t, { managers: 1, workers: 1 })
  await client.services.create({ name: 'web', mode: { replicas: 40 }, task }, { wait: true })
  await client.nodes.drain('w1', { wait: true })
  await pass(10_000)
  const moves = await movesOf(client)
  const counts = moves.map((text) => Number(/(\d+) more$/.exec(text)?.[1] ?? 1))
  t.equal(
    counts.reduce((sum, count) => sum + count),
    20,
  )
  t.ok(moves.length < 20, moves.join('\n'))
})

t.test('an update that places a task on another node records no move', async (t) => {
  const { client } = await startCluster(t, { managers: 1, workers: 1 })
  const on = (node: string) => ({ name: 'web', task, placement: { constraints: [`node.name==${node}`] } })
  await client.services.create(on('w1'), { wait: true })
  await client.services.update('web', () => on('m1'), { wait: true })
  await pass(5_000)
  t.equal((await client.tasks.get('web.1')).nodeName, 'm1')
  t.strictSame(await movesOf(client), [])
})
