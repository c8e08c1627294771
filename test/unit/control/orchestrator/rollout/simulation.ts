/**
 * The harness for rollout tests: the real store tables and planners, with simulated workers and time. The first word of a
 * task's command decides how the task behaves; see `nextReport`.
 */

import { releaseLevel } from '../../../../../lib/base/version.js'
import {
  arrivalOps,
  arrivalsOf,
  drainOps,
  opsAfterProbe,
  portProbeOf,
  redeployOps,
} from '../../../../../lib/control/orchestrator/index.js'
import { isMeantToRun, isServing } from '../../../../../lib/control/orchestrator/task-predicates.js'
import type { Node } from '../../../../../lib/model/nodes/node.js'
import { isUnready } from '../../../../../lib/model/spec/health.js'
import type { Service } from '../../../../../lib/model/spec/service.js'
import type { Rollout } from '../../../../../lib/model/tasks/rollout.js'
import { isTerminal, type Task, type TaskState } from '../../../../../lib/model/tasks/task.js'
import type { Op } from '../../../../../lib/protocol/store/command.js'
import { resolveServiceOps } from '../../../../../lib/protocol/store/resources/service/decide.js'
import { portWaitOf } from '../../../../../lib/protocol/store/resources/service/port-wait.js'
import type { StoreView } from '../../../../../lib/protocol/store/view.js'
import { BenchCluster, type NodeShape, type ServiceShape, specOf } from '../bench-cluster.js'

export interface Report {
  readonly state: TaskState
  readonly atMs: number
  readonly message?: string
}

/**
 * The next report of a task. `hangs` never gets healthy, `crashes` fails after 3 s, `exits` completes after 1 s, `missing` is
 * rejected, and `pulls` prepares for 5 minutes. `unready` never gets ready, and `wavers` is ready for 1 s only. `deaf` never
 * listens, and `late` does after 30 s. `streams` drains for 10 minutes. Further words limit that to the named nodes or slots.
 */
export function nextReport(view: StoreView, task: Task): Report | undefined {
  const node = view.node(task.node ?? '')
  if (node === undefined || node.state === 'down' || isTerminal(task.observed)) return undefined
  const [word, ...only] = view.spec(task.service, task.specVersion)?.task.command ?? []
  const kind = only.length === 0 || only.includes(node.name) || only.includes(String(task.slot)) ? word : 'good'
  const after = (ms: number, state: TaskState): Report => ({ state, atMs: task.observedAtMs + ms })
  if (!isMeantToRun(task)) return { state: 'shutdown', atMs: (task.stopAtMs ?? 0) + (kind === 'streams' ? 600_000 : 100) }
  if (task.observed === 'assigned') return after(kind === 'pulls' ? 300_000 : 100, kind === 'missing' ? 'rejected' : 'ready')
  if (task.observed === 'ready') return task.desired === 'running' ? after(0, 'starting') : undefined
  const unready = (ms: number): Report | undefined =>
    isUnready(task) ? undefined : { ...after(ms, task.observed), message: `not ready: no database` }
  if (kind === 'unready') return unready(100)
  if (kind === 'wavers' && task.observed === 'running') return unready(1_000)
  if (task.observed === 'starting') return kind === 'hangs' ? undefined : after(100, 'running')
  if (kind === 'exits') return after(1_000, 'complete')
  return kind === 'crashes' ? after(3_000, 'failed') : undefined
}

/** The operations for a graceful shutdown of a node: its tasks end, and it is marked down. */
export function stopOps(view: StoreView, node: string): readonly Op[] {
  const updates = [...view.tasksOfNode(node)].map(({ handle }) => ({
    task: handle,
    state: 'shutdown' as const,
    message: 'the peer stopped',
  }))
  return [
    { op: 'tasks.observe', updates },
    { op: 'node.status', id: node, state: 'down', message: 'stopped' },
  ]
}

/** What restoring a backup does to a service: its record stays, its tasks are gone, and no node has joined yet. */
export function restoreOps(view: StoreView, service: string): readonly Op[] {
  const tasks = [...view.tasksOfService(service)].map(({ handle }) => handle)
  return [
    { op: 'tasks.remove', tasks },
    ...[...view.nodes()].map(({ id }): Op => ({ op: 'node.status', id, state: 'down', message: '' })),
  ]
}

/** A port that the cluster chooses, which makes start-first the default. */
export const served = { ports: [{ name: 'http' }] }

export function running(command: string, shape: ServiceShape = {}): ServiceShape {
  return { ...shape, task: { ...shape.task, command: command.split(' ') } }
}

