/**
 * One state of the orchestrator's model checker, which the search can save and restore. It has the store's real tables, and an
 * "environment" with the facts that they lack: the true state of hosts and engines, and the leader's memory.
 *
 * A "program" is the command of one service version. It names the behaviour and the version, such as `good1` or `hangs2`. A
 * "disturbance" is an injected command or fault.
 */
import { ownSoftware } from '../../../lib/model/level.js'
import type { Node } from '../../../lib/model/nodes/node.js'
import type { Service } from '../../../lib/model/spec/service.js'
import type { ObservationGap } from '../../../lib/model/tasks/reports.js'
import { isTerminal, type Task, type TaskState, taskId } from '../../../lib/model/tasks/task.js'
import { tryApplyOps } from '../../../lib/protocol/store/apply.js'
import type { Op } from '../../../lib/protocol/store/command.js'
import { StoreDraft } from '../../../lib/protocol/store/draft.js'
import { resolveServiceOps } from '../../../lib/protocol/store/resources/service/decide.js'
import type { StoreRow } from '../../../lib/protocol/store/rows.js'
import type { Tables } from '../../../lib/protocol/store/tables.js'
import { BenchCluster, specOf } from '../../unit/control/orchestrator/bench-cluster.js'
import { createRouted, report } from '../runtime/routed/support.js'
import type { Scope } from './scopes.js'

export const [webId, migrationId] = ['web000000000', 'migrate00000']

/** Thrown when the orchestrator breaks a checked property. */
export class Violation extends Error {}
/** Thrown when the store refuses a command. */
export class RejectionViolation extends Violation {}

type By<Value> = Readonly<Record<string, Value | undefined>>

/** Its values are replaced and never changed, so that snapshots can share them. */
export interface ModelEnvironment {
  /** Since when a host has been unresponsive, by node id. */
  readonly lost: By<number>
  /** Since when an engine has been unreachable, by node id. */
  readonly away: By<number>
  /** Until when a restarting engine rejects tasks, by node id. */
  readonly rejecting: By<number>
  /** The period in which a task could not be observed because its engine was unreachable, by task id. */
  readonly gaps: By<ObservationGap>
  /** The programs that have run for a whole monitor period. */
  readonly passed: readonly string[]
  /** The programs that the store has recorded as good. */
  readonly good: readonly string[]
  /** The programs whose tasks a disturbance has ended. A crash counts twice, and two entries excuse a failed rollout. */
  readonly blamed: readonly string[]
  /** The replicas that may depend on an untested version, as `VERSION SLOT`. Normally only the one that tries it first may. */
  readonly excusedSlots: readonly string[]
  /** How the migration of each program has ended. */
  readonly migrations: By<'complete' | 'cancelled'>
  /** Since when a slot has been down without an excuse, by its number. */
  readonly downSince: By<number>
  /** The slots that were down when the last deploy came. */
  readonly downAtDeploy: readonly number[]
  /** Set until the workers have registered with a new leader. */
  readonly electedAtMs: number | undefined
  /** When the planners want to run again. */
  readonly wakeAtMs: number
  /** The disturbances so far. A number stands for that many progress steps. */
  readonly history: readonly (string | number)[]
}

export interface Snapshot {
  readonly rows: ReadonlyMap<string, StoreRow>
  readonly nowMs: number
  readonly environment: ModelEnvironment
}

export class State {
  readonly scope: Scope
  readonly tables: Tables
  nowMs: number
  environment: ModelEnvironment = {
    ...{ lost: {}, away: {}, rejecting: {}, gaps: {}, migrations: {}, downSince: {}, downAtDeploy: [] },
    ...{ passed: [], good: ['good1'], blamed: [], excusedSlots: [], electedAtMs: undefined, wakeAtMs: 0, history: [] },
  }
  /** Counts the commands that do more than record a rollout's step. */
  commands = 0
  #rows: Map<string, StoreRow>
  #programs: string[] = []
  #tasks: readonly Task[] | undefined

