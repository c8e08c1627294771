/**
 * A property test of the orchestrator: after any sequence of faults and spec changes, the planners keep their invariants and
 * reach the desired state. `SKEIN_RUNS` sets the number of sequences.
 *
 * `BenchCluster` is a simulated cluster. Its `observe` reports a task's state, `obey` moves tasks to their desired states, and
 * `meantToRun` lists those that should run. A slot is one replica.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { isCurrent, planEnforcement, planReaping, planServices } from '../../../../lib/control/orchestrator/index.js'
import { provenMs } from '../../../../lib/control/orchestrator/shrink.js'
import { meetsConstraints } from '../../../../lib/model/spec/constraints.js'
import { hasEnded, isUnderWay } from '../../../../lib/model/tasks/rollout.js'
import { isTerminal, type Task, taskStateRank } from '../../../../lib/model/tasks/task.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { brokenInvariants } from '../../../../lib/protocol/store/invariants.js'
import { groupKeyOf } from '../../../../lib/scheduler/index.js'
import { BenchCluster, type ServiceShape } from '../../../unit/control/orchestrator/bench-cluster.js'
import { runPlanner } from '../../../unit/control/orchestrator/run-planner.js'
import { planPlacement } from '../../../unit/scheduler/plan-placement.js'

/**
 * A random event. Its numbers select among the existing objects. `reprogram` changes a service's command, and `replace` its
 * placement constraint.
 */
type Event =
  | { readonly type: 'down' | 'up' | 'unknown' | 'drain' | 'pause' | 'activate' | 'remove-node'; readonly node: number }
  | { readonly type: 'relabel'; readonly node: number; readonly zone: string }
  | { readonly type: 'add-node'; readonly cpus: number; readonly zone: string }
  | { readonly type: 'end'; readonly task: number; readonly state: 'failed' | 'rejected' | 'complete' | 'shutdown' }
  | { readonly type: 'scale'; readonly service: number; readonly replicas: number }
  | { readonly type: 'reprogram' | 'remove-service'; readonly service: number }
  | { readonly type: 'replace'; readonly service: number; readonly zone: string | undefined }
  | { readonly type: 'wait'; readonly ms: number }
  /** The leader loses leadership after committing only a prefix of its plan. */
  | { readonly type: 'cut'; readonly ops: number }
  /** Only every nth task makes progress for a while. */
  | { readonly type: 'slow'; readonly every: number }

interface DesiredService {
  readonly replicas: number
  readonly cpus: number
  readonly zone: string | undefined
  readonly maxPerNode: number
  readonly delayMs: number
  readonly program: number
}

const zone = fc.constantFrom('a', 'b')
const maybeZone = fc.option(zone, { nil: undefined })
const desired: fc.Arbitrary<DesiredService> = fc.record({
  replicas: fc.nat(5),
  cpus: fc.constantFrom(0, 0, 1),
  zone: maybeZone,
  maxPerNode: fc.constantFrom(0, 0, 2),
  delayMs: fc.constantFrom(0, 5_000),
  program: fc.constant(1),
})
const pick = fc.nat(20)
const event: fc.Arbitrary<Event> = fc.oneof(
  fc.record({
    type: fc.constantFrom('down' as const, 'up', 'up', 'unknown', 'drain', 'pause', 'activate', 'activate', 'remove-node'),
    node: pick,
  }),
  fc.record({ type: fc.constant('relabel' as const), node: pick, zone }),
  fc.record({ type: fc.constant('add-node' as const), cpus: fc.integer({ min: 1, max: 4 }), zone }),
  fc.record({
    type: fc.constant('end' as const),
    task: pick,
    state: fc.constantFrom('failed' as const, 'rejected', 'complete', 'shutdown'),
  }),
  fc.record({ type: fc.constant('end' as const), task: pick, state: fc.constant('failed' as const) }),
  fc.record({ type: fc.constant('scale' as const), service: pick, replicas: fc.nat(6) }),
  fc.record({ type: fc.constantFrom('reprogram' as const, 'remove-service'), service: pick }),
  fc.record({ type: fc.constant('replace' as const), service: pick, zone: maybeZone }),
  fc.record({ type: fc.constant('wait' as const), ms: fc.constantFrom(100, 5_000, 70_000) }),
  fc.record({ type: fc.constant('cut' as const), ops: fc.nat(3) }),
  fc.record({ type: fc.constant('slow' as const), every: fc.integer({ min: 2, max: 3 }) }),
)

