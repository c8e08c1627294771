/**
 * A seeded simulation of address allocation on routed networks, where each task has its own IP address from a block that its node
 * owns. Nodes fall behind, are partitioned and are removed, while services scale, update and crash on small subnets. Each
 * node acts on the last routing plan and tasks that it has received. `BenchCluster` supplies the leader's real tables and
 * planners.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { routedPlanOf } from '../../../../lib/control/dispatcher/routed-plans.js'
import { isMeantToRun } from '../../../../lib/control/orchestrator/task-predicates.js'
import { isInUse } from '../../../../lib/model/routed/allocate.js'
import type { RoutedPlan } from '../../../../lib/model/routed/plan.js'
import { isTerminal, type Task } from '../../../../lib/model/tasks/task.js'
import { formatIPv4, subnetOf, subnetsOverlap } from '../../../../lib/model/traffic/subnet.js'
import { snapshotChunksAsync, tablesFromChunks } from '../../../../lib/protocol/store/snapshot.js'
import { reportOf } from '../../../../lib/runtime/routed/report.js'
import { BenchCluster } from '../../../unit/control/orchestrator/bench-cluster.js'
import { createRouted, engineNode, onNetwork, report } from './support.js'

interface Host {
  plan: RoutedPlan | undefined
  /** The addresses of the running containers, by task handle. */
  readonly containers: Map<number, readonly string[]>
}

class Simulation extends BenchCluster {
  readonly hosts = new Map<string, Host>()
  /** The networks of the services s0, s1 and s2. Only s2 updates start-first. */
  readonly services = [['a'], ['a', 'b'], ['b']]
  /** How often a block has passed to another node. */
  handovers = 0
  /** The handles of the tasks that have shared an address with a predecessor. */
  readonly heirs = new Set<number>()
  readonly #versions = [0, 0, 0]
  readonly #owners = new Map<string, string>()
  readonly #random: () => number
  #joined = 0

  constructor(seed: number) {
    super()
    this.#random = seededRandom(seed)
    createRouted(this, 'a', '10.1.0.0/26')
    createRouted(this, 'b', '10.2.0.0/25')
    for (const [at, networks] of this.services.entries()) this.service(`s${at}`, onNetwork(...networks))
    for (let count = 0; count < 4; count++) this.#join()
  }

