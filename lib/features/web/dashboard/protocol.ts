/**
 * The JSON types that the dashboard's server and the browser exchange. Streams are newline-delimited JSON. A `tone` is a status
 * colour, and a "problem" is a built-in alert.
 */

export type SessionAccess = 'read' | 'operate'
export type StatusTone = 'ok' | 'busy' | 'warn' | 'bad' | 'off'

/** The page sends this header with every request to the API. A form or a link on another site cannot. */
export const pageHeader = 'x-skein-dashboard'

/** The identity of a session, and the actions that its page offers. */
export interface SessionIdentity {
  readonly name: string
  readonly mayOperate: boolean
  readonly mayDrain: boolean
  readonly mayOpenTerminal: boolean
  readonly mayReadJobs: boolean
  /** The role `coordinator` may not look at services or nodes. */
  readonly seesOnlyQueues: boolean
}

/** The response to `GET /api/session`. `identity` is absent without a session. */
export interface SessionResponse {
  /** The request came over TLS or loopback. Otherwise the page must not ask for an access key. */
  readonly acceptsKeys: boolean
  readonly identity: SessionIdentity | undefined
}

export interface ResourceAmounts {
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
  /** How many more managers can fail without a loss of quorum. */
  readonly mayLose: number
  readonly why?: string
  readonly unknown?: boolean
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
  /** The host name, the operating system and skein's version. */
  readonly facts: readonly string[]
  readonly labels: readonly string[]
  readonly capacity: ResourceAmounts
  readonly reserved: ResourceAmounts
}

export interface ServiceRow {
  readonly id: string
  readonly name: string
  /** Prefixed with the namespace outside `default`, like `name`. */
  readonly stack: string | undefined
  readonly mode: string
  /** Each run of a job raises its version, so the page does not show the number. */
  readonly isJob: boolean
  /** The range of autoscaling, or a job's schedule. */
  readonly policy: string | undefined
  /** The autoscaling targets per task. */
  readonly targets: string | undefined
  /** The image, or the command. */
  readonly runs: string
  readonly labels: readonly string[]
  readonly version: number
  readonly desired: number
  /** Running tasks; for a job, completed tasks. */
  readonly reached: number
  /** Changes with each write of the service, and with each run of a job. The page then reads the details again. */
  readonly revision: string
  /** The actions that the service currently allows, the most urgent first. */
  readonly verbs: readonly ServiceActionName[]
  /** `lines`: the driver runs commands, but has no terminal. */
  readonly shell: 'terminal' | 'lines' | undefined
  readonly state: string
  readonly tone: StatusTone
  readonly why: string
  /** Present while a rollout is under way or paused. */
  readonly rollout: { readonly done: number; readonly failed: number; readonly total: number } | undefined
}

export interface DashboardTaskRow {
  readonly id: string
  readonly service: string
  readonly serviceName: string
  readonly slot: number
  readonly node: string | undefined
  readonly version: number
  readonly state: string
  readonly tone: StatusTone
  readonly why: string
  readonly createdAtMs: number
  /** How many earlier tasks of this version and slot exited by themselves. A plus, as in `3+`, means that older history is gone. */
  readonly restarts: string
  readonly isRunning: boolean
}

export interface ProblemRow {
  readonly id: string
  /** The position in the cluster's list, which has the worst first. */
  readonly rank: number
  readonly tone: StatusTone
  readonly title: string
  readonly detail: string
  readonly remedy: string
  readonly sinceMs?: number
  /** The entry is stale, so the problem may be resolved. */
  readonly isOld?: boolean
  /** Why the cluster cannot tell whether the problem persists. */
  readonly unknown?: string
  /** The id of the service, node or queue that has the problem. */
  readonly subject?: string | undefined
  /** The ids of the subject, and of the services that suffer from the problem. */
  readonly about: readonly string[]
  /** The id of the failed task whose last lines may explain the problem. */
  readonly crash?: string
}

/** A metric that is not measured is absent. */
export interface DashboardMetrics {
  readonly cpus?: number
  readonly memoryBytes?: number
  readonly requestsPerSecond?: number
  readonly errorsPerSecond?: number
  readonly latencyMs?: number
  readonly latencyP95Ms?: number
  readonly hostCpus?: number
  readonly hostMemoryBytes?: number
}