function shapeOf({ replicas, cpus, zone, maxPerNode, delayMs, program }: DesiredService): ServiceShape {
  return {
    replicas,
    task: { command: [`v${program}`], ...(cpus > 0 && { resources: { reserve: { cpus } } }) },
    placement: { constraints: zone === undefined ? [] : [`node.labels.zone == ${zone}`], maxPerNode },
    restart: { delayMs },
  }
}

/** Applies events to a cluster and checks the invariants at every step. */
class Scenario {
  readonly cluster = new BenchCluster()
  readonly desiredServices = new Map<string, DesiredService>()
  #nodes = 0

  addNode(cpus: number, zone: string): void {
    this.cluster.node(`n${String.fromCharCode(97 + this.#nodes++)}`, { cpus, labels: { zone } })
  }

  addService(desired: DesiredService): void {
    const id = this.cluster.service(`s${String.fromCharCode(97 + this.desiredServices.size)}`, shapeOf(desired))
    this.desiredServices.set(id, desired)
  }

  happens(event: Event): void {
    const { cluster } = this
    const nodes = [...cluster.tables.nodes()]
    const node = 'node' in event ? nodes[event.node % nodes.length]?.id : undefined
    const services = [...cluster.tables.services()]
    const service = 'service' in event ? services[event.service % services.length]?.id : undefined
    switch (event.type) {
      case 'down':
      case 'unknown':
        if (node !== undefined) cluster.nodeState(node, event.type)
        break
      case 'up':
        if (node !== undefined) cluster.nodeState(node, 'ready')
        break
      case 'drain':
      case 'pause':
      case 'activate':
        if (node !== undefined) {
          cluster.apply({ op: 'node.update', id: node, availability: event.type === 'activate' ? 'active' : event.type })
        }
        break
      case 'remove-node':
        if (node !== undefined && nodes.length > 1) cluster.apply({ op: 'node.remove', id: node })
        break
      case 'relabel':
        if (node !== undefined) cluster.apply({ op: 'node.update', id: node, labels: { zone: event.zone } })
        break
      case 'add-node':
        this.addNode(event.cpus, event.zone)
        break
      case 'end':
        this.#end(event.task, event.state)
        break
      case 'scale':
        this.#change(service, { replicas: event.replicas })
        break
      case 'reprogram':
        this.#change(service, { program: (this.desiredServices.get(service ?? '')?.program ?? 0) + 1 })
        break
      case 'replace':
        this.#change(service, { zone: event.zone })
        break
      case 'remove-service':
        if (service !== undefined) cluster.apply({ op: 'service.remove', id: service })
        break
      case 'wait':
        cluster.nowMs += event.ms
        break
      case 'cut':
        this.#applyAndCheck(runPlanner(planServices, cluster.tables, cluster.nowMs).ops.slice(0, event.ops))
        return
      case 'slow':
        this.pass()
        cluster.obey(({ handle }) => handle % event.every === 0)
        break
    }
    this.pass()
  }

