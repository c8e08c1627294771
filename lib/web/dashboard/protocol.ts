/** What the dashboard's server and its page exchange. Streams carry one JSON value a line. */

export type Access = 'read' | 'operate'
export type Tone = 'ok' | 'busy' | 'warn' | 'bad' | 'off'

export interface Amounts {
  readonly cpus: number
  readonly memoryBytes: number
}

export interface StatusRow {
  readonly id: string
  /** The name of the manager that answered. */
  readonly via: string
  readonly leader: string | undefined
  readonly term: number
  readonly voters: number
  readonly reachable: number
  readonly mayLose: number
}

export interface NodeRow {
  readonly id: string
  readonly name: string
  readonly role: 'manager' | 'learner' | 'worker'
  readonly state: string
  readonly availability: string
  readonly why: string
  /** A runtime driver can take no new task, for the reason in `why`. */
  readonly hasDriverTrouble: boolean
  readonly address: string
  readonly labels: readonly string[]
  readonly capacity: Amounts
  readonly reserved: Amounts
  readonly load: { readonly cpu: number; readonly memoryFreeBytes: number; readonly lagMs: number } | undefined
}

export interface ServiceRow {
  readonly id: string
  readonly name: string
  readonly mode: string
  /** The image, or the command. */
  readonly runs: string
  readonly labels: readonly string[]
  readonly version: number
  readonly desired: number
  /** Running tasks; for a job, completed tasks. */
  readonly reached: number
  readonly reserve: Amounts
  readonly state: string
  readonly tone: Tone
  readonly why: string
  /** Present while a rollout is under way or paused. */
  readonly rollout: { readonly done: number; readonly failed: number; readonly total: number } | undefined
}

export interface TaskRow {
  readonly id: string
  readonly service: string
  readonly serviceName: string
  readonly slot: number
  readonly node: string | undefined
  readonly version: number
  readonly state: string
  readonly tone: Tone
  readonly why: string
}

export interface EventRow {
  readonly id: string
  readonly atMs: number
  readonly kind: string
  readonly name: string
  readonly action: string
  readonly detail: string
  readonly by: string | undefined
  readonly lines: readonly string[]
}

export interface Rows {
  readonly status: StatusRow
  readonly nodes: NodeRow
  readonly services: ServiceRow
  readonly tasks: TaskRow
  readonly events: EventRow
  /** The tables that cannot be read now, by name. */
  readonly faults: { readonly id: string; readonly why: string }
}

/** One line of /api/state. The first patch of each table on a connection holds all its rows. */
export interface Patch {
  readonly table: keyof Rows
  readonly set: readonly Rows[keyof Rows][]
  readonly removed: readonly string[]
}

/** One line of /api/logs. */
export interface LogRow {
  readonly atMs: number
  /** The task's slot and node. */
  readonly source: string
  readonly isError: boolean
  readonly text: string
}

export type Action =
  | { readonly verb: 'scale'; readonly target: string; readonly replicas: number }
  | { readonly verb: 'restart' | 'rollback' | 'drain' | 'activate'; readonly target: string }

/** Streams send an empty line this often, so that the page can tell a quiet cluster from a dead connection. */
export const heartbeatMs = 3_000
