/**
 * The harness for orchestrator tests: a simulated cluster with the real store tables and planners (the pure functions from the
 * tables to operations). There is no Raft, network or worker: the test sets the time and reports the task states. A slot is one
 * replica, and its tasks are numbered by generation.
 */

import { isSkeinError } from '../../../../lib/base/errors.js'
import { firstReleaseOf, releaseLevel } from '../../../../lib/base/version.js'
import {
  isAway,
  type NodeSilence,
  type Planner,
  planEnforcement,
  planReaping,
  planRebalances,
  planServices,
} from '../../../../lib/control/orchestrator/index.js'
import { defaultClusterSettings } from '../../../../lib/model/cluster.js'
import { ownSoftware } from '../../../../lib/model/level.js'
import type { Node } from '../../../../lib/model/nodes/node.js'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import { type Task, type TaskState, taskStateRank } from '../../../../lib/model/tasks/task.js'
import { applyCommand } from '../../../../lib/protocol/store/apply.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { LeaderTime } from '../../../../lib/protocol/store/leader-time.js'
import { Tables } from '../../../../lib/protocol/store/tables.js'
import { unreplacedTasks } from '../../../../lib/scheduler/reserved-capacity.js'
import { someAccess } from '../../protocol/store/access.js'
import { planPlacement } from '../../scheduler/plan-placement.js'
import { runPlanner } from './run-planner.js'

export interface NodeShape {
  readonly cpus?: number
  readonly memoryBytes?: number
  readonly labels?: Readonly<Record<string, string>>
  readonly drivers?: readonly string[]
  readonly role?: Node['role']
  readonly hostname?: string
  readonly os?: string
  readonly arch?: string
  readonly generic?: Readonly<Record<string, number>>
  /** The feature level that the node's release supports. Default: that of this release. */
  readonly supports?: number
}

export type ServiceShape = Omit<ServiceSpec, 'task' | 'name'> &
  Partial<Pick<ServiceSpec, 'task' | 'name'>> & { readonly replicas?: number }

export class BenchCluster {
  readonly tables = new Tables()
  #monotonicMs = 0
  #wallOffsetMs = 1_000_000
  readonly #time = new LeaderTime({ now: () => this.#monotonicMs, wallMs: () => this.#monotonicMs + this.#wallOffsetMs })
  /** The milliseconds since the leader last replied to a node. Tests of self-fencing replace it. */
  silence: NodeSilence = () => 0
  readonly #services: Planner = (view, nowMs) => planServices(view, nowMs, this.silence)
  readonly #reaping: Planner = (view, nowMs) => planReaping(view, nowMs, this.silence)
  #index = 0

  /**
   * `taskHistory` is the number of ended tasks kept for each slot. `level` is the cluster's feature level. Only tests of upgrades
   * and of old stored data set it.
   */
  constructor({ taskHistory = defaultClusterSettings.taskHistory, level = releaseLevel } = {}) {
    const settings = { ...defaultClusterSettings, taskHistory }
    this.apply({ op: 'cluster.found', id: 'cluster00000', access: someAccess, settings }, { op: 'cluster.level', level })
  }

  /** The leader's time. Assigning a later time lets the difference pass. */
  get nowMs(): number {
    return this.#time.now()
  }

  set nowMs(atMs: number) {
    this.#monotonicMs += Math.max(0, atMs - this.nowMs)
  }

  /** Moves the wall clock in either direction while no time passes. */
  shiftWallClock(byMs: number): void {
    this.#wallOffsetMs += byMs
  }

