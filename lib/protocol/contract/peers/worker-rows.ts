/**
 * The records (rows) in which a node gossips its task states, load and health to the managers, and their validation. They are
 * hints and may be stale. Decisions are recorded in Raft.
 */

import {
  anything,
  array,
  boolean,
  integer,
  natural,
  number,
  object,
  oneOf,
  optional,
  type Reader,
  string,
  transform,
} from '../../../base/wire/decode.js'
import type { ManagerMemory } from '../../../model/nodes/manager-memory.js'
import type { TaskState } from '../../../model/tasks/task.js'
import { reportedStatus, type TaskStatus } from '../../../model/tasks/task-status.js'
import { type ClosedPort, closedPortsMax } from '../../../model/traffic/closed-port.js'
import { type UntrustedProxy, untrustedProxiesMax } from '../../../model/traffic/untrusted-proxy.js'
import { reportedStates, type TaskReport } from './session.js'

/** The gossip scope (a set of rows that are replicated together) that every manager holds, and to which workers send their rows. */
export const managersScope = 'managers'
export const taskTable = 'tasks'
export const loadTable = 'load'

/** An observed task; its key is the task's id, which names one attempt: `service.slot.generation`. */
export interface TaskStatusRow extends TaskStatus {
  readonly state: TaskState
  readonly exitCode?: number
  /** Distinguishes tasks that share an id. */
  readonly createdAtMs?: number
}

/** Nodes report their load at least this often, so that readers can detect a stale report. */
export const loadPeriodMs = 60_000

/** Health data that an operator checks before stopping a peer. */
export interface OwnHealth {
  /** Free bytes on the data directory's disk. Absent without a directory, or if the system does not report it. */
  readonly diskFreeBytes?: number
  /** Free bytes on the fullest disk of the container engine. */
  readonly engineDiskFreeBytes?: number
  readonly liveRestore?: boolean
  /** Managers only: the time to write and sync the Raft log, as a moving average rounded up to whole milliseconds. */
  readonly syncMs?: number
  /** Managers only. */
  readonly memory?: ManagerMemory
  /** How long the oldest unfinished write to the data directory has waited. */
  readonly writeAgeMs?: number
  /** Whether this node can exchange datagrams with other nodes. Absent if datagrams are disabled. */
  readonly datagrams?: boolean
  /** When the node's certificate expires, in milliseconds since 1970. */
  readonly certificateEndsMs?: number
  /** Absent if they are not known. */
  readonly closedPorts?: readonly ClosedPort[]
  /** Absent if there are none. */
  readonly untrustedProxies?: readonly UntrustedProxy[]
  /** True if skein's files were replaced since the peer started. */
  readonly isReplaced?: boolean
  /** The Node.js version, and below it the MTUs of the host's default route and its Docker bridges. */
  readonly nodeVersion?: string
  readonly mtu?: { readonly host: number; readonly containers: number }
}

/** A node's load and health. Each node has one row, with the key ''. */
export interface LoadRow extends OwnHealth {
  /** Incremented with each report, so that a report with unchanged values still counts as fresh. */
  readonly count: number
  /** Used part of the host's CPU, 0..1, a moving average. */
  readonly cpu: number
  readonly memoryFreeBytes: number
  /** Capacity that no task has reserved. */
  readonly unreservedCpuNanos: number
  readonly unreservedMemoryBytes: number
  /** Tasks that have not ended. */
  readonly tasks: number
  /** How late the process's timers are, a moving average in milliseconds. */
  readonly lagMs: number
  /** The mean event loop lag of the last 30 s, ignoring isolated stalls. */
  readonly sustainedLagMs?: number
  /** The node's own clock when it wrote this row, in milliseconds since 1970. */
  readonly wallMs?: number
  /** Set in the last report of a peer that exits because a disk write has failed. */
  readonly diskError?: string
}

/** The longest text in a row. */
const messageLengthMax = 300

const reported = oneOf(...reportedStates)
/** The reader truncates too, so that an overlong message from a worker is never stored. */
const shortened = transform(string, (message) => message.slice(0, messageLengthMax))

export const readTaskRow = transform(
  object({
    state: reported,
    message: string,
    reason: optional(anything),
    exitCode: optional(integer),
    createdAtMs: optional(number),
  }),
  taskRowOf,
)

/** The largest valid `Date` value (ECMAScript, section "Time Values"). */
const latestMs = 8.64e15
const moment = transform(natural, (ms) => Math.min(ms, latestMs))

const closedPort = object({ name: shortened, why: shortened, isIntended: boolean })
const untrustedProxy = object({ service: shortened, address: shortened })

export const readLoadRow = object({
  count: natural,
  cpu: number,
  memoryFreeBytes: number,
  unreservedCpuNanos: number,
  unreservedMemoryBytes: number,
  tasks: natural,
  lagMs: number,
  sustainedLagMs: optional(natural),
  diskFreeBytes: optional(natural),
  engineDiskFreeBytes: optional(natural),
  liveRestore: optional(boolean),
  syncMs: optional(natural),
  memory: optional(
    object({ heapLimitBytes: natural, otherHeapBytes: natural, dataHeapBytesMax: natural, memoryLimitBytes: natural }),
  ),
  writeAgeMs: optional(natural),
  datagrams: optional(boolean),
  certificateEndsMs: optional(moment),
  closedPorts: optional(transform(array(closedPort), (ports) => ports.slice(0, closedPortsMax))),
  untrustedProxies: optional(transform(array(untrustedProxy), (proxies) => proxies.slice(0, untrustedProxiesMax))),
  isReplaced: optional(boolean),
  nodeVersion: optional(transform(string, (version) => version.slice(0, 16))),
  mtu: optional(object({ host: natural, containers: natural })),
  wallMs: optional(moment),
  diskError: optional(shortened),
}) as Reader<LoadRow>

type Reported = Omit<TaskReport, 'id' | 'reason'> & { readonly reason?: unknown }

export function taskRowOf(report: Reported): TaskStatusRow {
  const { createdAtMs } = report
  return { ...storedPartOf(report), ...(createdAtMs !== undefined && { createdAtMs }) }
}

/** The part of a report that the cluster stores, validated and truncated. */
export function storedPartOf(report: Reported): Omit<TaskStatusRow, 'createdAtMs'> {
  const { state, exitCode } = report
  return { state, ...reportedStatus(report), ...(exitCode !== undefined && { exitCode }) }
}

/** A manager's view of one gossip table, with the rows of all nodes. */
export interface GossipTableView<T> {
  rows(): Iterable<{ readonly owner: string; readonly key: string; readonly value: T }>
  /** Yields the current value of rows that changed since the previous read. Ends when the signal aborts. */
  watch(
    signal: AbortSignal,
  ): AsyncIterable<readonly { readonly owner: string; readonly key: string; readonly next: T | undefined }[]>
  /** Milliseconds on the local clock since the owner's last update. Undefined if there was no update. */
  ageMs(owner: string): number | undefined
}
