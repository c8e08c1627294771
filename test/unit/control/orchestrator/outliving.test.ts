/**
 * Tests how long the leader waits before it replaces a container that may have outlived its node's skein process. The wait
 * depends on the message with which the node was marked down. In the simulated `BenchCluster`, `settleWithin` plans and runs
 * tasks for up to a minute.
 */
import t from 'tap'
import type { TaskTemplate } from '../../../../lib/model/spec/service.js'
import { BenchCluster } from './bench-cluster.js'

const container = { image: 'web' }

/** A two-node cluster whose only task is on a node that has just gone down with this message. */
function afterLoss(task: TaskTemplate, message: string) {
  const cluster = new BenchCluster()
  cluster.nodes(2, { drivers: ['docker', 'process'] })
  const web = cluster.service('web', { task })
  cluster.settleWithin()
  const node = cluster.running(web)[0]?.node as string
  cluster.apply({ op: 'node.status', id: node, state: 'down', message })
  return { cluster, web, node }
}

for (const [what, task, message, waitMs] of [
  ['container', container, 'its process died', 5_000],
  ['container', container, 'stopped; its containers keep running', 60_000],
  ['container', container, 'stopped', 0],
  ['container', container, 'no heartbeat', 0],
  ['process', { command: ['work'] }, 'stopped; its containers keep running', 0],
  ['task of another driver named docker', { driver: 'docker' }, 'its process died', 0],
] as const) {
  t.test(`a ${what} is replaced ${waitMs} ms after "${message}"`, async (t) => {
    const { cluster, web } = afterLoss(task, message)
    const lostMs = cluster.nowMs
    cluster.settleWithin()
    t.strictSame(
      cluster.running(web).map(({ createdAtMs }) => createdAtMs - lostMs),
      [waitMs],
    )
  })
}

t.test('a node that returns within the wait keeps its container', async (t) => {
  const { cluster, web, node } = afterLoss(container, 'stopped; its containers keep running')
  cluster.nowMs += 59_999
  cluster.settle()
  cluster.nodeState(node, 'ready')
  cluster.settleWithin()
  // The format is `replica.attempt desired observed`, so the first attempt still runs.
  t.strictSame(cluster.picture(web), ['1.1 running running'])
})

t.test('draining the node ends the wait', async (t) => {
  const { cluster, web, node } = afterLoss(container, 'stopped; its containers keep running')
  cluster.apply({ op: 'node.update', id: node, availability: 'drain' })
  cluster.settle()
  t.strictSame(
    cluster.running(web).map(({ generation }) => generation),
    [2],
  )
})