  constructor(scope: Scope) {
    const { nodes = 3, level = ownSoftware.level, shape } = scope
    const cluster = new BenchCluster({ level })
    for (let at = 1; at <= nodes; at++) cluster.node(`n${at}`, { drivers: ['process', 'docker'] })
    if (scope.isRouted) createRouted(cluster, 'net', '10.192.0.0/20')
    for (const { id } of scope.isRouted ? [...cluster.tables.nodes()] : []) report(cluster, id)
    this.scope = scope
    this.tables = cluster.tables
    this.nowMs = cluster.nowMs
    this.#rows = new Map(
      [...this.tables.rows()].filter(({ kind }) => kind !== 'request' && kind !== 'event').map((row) => [keyOf(row), row]),
    )
    const command = ['good1']
    if (scope.hasMigration)
      this.apply({ op: 'service.create', id: migrationId, spec: { name: 'migrate', mode: { job: {} }, task: { command } } })
    const update = { ...shape.update, monitorMs: 5_000, ...(shape.routes && { skipPortCheck: true }) }
    this.apply({ op: 'service.create', id: webId, spec: specOf('web', { ...shape, update, task: { ...shape.task, command } }) })
    for (const [at, name] of (scope.peers ?? []).entries()) {
      const dependsOn = [{ service: scope.peers?.[at - 1] ?? 'web' }]
      this.apply({ op: 'service.create', id: name.padEnd(12, '0'), spec: { ...this.service.spec, name, dependsOn } })
    }
    if (!scope.isBusy) return
    // Stub the lease and queue tables, so that the first task always appears to be running a queue job.
    const ofService = () => this.live.filter(({ handle }) => handle === 1).map((task) => ({ task: taskId(task) }))
    Object.assign(this.tables.leases, { ofService })
    Object.assign(this.tables.queues, { heldBy: () => [{ atMs: 0 }] })
  }

  get service(): Service {
    return this.tables.service(webId) as Service
  }

  get replicas(): number {
    return this.tables.spec(webId, this.service.specVersion)?.mode.replicas ?? 0
  }

  /** The tasks of `web`. */
  get tasks(): readonly Task[] {
    this.#tasks ??= [...this.tables.tasksOfService(webId)]
    return this.#tasks
  }

  get live(): readonly Task[] {
    return this.tasks.filter(isLive)
  }

  /** Includes the tasks of the migration and of the peer services. */
  get allLive(): readonly Task[] {
    return (this.scope.hasMigration ?? this.scope.peers) ? [...this.tables.tasks()].filter(isLive) : this.live
  }

  /** Such as `hangs2`. Takes a task, the service or one of its versions. */
  programOf({ specVersion, service = webId }: { readonly specVersion: number; readonly service?: string }): string {
    const known = service === webId ? this.#programs : []
    known[specVersion] ??= this.tables.spec(service, specVersion)?.task.command[0] ?? ''
    return known[specVersion]
  }

  nodeOf({ node = '' }: Task): Node | undefined {
    return this.tables.node(node)
  }

  isFaulty(node = ''): boolean {
    return (this.environment.lost[node] ?? this.environment.away[node]) !== undefined
  }

  set(environment: Partial<ModelEnvironment>): void {
    this.environment = { ...this.environment, ...environment }
  }

  recordFact<Field extends 'lost' | 'away' | 'rejecting' | 'gaps' | 'migrations'>(
    field: Field,
    key: string,
    value: ModelEnvironment[Field][string],
  ): void {
    this.set({ [field]: { ...this.environment[field], [key]: value } })
  }

  /** Applies one command, without the events and the request log, which no planner reads. */
  apply(...ops: readonly Op[]): void {
    const decided = resolveServiceOps(this.tables, ops)
    const draft = new StoreDraft(this.tables, ++this.tables.version, { atMs: this.nowMs, by: 'test' })
    const outcome = tryApplyOps(draft, decided)
    if (!outcome.ok) throw new RejectionViolation(`apply refuses: ${outcome.message}`)
    for (const row of draft.previous) this.#rows.set(keyOf(row), this.tables.read(row))
    if (ops.some(({ op }) => op !== 'rollout.step')) this.commands++
    this.#tasks = undefined
  }

  observe({ handle }: Task, state: TaskState, message: string = state): void {
    this.apply({ op: 'tasks.observe', updates: [{ task: handle, state, message }] })
  }

  mark(id: string, state: Node['state'], message: string = state): void {
    this.apply({ op: 'node.status', id, state, message })
  }

  save(): Snapshot {
    return { rows: new Map(this.#rows), nowMs: this.nowMs, environment: this.environment }
  }

  /** Writes only the rows that differ. The version keeps rising, because the planners cache by it. */
  restore({ rows, nowMs, environment }: Snapshot): void {
    for (const [key, row] of this.#rows)
      if (row.record !== undefined && (row.kind === 'task' ? rows.get(key) !== row : !rows.has(key)))
        this.tables.write({ ...row, record: undefined } as StoreRow)
    for (const [key, row] of rows) if (this.#rows.get(key) !== row) this.tables.write(row)
    this.tables.version++
    this.#rows = new Map(rows)
    this.#programs = []
    this.#tasks = undefined
    this.nowMs = nowMs
    this.environment = environment
  }
}

function keyOf({ kind, key }: StoreRow): string {
  return `${kind} ${key}`
}

function isLive({ observed }: Task): boolean {
  return !isTerminal(observed)
}