  #change(service: string | undefined, change: Partial<DesiredService>): void {
    const desired = service === undefined ? undefined : this.desiredServices.get(service)
    if (service === undefined || desired === undefined) return
    this.desiredServices.set(service, { ...desired, ...change })
    this.cluster.update(service, shapeOf({ ...desired, ...change }))
  }

  /** The desired state. After a rollback, the replica count and the zone come from the restored spec. */
  #desiredOf(id: string): DesiredService {
    const [desired, service] = [this.desiredServices.get(id) as DesiredService, this.cluster.tables.service(id)]
    if (service?.rollout?.rollback === undefined) return desired
    return { ...desired, replicas: service.spec.mode?.replicas ?? 0, zone: service.spec.placement?.constraints?.[0]?.at(-1) }
  }

  #end(index: number, state: 'failed' | 'rejected' | 'complete' | 'shutdown'): void {
    const placed = [...this.cluster.tables.tasks()].filter(({ node, observed }) => node !== undefined && !isTerminal(observed))
    const task = placed[index % placed.length]
    if (task !== undefined) this.cluster.observe(task, state)
  }

  /** Runs every planner once. Returns true if any planner produced operations. */
  pass(): boolean {
    const { cluster } = this
    let busy = false
    for (const plan of [
      () => runPlanner(planEnforcement, cluster.tables, cluster.nowMs).ops,
      () => runPlanner(planServices, cluster.tables, cluster.nowMs).ops,
      () => planPlacement(cluster.tables, cluster.nowMs).ops,
      () => runPlanner(planReaping, cluster.tables, cluster.nowMs).ops,
    ]) {
      const ops = plan()
      busy ||= ops.length > 0
      this.#applyAndCheck(ops)
      // A step of a rollout may allow the next one at once.
      for (let steps = 0; ops.length > 0 && steps < 4; steps++) {
        const next = plan()
        if (next.length === 0) break
        this.#applyAndCheck(next)
      }
      if (ops.length > 0) assert.deepEqual(plan(), [], 'planning again yields no operations')
    }
    this.#checkSlots()
    return busy
  }

  #applyAndCheck(ops: readonly Op[]): void {
    for (const op of ops) this.#checkHandOver(op)
    if (ops.length > 0) this.cluster.apply(...ops)
    assert.deepEqual(brokenInvariants(this.cluster.tables), [])
  }

  /** A task starts only when its predecessors have ended, are unreachable, or have had a minute to stop. */
  #checkHandOver(op: Op): void {
    const { tables, nowMs } = this.cluster
    const starting =
      op.op === 'tasks.desire' && op.desired === 'running'
        ? op.tasks.map((handle) => tables.task(handle) as Task)
        : op.op === 'tasks.create' && op.desired === 'running'
          ? this.cluster
              .tasks(op.service)
              .filter(({ slot }) => slot >= op.slotFrom && slot <= op.slotTo)
              .map((task) => ({ ...task, generation: Number.POSITIVE_INFINITY, createdAtMs: nowMs }))
          : []
    for (const { service, slot, generation, createdAtMs } of starting) {
      for (const other of this.cluster.inSlot(service, slot)) {
        if (other.generation >= generation || isTerminal(other.observed) || other.node === undefined) continue
        const node = tables.node(other.node)
        assert.ok(
          node === undefined || node.state === 'down' || nowMs >= createdAtMs + 60_000,
          `slot ${slot} starts another task while ${other.generation} may still run`,
        )
      }
    }
  }

  /**
   * Checks that each service has one slot per replica, and that no slot has more tasks meant to run than allowed. `mayComeBack`
   * lists the tasks on down nodes that would continue if their node returned.
   */
  #checkSlots(): void {
    for (const service of this.cluster.tables.services()) {
      const slots = new Map<number, number>()
      for (const { slot } of this.cluster.meantToRun(service.id)) slots.set(slot, (slots.get(slot) ?? 0) + 1)
      for (const [slot, tasks] of slots) assert.ok(tasks <= 2, `slot ${slot} has ${tasks} tasks that should run`)
      for (const { slot, specVersion } of this.cluster.mayComeBack(service.id))
        assert.ok(
          !this.cluster.running(service.id).some((task) => task.slot === slot && task.specVersion === specVersion),
          `slot ${slot} has a task that runs, and waits for one on a node that is down`,
        )
      const count = slots.size + this.#countDelayedSlots(service.id, slots)
      const replicas = this.#desiredOf(service.id).replicas
      // A scale-down may wait for `provenMs` to see which new tasks are stable.
      const mayHaveMore = this.cluster.nowMs < service.updatedAtMs + provenMs
      assert.ok(count === replicas || (count > replicas && mayHaveMore), `${count} slots, wished for are ${replicas}`)
    }
  }

  /** Empty slots whose last attempt ended during its restart delay. Their next task is created when that delay ends. */
  #countDelayedSlots(service: string, filledSlots: ReadonlyMap<number, number>): number {
    const last = new Map<number, Task>()
    for (const task of this.cluster.tasks(service)) if (task.desired !== 'remove') last.set(task.slot, task)
    return [...last.values()].filter(
      ({ slot, observed, startAfterMs = 0 }) =>
        !filledSlots.has(slot) && isTerminal(observed) && startAfterMs > this.cluster.nowMs,
    ).length
  }

  /** Lets the cluster converge without further faults, advancing time as the planners request. */
  converge(): void {
    const { cluster } = this
    // A new version passes its monitor period only on a node that responds.
    for (const { id, state } of [...cluster.tables.nodes()]) if (state === 'unknown') cluster.nodeState(id, 'ready')
    for (let round = 0; ; round++) {
      assert.ok(round < 500, 'the cluster converges')
      const planned = this.pass()
      const acted = cluster.obey()
      if (planned || acted) continue
      const wakeAtMs = cluster.wakeAtMs()
      // Skip the 24-hour orphan timer, which does not affect convergence.
      if (wakeAtMs === undefined || wakeAtMs > cluster.nowMs + 3_600_000) return
      cluster.nowMs = wakeAtMs
    }
  }

  /**
   * Checks the final state: each replica runs the current spec on a suitable node or has a reason not to, removed tasks are gone,
   * and no node is overcommitted. A service with an unfinished rolling update is skipped.
   */
  checkConverged(): void {
    const { cluster } = this
    const { explanations } = planPlacement(cluster.tables, cluster.nowMs)
    for (const service of cluster.tables.services()) {
      const { replicas, zone, cpus, maxPerNode } = this.#desiredOf(service.id)
      const { rollout } = service
      const isRolloutUnfinished = rollout !== undefined && !hasEnded(rollout)
      const hasNode = [...cluster.tables.nodes()].some(({ state }) => state === 'ready')
      assert.ok(!isUnderWay(rollout) || replicas === 0 || !hasNode, 'every rollout ends or pauses')
      if (isRolloutUnfinished) continue
      const meantToRun = cluster.meantToRun(service.id)
      const waiting = meantToRun.filter(({ observed }) => observed !== 'running')
      for (const task of waiting) {
        // A node that has not yet registered with a new leader keeps its tasks, whatever state they are in.
        if (task.node !== undefined) continue
        assert.ok(explanations.has(groupKeyOf(task)), `${task.observed} without a reason`)
      }
      const open = [...cluster.tables.nodes()].filter(
        (node) => node.state === 'ready' && node.availability === 'active' && (zone === undefined || node.labels.zone === zone),
      )
      if (open.length > 0 && cpus === 0 && maxPerNode === 0) {
        assert.equal(
          meantToRun.filter(({ node }) => node !== undefined).length,
          replicas,
          'all are placed when nothing forbids it',
        )
      }
      if (waiting.length > 0) continue
      for (const task of meantToRun) {
        if (!isCurrent(cluster.tables, task)) {
          assert.deepEqual(
            this.#nodesFor(task),
            [],
            'a task is of an earlier version only while no node could take its successor',
          )
          continue
        }
        const node = cluster.tables.node(task.node as string)
        assert.ok(node !== undefined && node.state !== 'down' && node.availability !== 'drain')
        const { placement } = cluster.tables.spec(service.id, service.specVersion) ?? {}
        assert.ok(node.availability === 'pause' || node.state !== 'ready' || meetsConstraints(node, placement?.constraints ?? []))
      }
    }
    for (const task of cluster.tables.tasks()) {
      assert.ok(cluster.tables.service(task.service) !== undefined || this.#onDownNode(task), 'nothing outlives its service')
      assert.ok(taskStateRank(task.desired) < taskStateRank('remove') || this.#onDownNode(task), 'what is to be removed is gone')
    }
    for (const node of cluster.tables.nodes()) {
      const tasks = [...cluster.tables.tasksOfNode(node.id)].filter(({ observed }) => !isTerminal(observed))
      const used = tasks.reduce(
        (sum, { service, specVersion }) => sum + (cluster.tables.spec(service, specVersion)?.task.reserve.cpuNanos ?? 0),
        0,
      )
      assert.ok(used <= (node.description?.resources.cpuNanos ?? 0), 'no node is given more than it has')
    }
  }

  /** Nodes that have capacity for the present version in place of this task. */
  #nodesFor(replaced: Task): readonly string[] {
    const { tables } = this.cluster
    const { zone, cpus, maxPerNode } = this.#desiredOf(replaced.service)
    const open = [...tables.nodes()].filter(({ state, availability, labels }) => {
      return state === 'ready' && availability === 'active' && (zone === undefined || labels.zone === zone)
    })
    const hasCapacity = open.filter(({ id, description }) => {
      const others = [...tables.tasksOfNode(id)].filter((task) => task !== replaced && !isTerminal(task.observed))
      const used = others.reduce(
        (sum, each) => sum + (tables.spec(each.service, each.specVersion)?.task.reserve.cpuNanos ?? 0),
        0,
      )
      const same = others.filter((each) => each.service === replaced.service && isCurrent(tables, each)).length
      return used + cpus * 1e9 <= (description?.resources.cpuNanos ?? 0) && (maxPerNode === 0 || same < maxPerNode)
    })
    return hasCapacity.map(({ id }) => id)
  }

  #onDownNode({ node }: Task): boolean {
    return node !== undefined && this.cluster.tables.node(node)?.state === 'down'
  }

  /** A service placed now is spread evenly over the nodes that take it. */
  checkSpread(): void {
    const { cluster } = this
    const fresh: DesiredService = { replicas: 7, cpus: 0, zone: undefined, maxPerNode: 0, delayMs: 0, program: 1 }
    this.addService(fresh)
    this.converge()
    const id = [...this.desiredServices.keys()].at(-1) as string
    const open = [...cluster.tables.nodes()].filter(({ state, availability }) => state === 'ready' && availability === 'active')
    if (open.length === 0) return
    const counts = open.map((node) => cluster.running(id).filter((task) => task.node === node.id).length)
    assert.equal(
      counts.reduce((sum, count) => sum + count, 0),
      7,
    )
    assert.ok(Math.max(...counts) - Math.min(...counts) <= 1)
  }
}