/** A cluster with the nodes n1, n2 and so on, and one service, `web`, whose command `first` was deployed 10 s ago. */
export class RolloutSimulation extends BenchCluster {
  readonly id = 'web000000000'
  readonly nodeIds: readonly string[]
  /** The fewest slots (replicas) that were serving at once, not counting the initial start. */
  leastServing = Number.POSITIVE_INFINITY
  /** The most tasks that had a process at once. */
  mostStarted = 0
  readonly #shape: ServiceShape

  constructor(
    shape: ServiceShape,
    {
      nodes = 3,
      first = 'v1',
      level = releaseLevel,
      ...node
    }: NodeShape & { nodes?: number; first?: string; level?: number } = {},
  ) {
    super({ level })
    this.#shape = shape
    this.nodeIds = Array.from({ length: nodes }, (_, index) => this.node(`n${index + 1}`, node))
    this.apply(
      ...resolveServiceOps(this.tables, [{ op: 'service.create', id: this.id, spec: specOf('web', running(first, shape)) }]),
    )
    this.run(10_000)
    this.leastServing = Number.POSITIVE_INFINITY
  }

  get web(): Service {
    return this.tables.service(this.id) as Service
  }

  get rollout(): Rollout {
    return this.web.rollout as Rollout
  }

  /** The command of each running task, by slot. */
  get serving(): readonly string[] {
    return this.running(this.id).map((task) => this.tables.spec(this.id, task.specVersion)?.task.command[0] ?? '')
  }

  specFor(command: string, shape: ServiceShape = {}) {
    return specOf('web', running(command, { ...this.#shape, ...shape }))
  }

  deploy(command: string, shape: ServiceShape = {}): this {
    const { id, tables } = this
    const spec = this.specFor(command, shape)
    this.apply(...resolveServiceOps(tables, [{ op: 'service.update', id, spec }, ...redeployOps(tables, id, spec)]))
    return this
  }

  named(name: string): Node {
    return this.tables.nodeByName(name) as Node
  }

  /** Drains a node. Tasks that no other node can take keep running for `holdMs`. */
  drain(name: string, holdMs?: number): this {
    const node = this.named(name)
    this.apply({ op: 'node.update', id: node.id, availability: 'drain' }, ...drainOps(node, undefined, holdMs))
    return this
  }

  steer(action: 'pause' | 'resume'): this {
    this.apply({ op: 'rollout.steer', id: this.id, action })
    return this
  }

  /** Lets time pass. Planners run only after a report, or at the time that they have asked for. */
  run(ms = 600_000): this {
    const endMs = this.nowMs + ms
    for (;;) {
      this.plan()
      const probeAtMs = this.#probe()
      const tasks = this.tasks(this.id)
      this.leastServing = Math.min(this.leastServing, new Set(tasks.filter(isServing).map(({ slot }) => slot)).size)
      this.mostStarted = Math.max(this.mostStarted, tasks.filter(({ observed }) => /starting|running/.test(observed)).length)
      const reports = [...this.tables.tasks()].flatMap((task) => {
        const report = nextReport(this.tables, task)
        return report === undefined ? [] : [{ message: `now ${report.state}`, ...report, task: task.handle }]
      })
      const nextMs = Math.min(this.wakeAtMs() ?? Number.POSITIVE_INFINITY, probeAtMs, ...reports.map(({ atMs }) => atMs))
      this.nowMs = Math.max(this.nowMs, Math.min(nextMs, endMs))
      if (nextMs > endMs) return this
      this.apply({ op: 'tasks.observe', updates: reports.filter(({ atMs }) => atMs <= this.nowMs) })
    }
  }

  /** Simulates one round of the leader's checks that new tasks accept connections. Returns when to plan and probe again. */
  #probe(): number {
    // `probe` lists the tasks whose port the leader would check for a new version. `moved` lists the replacements of tasks that
    // are changing nodes, which must listen before the old tasks stop.
    const { tables, web, nowMs } = this
    const probe = web && portWaitOf(tables, web) && portProbeOf(tables, web, nowMs, 0)
    const moved = web ? arrivalsOf(tables, web).map(({ task }) => task) : []
    if (probe === undefined && moved.length === 0) return Number.POSITIVE_INFINITY
    const listens = ({ specVersion, observedAtMs }: Task): boolean => {
      const [kind] = tables.spec(this.id, specVersion)?.task.command ?? []
      return kind !== 'deaf' && (kind !== 'late' || nowMs >= observedAtMs + 30_000)
    }
    const problems = probe?.tasks.map((task) => (listens(task) ? undefined : 'nobody listens')) ?? []
    const ops = [...(probe ? opsAfterProbe(tables, probe, problems) : []), ...arrivalOps(tables, web, moved.filter(listens))]
    if (ops.length === 0) return nowMs + Math.ceil(probe?.pauseMs ?? 200)
    this.apply(...ops)
    return nowMs
  }
}