  step(): void {
    const node = this.#pick([...this.hosts.keys()])
    const task = this.#pick([...this.tables.tasksOfNode(node)])
    const actions = [
      ...Array.from({ length: 5 }, () => () => this.sync(node, { stops: this.#random() < 0.7 })),
      () => this.scale(this.#pick([0, 1, 2]), this.#pick([0, 0, 1, 3, 12])),
      () => this.scale(this.#pick([0, 1]), 0),
      () => this.#deploy(this.#pick([0, 1, 2])),
      () => this.nodeState(node, 'down'),
      // The task fails but its container keeps running, as happens when the Docker engine is unreachable.
      () => task && this.observe(task, 'failed'),
      () => this.#random() < 0.2 && this.#replace(node),
    ]
    this.#pick(actions)()
    this.nowMs += 20_000
    this.plan()
    this.#check()
  }

  scale(at: number, replicas: number): void {
    const task = { ...onNetwork(...this.services[at]!).task, command: [`v${this.#versions[at]}`] }
    const update = { order: at === 2 ? 'start-first' : 'stop-first', parallelism: at + 1, onFailure: 'continue' } as const
    this.update(`s${at}`.padEnd(12, '0'), { task, update, replicas })
  }

  /** Lets a node receive its plan and tasks, start containers and report. It stops unwanted containers only if `stops` is set. */
  sync(node: string, { stops }: { stops: boolean }): void {
    const host = this.hosts.get(node)!
    this.nodeState(node, 'ready')
    host.plan = routedPlanOf(this.tables, node)!
    const live = [...this.tables.tasksOfNode(node)].filter(({ observed }) => !isTerminal(observed))
    const wanted = live.filter(isMeantToRun)
    for (const handle of stops ? host.containers.keys() : [])
      if (!wanted.some((task) => task.handle === handle)) host.containers.delete(handle)
    for (const task of live) if (!isMeantToRun(task) && !host.containers.has(task.handle)) this.observe(task, 'shutdown')
    for (const task of wanted) this.observe(task, 'ready')
    const running = () => [...host.containers.values()].flat()
    for (const task of wanted.filter(({ desired }) => desired === 'running')) {
      const addresses = Object.values(task.addresses!)
      // The driver waits until its engine has freed the address.
      if (addresses.some((address) => running().includes(address))) continue
      host.containers.set(task.handle, addresses)
      this.observe(task, 'running')
    }
    const status = { publicKey: node, port: 1, obstacle: '', unreachable: [], matchesPlan: true }
    report(this, node, reportOf(host.plan, status, { ranges: [], addresses: running() }))
  }

  /**
   * Asserts that no two containers share an address, that no node routes a container's address to another node, and that the
   * addresses recorded as in use are exactly those of unfinished tasks.
   */
  #check(): void {
    const running = [...this.hosts].flatMap(([node, { containers }]) =>
      [...containers.values()].flat().map((address) => ({ node, address })),
    )
    assert.equal(new Set(running.map(({ address }) => address)).size, running.length, 'two containers share an address')
    const routes = [...this.hosts.values()].flatMap(({ plan }) => plan?.peers ?? [])
    for (const { node, address } of running)
      for (const peer of routes.filter((each) => each.node !== node))
        assert(
          !peer.blocks.some((block) => subnetsOverlap(subnetOf(block), subnetOf(`${address}/32`))),
          'a route leads to the wrong node',
        )
    const held = [...this.hosts.keys()].flatMap((node) =>
      ['a', 'b'].flatMap((network) => this.tables.routedAddresses(network, node)),
    )
    const ofTasks = [...this.tables.tasks()].flatMap((task) =>
      isTerminal(task.observed) ? [] : Object.values(task.addresses ?? {}),
    )
    assert.deepEqual(
      held
        .filter(isInUse)
        .map(({ address }) => formatIPv4(address))
        .sort(),
      [...new Set(ofTasks)].sort(),
    )
    this.#checkSharing()
    for (const { network, index, node } of this.tables.routedBlocks()) {
      if ((this.#owners.get(network + index) ?? node) !== node) this.handovers++
      this.#owners.set(network + index, node)
    }
  }

  /** Asserts that unfinished tasks share addresses exactly if they are in one stop-first slot on one node. */
  #checkSharing(): void {
    const live = [...this.tables.tasks()].filter(({ addresses, observed }) => addresses && !isTerminal(observed))
    const placeOf = ({ service, slot, node }: Task): string => `${service}.${slot} on ${node}`
    for (const [at, task] of live.entries())
      for (const other of live.slice(0, at)) {
        const shares = Object.entries(task.addresses!).some(([network, address]) => other.addresses![network] === address)
        assert.equal(shares, placeOf(task) === placeOf(other) && !task.service.startsWith('s2'), placeOf(task))
        if (!shares) continue
        assert(task.desired !== 'running' || other.desired !== 'running', 'a task waits for an address that stays in use')
        this.heirs.add(task.handle)
      }
  }

  #deploy(at: number): void {
    this.#versions[at]!++
    this.scale(at, 3)
  }

  #replace(id: string): void {
    this.apply({ op: 'node.remove', id })
    this.hosts.delete(id)
    this.#join()
  }

  #join(): void {
    this.hosts.set(this.node(`n${this.#joined++}x`, engineNode), { plan: undefined, containers: new Map() })
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random() * items.length)]!
  }
}

t.test('no two containers share an address, no route leads astray, and no address leaks', async (t) => {
  let [handovers, heirs] = [0, 0]
  for (let seed = 1; seed <= Number(process.env.SKEIN_SIM_SEEDS ?? 10); seed++) {
    const simulation = new Simulation(seed)
    const { tables, hosts } = simulation
    t.doesNotThrow(() => {
      for (let step = 0; step < 200; step++) simulation.step()
    }, `seed ${seed}`)
    for (const at of [0, 1, 2]) simulation.scale(at, 3)
    for (let round = 0; round < 12; round++) {
      for (const node of hosts.keys()) simulation.sync(node, { stops: true })
      simulation.nowMs += 600_000
      simulation.plan()
    }
    t.equal(
      [...hosts.values()].reduce((sum, { containers }) => sum + containers.size, 0),
      9,
      'all tasks run once the faults end',
    )
    // A new leader may have only a snapshot.
    const restored = await tablesFromChunks(snapshotChunksAsync(tables))
    for (const node of hosts.keys()) {
      assert.deepEqual(routedPlanOf(restored, node), routedPlanOf(tables, node))
      assert.deepEqual(restored.routedAddresses('a', node), tables.routedAddresses('a', node))
    }
    for (const task of tables.tasks()) assert.deepEqual(restored.task(task.handle)?.addresses, task.addresses)
    handovers += simulation.handovers
    heirs += simulation.heirs.size
  }
  t.ok(heirs >= 10, `${heirs} tasks took over an address`)
  t.ok(handovers >= 10, `blocks changed their node ${handovers} times`)
})