t.test('a quarantine that ends without a restart delay starts the next task in the same plan', async (t) => {
  // A task whose nodes keep dying right after its start is quarantined: its next attempt is delayed by ten minutes.
  const scenario = new Scenario()
  scenario.addNode(1, 'a')
  scenario.addNode(1, 'a')
  scenario.addService({ replicas: 1, cpus: 0, zone: undefined, maxPerNode: 0, delayMs: 0, program: 1 })
  scenario.pass()
  scenario.happens({ type: 'down', node: 0 })
  scenario.happens({ type: 'down', node: 1 })
  scenario.happens({ type: 'end', task: 0, state: 'failed' })
  t.match([...scenario.cluster.tables.tasks()].at(-1), { generation: 4, desired: 'running' })
})

t.test('after any events, planning is idempotent, safe at every step, and reaches the desired state', async () => {
  const node = fc.record({ cpus: fc.integer({ min: 1, max: 4 }), zone })
  await fc.assert(
    fc.property(
      fc.array(node, { minLength: 1, maxLength: 4 }),
      fc.array(desired, { minLength: 1, maxLength: 3 }),
      fc.array(event, { maxLength: 30, size: 'max' }),
      (nodes, desiredServices, events) => {
        const scenario = new Scenario()
        for (const { cpus, zone } of nodes) scenario.addNode(cpus, zone)
        for (const each of desiredServices) scenario.addService(each)
        for (const each of events) scenario.happens(each)
        scenario.converge()
        scenario.checkConverged()
        assert.equal(scenario.pass(), false, 'nothing is planned after convergence')
        scenario.checkSpread()
      },
    ),
    { numRuns: Number(process.env.SKEIN_RUNS ?? 200), ...(!process.env.SKEIN_RUNS && { seed: 25 }) },
  )
})
