/** Fixtures for network fault tests: clusters in one process, over links that can be cut. */
import type { Clock } from '../../lib/base/clock.js'
import { inlineDriver, type Peer, type PeerOptions } from '../../lib/index.js'
import { UdpSocket } from '../../lib/overlay/datagram/index.js'
import { tcpTriage } from '../../lib/overlay/swim/index.js'
import { LinkFaults, WsTransport } from '../../lib/overlay/transport/index.js'
import { createPeerOver } from '../../lib/peer/peer.js'
import type { PeerNetwork } from '../../lib/peer/types.js'
import type { InlineContext } from '../../lib/runtime/drivers/index.js'
import { freshDir, type Teardown } from '../support/cluster.js'
import { eventuallyBy } from '../support/eventually.js'

/** A peer's clock and I/O. `triage` probes a TCP port to learn whether it accepts connections. */
type Network = Required<Omit<PeerNetwork, 'heap'>>

export function realNetwork(clock: Clock): Network {
  return { clock, transport: new WsTransport({ clock }), datagrams: UdpSocket.bind, triage: tcpTriage(clock) }
}

/** Makes connections, UDP packets and port probes subject to the faults that a test sets in `faults`. */
export function withFaults({ clock, transport, datagrams, triage }: Network, faults: LinkFaults): Network {
  return {
    clock,
    transport: faults.over(transport),
    datagrams: async (address) => faults.losing(await datagrams(address)),
    triage: faults.trying(triage, clock),
  }
}

export interface TestNodeOptions {
  readonly network: Network
  /** What the peer is started with each time. */
  readonly options?: PeerOptions
}

/** A node whose peer can be stopped and started again on the same directory and network. It can run the inline task `web`. */
export class TestNode {
  readonly faults = new LinkFaults()
  readonly name: string
  /** Tasks whose function runs here now, by id. */
  readonly executing = new Set<string>()
  /** One task id for each time a task function was started here. */
  readonly begun: string[] = []
  readonly network: Network
  readonly dir: string
  readonly #options: PeerOptions
  #peer: Peer | undefined

  constructor(name: string, dir: string, { network, options = {} }: TestNodeOptions) {
    this.name = name
    this.dir = dir
    this.network = withFaults(network, this.faults)
    this.#options = options
  }

  get peer(): Peer {
    if (this.#peer === undefined) throw new Error(`${this.name} does not run`)
    return this.#peer
  }

  async start(options: PeerOptions = {}): Promise<Peer> {
    const functions = { web: (context: InlineContext) => this.#execute(context) }
    this.#peer = await createPeerOver(this.network, {
      name: this.name,
      dir: this.dir,
      drivers: [inlineDriver({ functions })],
      ...this.#options,
      ...options,
    })
    return this.#peer
  }

  async stop(): Promise<void> {
    await this.#peer?.stop()
  }

  async #execute({ task: { id }, signal }: InlineContext): Promise<void> {
    this.begun.push(id)
    this.executing.add(id)
    await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }))
    this.executing.delete(id)
  }
}

export interface TestCluster {
  readonly managers: readonly TestNode[]
  readonly workers: readonly TestNode[]
  readonly nodes: readonly TestNode[]
}

/** Starts managers m1, m2, ... and workers w1, w2, ... Resolves when all are ready and every manager is a voter. */
export async function bootstrapCluster(
  t: Teardown,
  managerCount: number,
  workerCount: number,
  nodeOptions: TestNodeOptions,
): Promise<TestCluster> {
  const nodesOf = (kind: string, count: number): TestNode[] =>
    Array.from({ length: count }, (_each, at) => new TestNode(`${kind}${at + 1}`, freshDir(t), nodeOptions))
  const [managers, workers] = [nodesOf('m', managerCount), nodesOf('w', workerCount)]
  const nodes = [...managers, ...workers]
  t.teardown(() => Promise.all(nodes.map((node) => node.stop())))
  const first = await (managers[0] as TestNode).start()
  const join = { m: await first.invite('manager'), w: await first.invite('worker') }
  await Promise.all([
    ...managers.slice(1).map((node) => node.start({ join: join.m })),
    ...workers.map((node) => node.start({ join: join.w })),
  ])
  await eventuallyBy(nodeOptions.network.clock)('all are ready and vote', async () => {
    const allVote = managers.every(({ peer }) => peer.status().quorum.voters === managerCount)
    return allVote && (await areReady(first, nodes.length))
  })
  return { managers, workers, nodes }
}

/**
 * Blocks links and datagrams between the two groups. With `refused`, each takes the other's processes for dead. Returns a function
 * that heals the partition.
 */
export function split(these: readonly TestNode[], those: readonly TestNode[], how: 'silent' | 'refused' = 'silent'): () => void {
  const namesOf = (nodes: readonly TestNode[]): readonly string[] => nodes.flatMap(({ peer }) => [peer.id, peer.address])
  const sides = [
    [these, namesOf(those)],
    [those, namesOf(these)],
  ] as const
  for (const [side, others] of sides) for (const { faults } of side) for (const name of others) faults.set(name, how)
  return () => {
    for (const [side, others] of sides) for (const { faults } of side) for (const name of others) faults.heal(name)
  }
}

export async function areReady(peer: Peer, count: number): Promise<boolean> {
  const { items } = await peer.nodes.list()
  return items.length === count && items.every(({ state }) => state === 'ready')
}

/** The ids of all listed tasks of the service `web`, and of those that are running. */
export async function attempts(peer: Peer): Promise<{ readonly all: readonly string[]; readonly running: readonly string[] }> {
  const { items } = await peer.tasks.list({ service: 'web' })
  const running = items.filter(({ observed, desired }) => observed === 'running' && desired === 'running')
  return { all: items.map(({ id }) => id).sort(), running: running.map(({ id }) => id).sort() }
}

export async function deployWeb({ peer, network }: TestNode, replicas: number): Promise<void> {
  await peer.services.create({ name: 'web', mode: { replicas }, task: { driver: 'inline', command: ['web'] } })
  await eventuallyBy(network.clock)('all run', async () => (await attempts(peer)).running.length === replicas)
}

export const leaderOf = ({ managers }: Pick<TestCluster, 'managers'>): Promise<TestNode> =>
  eventuallyBy((managers[0] as TestNode).network.clock)('a leader', async () => managers.find(({ peer }) => peer.leading))

export const membersOf = ({ peer }: TestNode): unknown => peer.metrics().skein_members