  /** Applies operations as one command; a refusal is an error. */
  apply(...ops: readonly Op[]): void {
    this.#index++
    const command = { requestId: `r${this.#index}`, atMs: this.nowMs, by: 'test', ops }
    const { outcome } = applyCommand(this.tables, command, this.#index)
    if (!outcome.ok) throw new Error(`${outcome.code}: ${outcome.message}`)
  }

  /** Adds a ready node; its id is the name, filled up to 12 characters. */
  node(name: string, { cpus = 8, memoryBytes = 8 * 2 ** 30, labels = {}, role = 'worker', ...rest }: NodeShape = {}): string {
    const id = name.padEnd(12, '0')
    this.apply({ op: 'node.create', id, name, role, availability: 'active', labels, address: `${name}:1`, raftId: undefined })
    const description = {
      hostname: rest.hostname ?? `host-${name}`,
      os: rest.os ?? 'linux',
      arch: rest.arch ?? 'x64',
      pid: 1,
      resources: { cpuNanos: cpus * 1e9, memoryBytes },
      drivers: [...(rest.drivers ?? ['process'])],
      ...(rest.generic && { generic: rest.generic }),
      software: rest.supports === undefined ? ownSoftware : { version: firstReleaseOf(rest.supports), level: rest.supports },
    }
    this.apply({ op: 'node.status', id, state: 'ready', message: 'registered', description })
    return id
  }

  nodes(count: number, shape: NodeShape = {}): string[] {
    return Array.from({ length: count }, (_, index) => this.node(`n${index}`, shape))
  }

  nodeState(id: string, state: Node['state']): void {
    this.apply({ op: 'node.status', id, state, message: `now ${state}` })
  }

  /** Adds a service; its id is the name, filled up to 12 characters. */
  service(name: string, shape: ServiceShape = {}): string {
    const id = name.padEnd(12, '0')
    this.apply({ op: 'service.create', id, spec: specOf(name, shape) })
    return id
  }

  update(id: string, shape: ServiceShape): void {
    this.apply({ op: 'service.update', id, spec: specOf(this.tables.service(id)?.spec.name ?? id, shape) })
  }

  /** Records a task's state as if its node had reported it. */
  observe(task: Task, state: TaskState, message = `now ${state}`): void {
    this.apply({ op: 'tasks.observe', updates: [{ task: task.handle, state, message }] })
  }

  tasks(service: string): Task[] {
    return [...this.tables.tasksOfService(service)]
  }

  /** Tasks that should run, by slot. Excludes tasks on down nodes that may return. */
  meantToRun(service: string): Task[] {
    return this.tasks(service).filter(
      (task) => taskStateRank(task.desired) <= taskStateRank('running') && !isAway(this.tables, task),
    )
  }

  /** Tasks on down nodes that continue if their node returns. */
  mayComeBack(service: string): Task[] {
    return this.tasks(service).filter(
      (task) => taskStateRank(task.desired) <= taskStateRank('running') && isAway(this.tables, task),
    )
  }

  running(service: string): Task[] {
    return this.meantToRun(service).filter((task) => task.observed === 'running')
  }

  inSlot(service: string, slot: number): Task[] {
    return [...this.tables.tasksOfSlot(service, slot)]
  }

  /** `slot.generation desired observed` of every task, for tables of expectations. */
  picture(service: string): string[] {
    return this.tasks(service).map(({ slot, generation, desired, observed }) => `${slot}.${generation} ${desired} ${observed}`)
  }

  /** Returns the service planner's operations without applying them. */
  planOnly(): readonly Op[] {
    return runPlanner(this.#services, this.tables, this.nowMs).ops
  }

  /** Plans services once, applies the operations and returns them. */
  planServices(): readonly Op[] {
    const ops = this.planOnly()
    if (ops.length > 0) this.apply(...ops)
    return ops
  }

  /** Runs all planners once, in the reconciler's order, and applies each plan. */
  pass(): readonly Op[] {
    const done: Op[] = []
    const carryOut = (ops: readonly Op[]): void => {
      if (ops.length > 0) this.apply(...ops)
      done.push(...ops)
    }
    carryOut(runPlanner(planEnforcement, this.tables, this.nowMs).ops)
    carryOut(runPlanner(this.#services, this.tables, this.nowMs).ops)
    carryOut(planPlacement(this.tables, this.nowMs).ops)
    carryOut(runPlanner(planRebalances, this.tables, this.nowMs).ops)
    carryOut(runPlanner(this.#reaping, this.tables, this.nowMs).ops)
    return done
  }

  /** Plans until nothing is left to do; more than `passesMax` passes are a bug. */
  plan(passesMax = 10): void {
    for (let pass = 0; this.pass().length > 0; pass++) {
      if (pass >= passesMax) throw new Error(`still planning after ${passesMax} passes`)
    }
    // Also check that no ended task still reserves capacity for a replacement.
    const steps = unreplacedTasks(this.tables, Number.POSITIVE_INFINITY)
    let step = steps.next()
    while (!step.done) step = steps.next()
    if (step.value.length > 0) throw new Error('an ended task keeps its room after planning has come to rest')
  }

  /** Like `pass`, but leaves out the operations that only keep the records of rollouts and good versions. */
  passOverTasks(): readonly Op[] {
    return this.pass().filter(({ op }) => !op.startsWith('rollout.') && op !== 'service.proved')
  }

  /** Plans and moves tasks on live nodes to their desired states until nothing changes. Time does not advance. */
  settle(roundsMax = 50): void {
    for (let round = 0; ; round++) {
      this.plan()
      if (!this.obey()) return
      if (round >= roundsMax) throw new Error(`not quiet after ${roundsMax} rounds`)
    }
  }

  /** Like `settle`, but also advances to the planners' wake times, by at most `ms` in total. */
  settleWithin(ms = 60_000): void {
    const endMs = this.nowMs + ms
    for (;;) {
      this.settle()
      const atMs = this.wakeAtMs()
      if (atMs === undefined || atMs > endMs) return
      this.nowMs = atMs
    }
  }

  /** Moves the tasks that `does` selects to their desired states. Returns false if no task changed. */
  obey(does: (task: Task) => boolean = () => true): boolean {
    let acted = false
    for (const task of [...this.tables.tasks()]) {
      if (!does(task)) continue
      const next = this.#nextState(task)
      if (next === undefined) continue
      this.observe(task, next)
      acted = true
    }
    return acted
  }

  #nextState(task: Task): TaskState | undefined {
    const node = task.node === undefined ? undefined : this.tables.node(task.node)
    if (node === undefined || node.state === 'down') return undefined
    if (taskStateRank(task.observed) > taskStateRank('running')) return undefined
    if (taskStateRank(task.desired) >= taskStateRank('shutdown')) return 'shutdown'
    if (task.desired === 'ready') return taskStateRank(task.observed) < taskStateRank('ready') ? 'ready' : undefined
    return task.observed === 'running' ? undefined : 'running'
  }

  /** Earliest time a planner wants to check again. */
  wakeAtMs(): number | undefined {
    const times = [this.#services, planRebalances, this.#reaping].map(
      (planner) => runPlanner(planner, this.tables, this.nowMs).wakeAtMs,
    )
    const known = times.filter((time) => time !== undefined)
    return known.length === 0 ? undefined : Math.min(...known)
  }
}

export function specOf(name: string, { replicas = 1, task = { command: ['true'] }, ...rest }: ServiceShape): ServiceSpec {
  return { name, mode: { replicas }, task, ...rest }
}

/** Calls `action` and returns the code of the validation error that it throws. */
export function codeOf(action: () => unknown): string | undefined {
  try {
    action()
    return undefined
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC')) return error.code
    throw error
  }
}
