/**
 * Tests self-fencing: a worker that has no confirmed contact with a leader for `selfFenceAfterMs` stops the task itself, before a
 * replacement starts elsewhere. The peers run in virtual time, and their tasks are functions.
 */
import t from 'tap'
import { inlineDriver, type Peer, type PeerOptions, type ServiceSpec } from '../../../lib/index.js'
import { LinkFaults } from '../../../lib/overlay/transport/index.js'
import { createPeerOver } from '../../../lib/peer/peer.js'
import { withFaults } from '../../cluster/test-nodes.js'
import { network } from '../network.js'
import { clock, eventually, type Teardown } from '../support.js'

/** When and where one task ran, by the clock that all peers in this process share. */
interface TaskRun {
  readonly task: string
  readonly node: string
  readonly beganMs: number
  endedMs: number | undefined
}

interface TestNode {
  readonly peer: Peer
  readonly name: string
  readonly id: string
  readonly faults: LinkFaults
}

class FencingCluster {
  readonly runs: TaskRun[] = []
  readonly nodes: TestNode[] = []
  readonly #t: Teardown

  constructor(t: Teardown) {
    this.#t = t
  }

  async add(name: string, options: PeerOptions): Promise<TestNode> {
    const faults = new LinkFaults()
    const work = ({ signal, task }: { signal: AbortSignal; task: { id: string } }): Promise<void> => {
      const run: TaskRun = { task: task.id, node: name, beganMs: clock.now(), endedMs: undefined }
      this.runs.push(run)
      return new Promise((resolve) => {
        const end = (): void => {
          run.endedMs = clock.now()
          resolve()
        }
        signal.addEventListener('abort', end, { once: true })
      })
    }
    const peer = await createPeerOver(withFaults(network, faults), {
      name,
      drivers: [inlineDriver({ functions: { work } })],
      ...options,
    })
    this.#t.teardown(() => peer.stop())
    const node = { peer, name, id: peer.status().node, faults }
    this.nodes.push(node)
    return node
  }

  /** Silently partitions these nodes from all others. */
  cutOff(some: readonly TestNode[]): void {
    for (const one of some)
      for (const other of this.nodes)
        if (!some.includes(other))
          for (const [from, to] of [
            [one, other],
            [other, one],
          ] as const)
            for (const name of [to.id, to.peer.address]) from.faults.set(name, 'silent')
  }

  heal(): void {
    for (const from of this.nodes)
      for (const to of this.nodes) for (const name of [to.id, to.peer.address]) from.faults.heal(name)
  }

  runsOf(service: string): readonly TaskRun[] {
    return this.runs.filter(({ task }) => task.startsWith(`${service}.`))
  }
}

const spec = (name: string, more: Partial<ServiceSpec['task']> = {}): ServiceSpec => ({
  name,
  mode: { replicas: 1 },
  task: { driver: 'inline', command: ['work'], stopGraceMs: 100, ...more },
  placement: { constraints: ['node.labels.place == edge'] },
})

const edge = { labels: { place: 'edge' } }

t.test(
  'a worker that reaches no manager, or only a deposed leader, stops its fenced task before a replacement starts',
  async (t) => {
    const testCluster = new FencingCluster(t)
    const m1 = await testCluster.add('m1', {})
    const join = { manager: await m1.peer.invite('manager'), worker: await m1.peer.invite('worker') }
    for (const name of ['m2', 'm3']) await testCluster.add(name, { join: join.manager })
    const workers: TestNode[] = []
    // If many nodes are unresponsive at once, the leader delays rescheduling for a minute. Two of seven are too few to trigger
    // that.
    for (const name of ['w1', 'w2', 'w3', 'w4'])
      workers.push(await testCluster.add(name, { join: join.worker, ...(['w1', 'w2'].includes(name) && edge) }))
    const managers = testCluster.nodes.filter(({ name }) => name.startsWith('m'))
    await eventually('three vote', async () => (await m1.peer.clusterStatus()).quorum.voters === 3)

    const fenced = await m1.peer.services.create(spec('fenced', { selfFenceAfterMs: 5_000 }))
    // One on each of the two nodes.
    const loose = await m1.peer.services.create({ ...spec('loose'), mode: { replicas: 2 } })
    await eventually(
      'both run',
      async () => testCluster.runsOf(fenced.id).length === 1 && testCluster.runsOf(loose.id).length === 2,
    )
    const [first] = testCluster.runsOf(fenced.id) as [TaskRun]
    const alone = workers.find(({ name }) => name === first.node) as TestNode
    const unfenced = testCluster.runsOf(loose.id).find(({ node }) => node === alone.name)

    testCluster.cutOff([alone])
    const second = await eventually('another runs', async () => testCluster.runsOf(fenced.id)[1])
    t.not(second.node, first.node)
    t.ok(first.endedMs !== undefined && first.endedMs < second.beganMs, 'the first had ended, by itself')
    t.ok(unfenced !== undefined && unfenced.endedMs === undefined, 'the task without self-fencing keeps running there')
    testCluster.heal()
    const reported = await eventually('the worker reports the fencing', async () => {
      const { items } = await m1.peer.tasks.list({ service: 'fenced' })
      return items.find(({ id, observed }) => id === first.task && observed === 'shutdown')
    })
    t.equal(reported.why, 'fenced: no manager for 5 s')
    await eventually('all are ready', async () => (await m1.peer.nodes.list()).items.every(({ state }) => state === 'ready'))
    t.equal(testCluster.runsOf(fenced.id).length, 2, 'and it does not run there again')

    // Isolate the worker together with the leader. They still reach each other, but the leader has no quorum.
    const leader = await eventually('a leader', async () => managers.find(({ peer }) => peer.leading))
    const where = workers.find(({ name }) => name === second.node) as TestNode
    testCluster.cutOff([leader, where])
    const third = await eventually('a third runs', async () => testCluster.runsOf(fenced.id)[2])
    t.not(third.node, second.node)
    t.ok(second.endedMs !== undefined && second.endedMs < third.beganMs, 'the second had ended, by itself')
    t.comment(
      `waits: ${[second.beganMs - (first.endedMs ?? 0), third.beganMs - (second.endedMs ?? 0)].map(Math.round).join(', ')} ms`,
    )
    testCluster.heal()
  },
)