export interface DashboardUsageRow extends DashboardMetrics {
  /** The id of a service, a node or a task. */
  readonly id: string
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

export type JobState = 'waiting' | 'delayed' | 'blocked' | 'active' | 'completed' | 'dead' | 'cancelled'

/** Per second. `failed` counts attempts. */
export type Throughput = Readonly<Record<'added' | 'completed' | 'failed', number>>

export interface QueueRow {
  /** `NAMESPACE/NAME`, also in `default`, because a queue's name may contain a slash. */
  readonly id: string
  readonly name: string
  readonly state: string
  readonly tone: StatusTone
  readonly counts: Readonly<Record<JobState, number>>
  readonly schedules: number
  readonly oldestWaitingMs: number
  readonly oldestBlockedMs: number
  /** Undefined if the response is stale, because only the leader knows the workers. */
  readonly workers: number | undefined
  readonly throughput: Throughput | undefined
}

export interface JobRow {
  readonly id: string
  readonly state: JobState
  readonly group: string | undefined
  readonly attempts: number
  readonly atMs: number
  readonly error: string | undefined
  /** `percent` is set for a number from 0 to 100. */
  readonly progress: { readonly text: string; readonly percent: number | undefined } | undefined
}

export interface ScheduleRow {
  readonly id: string
  readonly timing: string
  /** Undefined if it has finished. */
  readonly nextAtMs: number | undefined
  readonly isDelayed: boolean
  readonly runs: string
  readonly skipped: number
  readonly lastJob: string | undefined
}

/** `queue` is a name in the namespace of the job that they are linked to. */
export interface JobLinks {
  readonly total: number
  readonly items: readonly { readonly queue: string; readonly id: string; readonly state: JobState }[]
}

export interface JobDetails extends JobRow {
  readonly dependencies: JobLinks | undefined
  readonly dependents: JobLinks | undefined
  readonly logs: readonly string[]
  readonly priority: number
  readonly attemptsMax: number
  readonly node: string | undefined
  readonly addedAtMs: number
  readonly data: string
  readonly result: string | undefined
  /** Newest first. */
  readonly errors: readonly {
    readonly attempt: number
    readonly atMs: number
    readonly node: string
    readonly reason: string
    readonly message: string
    readonly stack?: string
  }[]
}

export interface DashboardRows {
  readonly queues: QueueRow
  readonly status: StatusRow
  readonly nodes: NodeRow
  readonly services: ServiceRow
  readonly tasks: DashboardTaskRow
  readonly events: EventRow
  readonly problems: ProblemRow
  readonly usage: DashboardUsageRow
  /** The tables that cannot be read now, by name. */
  readonly faults: { readonly id: string; readonly why: string }
}

/** One line of /api/state. The first patch of each table on a connection holds all its rows. */
export interface TablePatch {
  readonly table: keyof DashboardRows
  readonly set: readonly DashboardRows[keyof DashboardRows][]
  readonly removed: readonly string[]
}

/** From this position in a line's text on, these CSS classes apply. */
export type StyleChange = readonly [at: number, classes: string]

/** A whole line, without control codes. */
export interface LogRow {
  readonly atMs: number
  readonly task: string
  readonly node: string
  readonly stream: 'stdout' | 'stderr'
  readonly text: string
  /** Absent if the line has no colours. */
  readonly styles?: readonly StyleChange[]
  /** The line's end is not written yet, or lies on the next page. */
  readonly isOpen?: true
}

/** One item of /api/logs. */
export interface LogBatch {
  readonly rows: readonly LogRow[]
  /** Why lines may be missing. */
  readonly notices?: readonly string[]
  /** The names of the nodes that did not respond. An empty name stands for the managers. */
  readonly unanswered?: readonly string[]
  /** Marks the first item. `nextMs` is the `until` or `since` of the next page, if there is one. With `isLive`, new lines follow. */
  readonly page?: { readonly nextMs: number | undefined; readonly isLive: boolean }
}

export interface VersionRow {
  readonly version: number
  readonly state: string
  readonly tone: StatusTone
  readonly replacedAtMs: number | undefined
  /** The differences from the version before. Absent for the oldest version. */
  readonly changes: readonly string[] | undefined
  /** False if a rollback to it would change nothing. */
  readonly isRestorable: boolean
}

export interface RunRow {
  readonly state: string
  readonly tone: StatusTone
  readonly atMs: number
  readonly endedAtMs: number | undefined
  readonly why: string
}

export interface ReleaseRow {
  readonly number: number
  readonly atMs: number
  readonly state: string
  readonly tone: StatusTone
  readonly note: string
  readonly changes: readonly string[]
}

/** One line of a plan. */
export interface PlanLine {
  readonly tone: StatusTone
  readonly text: string
}

export interface Plan {
  /** The action is refused unless it carries the version of the present plan. */
  readonly version: number
  readonly lines: readonly PlanLine[]
}

export type UsageDataPoint = DashboardMetrics & { readonly atMs: number }

/** The responses to `GET /api/NAME/REF`. */
export interface ReadResponses {
  readonly service: {
    readonly urls: readonly string[]
    readonly versions: readonly VersionRow[]
    readonly runs: readonly RunRow[]
    readonly spec: readonly (readonly [path: string, value: string])[]
  }
  readonly stack: { readonly urls: readonly string[]; readonly releases: readonly ReleaseRow[] }
  /** `after` is this page's cursor, and `next` that of the next page. */
  readonly jobs: { readonly rows: readonly JobRow[]; readonly after: string | undefined; readonly next: string | undefined }
  readonly job: { readonly job: JobDetails | undefined }
  readonly schedules: {
    readonly rows: readonly ScheduleRow[]
    readonly after: string | undefined
    readonly next: string | undefined
  }
  readonly rollback: Plan
  readonly stackRollback: Plan
  readonly drain: Plan
  /** The last hour's metrics. Empty if the cluster does not record them, or the session may not see them. */
  readonly history: readonly UsageDataPoint[]
  readonly taskUsage: readonly DashboardUsageRow[]
  /** The largest first. Empty if the session may not list volumes. */
  readonly volumes: readonly VolumeRow[]
  /** The backup schedule's state, and the start time of the last successful backup. Empty if there is neither. */
  readonly backup: { readonly state?: string; readonly goodAtMs?: number }
}

export interface VolumeRow {
  readonly name: string
  readonly nodeName: string
  /** Qualified names. */
  readonly services: readonly string[]
  readonly size: string
  readonly copiedAtMs: number | undefined
  readonly backedUpAtMs: number | undefined
  readonly isCopyOverdue: boolean
}

export type ServiceActionName = 'scale' | 'restart' | 'run' | 'promote' | 'abort' | 'resume' | 'stop' | 'start'

/** An action whose plan is shown first. */
export type PlannedAction =
  | { readonly verb: 'rollback' | 'rollbackStack'; readonly target: string; readonly to: number }
  | { readonly verb: 'drain'; readonly target: string }

export type DirectAction =
  | { readonly verb: 'scale'; readonly target: string; readonly replicas: number }
  | { readonly verb: 'retryJob' | 'promoteJob' | 'cancelJob'; readonly target: string; readonly id: string }
  | {
      readonly verb: Exclude<ServiceActionName, 'scale'> | 'activate' | 'retryAll' | 'stopStack' | 'startStack'
      readonly target: string
    }

export type DashboardAction = DirectAction | (PlannedAction & Pick<Plan, 'version'>)

/** A text message to a terminal: its new size, or the end of the command's input. */
export type TerminalControl = { readonly columns: number; readonly rows: number } | { readonly isEnd: true }

/** The last message of a terminal. */
export type TerminalEnd = { readonly exitCode: number } | { readonly why: string }

/** The largest message to a terminal. The page cuts a longer paste into pieces. */
export const terminalPieceBytes = 64 * 1024

/** Streams send an empty line this often, so that the page can tell a quiet cluster from a dead connection. */
export const heartbeatMs = 3_000
