/**
 * The public types and RPC declarations of `cluster.tasks`. A task is one attempt to run a slot, which is one replica of a
 * service, such as `web.1`. `define.ts` explains the fields of a declaration.
 */

import * as v from 'valibot'
import type { TaskReason } from '../../model/reasons/task.js'
import type { ServiceRef } from '../../model/service-ref.js'
import type { ContainerProcesses, EngineContainer, SignalledContainer } from '../../model/tasks/engine-container.js'
import type { ObservationGap } from '../../model/tasks/reports.js'
import type { DesiredState, TaskState } from '../../model/tasks/task.js'
import type { ExecOptions, PathStat, TerminalSize, UnitStats } from '../../model/tasks/task-io.js'
import type { Call } from './call.js'
import { defineMethod, returns } from './define.js'
import type { LogLine, LogSearchOptions } from './insight/logs.js'
import type { List, Meta } from './objects.js'
import { type TaskResponse, taskRequestSchema } from './peers/task-access.js'
import { byRef, ref, shortText } from './schemas.js'

/** One attempt to run a replica of a service. A restart makes a new task. */
export interface Task extends Meta {
  /** The service's name and the slot, such as `web.1`. */
  readonly name: string
  /** The service's id. */
  readonly service: string
  /** The service's name. */
  readonly serviceName: string
  /** A container's image with its digest, or with its id if no registry has the image. */
  readonly image?: string
  /** The place of one replica. A replacement has the same slot. */
  readonly slot: number
  /** The attempt in this slot, from 1. */
  readonly generation: number
  /** The version of the service from which the task was made. */
  readonly specVersion: number
  /** The id of the task's node. Undefined until the task is placed. */
  readonly node: string | undefined
  /** The name of the task's node. */
  readonly nodeName: string | undefined
  /** The state that the cluster wants the task to reach. */
  readonly desired: DesiredState
  /** The state that was last reported. */
  readonly observed: TaskState
  /** The reason for the observed state. For a pending task, the reason why it cannot be placed. */
  readonly why: string
  /** `why` for programs. The client always sets it. */
  readonly reason?: TaskReason
  /** Undefined unless the task has ended with a code. */
  readonly exitCode: number | undefined
  /** The task matches the service's current spec. It stays current after a change that needs no task replaced. */
  readonly current: boolean
  /** The task's slot has used up its restart attempts or may not restart. No further attempt follows. */
  readonly exhausted: boolean
  /** The task completed, and its restart policy requires no further run. */
  readonly finished: boolean
  /**
   * The task's node is down, or is unresponsive while there is no leader. `observed` is then the last known state. The task
   * continues if the node returns before a replacement runs.
   */
  readonly away: boolean
  /** The task belongs to a global service, and its node takes no tasks now. Its slot is neither restarted nor updated. */
  readonly suspended?: true
  /** Only for a starting or running task with a ready check: whether it passes. If not, `why` has the reason. */
  readonly ready?: boolean
  /** The task runs the new version of a canary that awaits its promotion. */
  readonly canary?: true
}

/** Explains a task's state in one line. For a pending task, `placement` counts nodes per reason, summing to `evaluated`. */
export interface Why {
  /** The task that is explained. */
  readonly task: Task
  /** The explanation, for a person to read. */
  readonly text: string
  /** For a pending task: how many nodes were examined, and how many were ruled out for each reason. */
  readonly placement?: {
    readonly evaluated: number
    readonly reasons: readonly { readonly nodes: number; readonly reason: string }[]
  }
  /** Earlier attempts in the slot, newest first. */
  readonly history: readonly Task[]
  /** True if the response came from a manager without quorum. */
  readonly stale?: boolean
}

/** The options of `tasks.exec`. */
export interface TaskExecOptions extends Omit<ExecOptions, 'input' | 'signal'> {
  /** Kills a command in a process task. In a container it runs on, unless it is an idle shell or its piped input is incomplete. */
  readonly signal?: AbortSignal | undefined
  /** Standard input, and new sizes of the terminal. Default: no input. */
  readonly input?: AsyncIterable<Uint8Array | string | TerminalSize> | undefined
  /** Called when the task's node has accepted the command, before any output. */
  readonly onStart?: (() => void) | undefined
}

/** The IP addresses that a node reports for its tasks, or why it could not. */
export interface TaskAddresses {
  /** IPv4 addresses by id. A task that does not run has none, and neither has a process that declares no port. */
  readonly addresses: Readonly<Record<string, string>>
  /** Why running tasks got no address. */
  readonly obstacle?: string
  /** True if the response came from a manager without quorum. */
  readonly stale?: boolean
}

/** A container of a service. */
export interface TaskContainer extends EngineContainer {
  /** The name of the node whose engine has it. */
  readonly nodeName: string
  /** Its image, as the service's spec names it. */
  readonly image: string
}

/** `cluster.tasks`: the states and output of replicas, and commands inside them. */
export interface Tasks {
  /** Looks up a task by id, id prefix or `service.slot`, which means the slot's newest task. */
  get(ref: string, o?: Call): Promise<Task>
  /**
   * Lists the tasks, including those that have ended and are kept as history.
   * @throws ERR_SKEIN_NOT_FOUND or ERR_SKEIN_AMBIGUOUS for the filter's service or node, and the common errors listed under
   *   `Call`
   * @example
   * const { items } = await cluster.tasks.list({ service: 'web' })
   * for (const { name, nodeName, observed } of items) console.log(name, nodeName, observed)
   */
  list(
    filter?: Call & { readonly service?: ServiceRef | undefined; readonly node?: string | undefined },
    o?: Call,
  ): Promise<List<Task>>
  /** Explains a task's state. For a pending task, it says why no node suits it. */
  why(ref: string, o?: Call): Promise<Why>
  /**
   * Runs a command in a running task and resolves with its exit code. A service's name stands for its first running task.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (the task is not running, or its driver cannot run commands),
   *   ERR_SKEIN_BUSY, ERR_SKEIN_FORBIDDEN (a worker's key), ERR_SKEIN_LINK_LOST, ERR_SKEIN_ABORTED
   * @example
   * const exitCode = await cluster.tasks.exec('web.1', ['nginx', '-t'], { onOutput: (stream, data) => process[stream].write(data) })
   */
  exec(ref: string, command: readonly string[], o?: TaskExecOptions): Promise<number>
  /**
   * Says what is at an absolute path in a running container.
   * @throws ERR_SKEIN_PRECONDITION
   */
  statPath(ref: string, path: string, o?: Pick<Call, 'signal'>): Promise<PathStat>
  /**
   * Yields a tar archive of a file or directory in a running container. The image needs no `tar`.
   * @throws ERR_SKEIN_PRECONDITION, ERR_SKEIN_BUSY, ERR_SKEIN_BAD_MESSAGE (the archive is cut), ERR_SKEIN_LINK_LOST,
   *   ERR_SKEIN_ABORTED
   * @example
   * for await (const chunk of cluster.tasks.readArchive('web.1', '/etc/nginx')) process.stdout.write(chunk)
   */
  readArchive(ref: string, path: string, o?: Pick<Call, 'signal'>): AsyncIterable<Uint8Array>
  /**
   * Unpacks an uncompressed tar archive into a directory of a running container. After a failure, some files may have been
   * written.
   * @throws as `readArchive`; ERR_SKEIN_BAD_MESSAGE also for a device, and for an entry that leads outside the directory
   */
  writeArchive(ref: string, dir: string, archive: Uint8Array | AsyncIterable<Uint8Array>, o?: Pick<Call, 'signal'>): Promise<void>
  /** Measures a running container or process, which takes up to two seconds. @throws ERR_SKEIN_PRECONDITION */
  stats(ref: string, o?: Pick<Call, 'signal'>): Promise<UnitStats>
  /**
   * Gives running tasks of any node an address on `node`, which leads to the task until it ends. Programs on that host can dial the
   * addresses, and so can its containers that share a network with the task. See docs/guides/names.md.
   * @param tasks At most 10,000 ids. A service's id gets one address for all of its ready tasks.
   * @throws ERR_SKEIN_NOT_FOUND (the node)
   */
  addresses(node: string, tasks: readonly string[], o?: Call): Promise<TaskAddresses>
  /**
   * Asks the nodes for a service's Docker containers, including the stopped ones that Compose mode keeps. Nodes that are down are left out.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (an engine does not respond)
   */
  containers(service: string, o?: Call): Promise<List<TaskContainer>>
  /**
   * Lists the processes in a service's running containers, as `docker top` does.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (no containers, or an engine does not respond)
   */
  processes(service: string, o?: Call): Promise<List<ContainerProcesses>>
  /**
   * Sends a signal, such as `SIGHUP`, to the main process of each running container of a service, and lists those containers. If
   * one exits, the restart policy applies. After a failure, some containers may have got the signal.
   * @throws as `processes`, and ERR_SKEIN_INVALID_OPTION for an unknown signal
   */
  signal(service: string, signal: string | number, o?: Call): Promise<List<SignalledContainer>>
  /** Yields the output of one task. */
  logs(ref: string, o?: LogSearchOptions): AsyncIterable<LogLine>
}

/** @internal */
export interface TaskPage extends List<Task> {
  /** Cursor of the next page. Absent on the last page, and without paging. */
  readonly next?: string
  /** The manager's wall clock, for comparison with the timestamps of tasks. Absent without paging. */
  readonly atMs?: number
  /** The time up to which each node of these tasks has reported their failures. */
  readonly reportedUntilMs?: readonly (readonly [node: string, atMs: number])[]
  /** The tasks that their nodes cannot observe, or recently could not. Absent if there are none. */
  readonly gaps?: readonly (readonly [task: string, gap: ObservationGap])[]
}

/** @internal */
export const taskMethods = {
  /**
   * Returns all tasks, or one page if `after` is set. Pass '' for the first page, then each response's `next`. Pages include the
   * tasks of removed services that are still stopping.
   */
  'tasks.list': defineMethod({
    params: v.strictObject({ service: v.optional(ref), node: v.optional(ref), after: v.optional(v.string()) }),
    result: returns<TaskPage>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
    isList: true,
  }),
  'tasks.get': defineMethod({
    params: byRef,
    result: returns<Task>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  'tasks.why': defineMethod({
    params: byRef,
    result: returns<Why>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  'tasks.addresses': defineMethod({
    params: v.strictObject({ node: ref, tasks: v.pipe(v.array(ref), v.maxLength(10_000, 'expected at most 10,000 tasks')) }),
    result: returns<TaskAddresses>(),
    effect: 'read',
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  'tasks.containers': defineMethod({
    params: byRef,
    result: returns<List<TaskContainer>>(),
    effect: 'read',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  /** Command lines may hold secrets, so this needs the rights of `tasks.exec`. */
  'tasks.processes': defineMethod({
    params: byRef,
    result: returns<List<ContainerProcesses>>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Needs the rights of `services.restart`. */
  'tasks.signal': defineMethod({
    params: v.strictObject({ ref, signal: shortText }),
    result: returns<List<SignalledContainer>>(),
    target: ['ref'],
    isSentOnce: true,
    access: 'operators',
    keyRole: 'deployer',
    audit: 'always',
  }),
  /** Carries every kind of request to a running task: exec, its input, attach, stats and file copies. */
  'tasks.exec': defineMethod({
    params: v.strictObject({ ref, request: taskRequestSchema }),
    result: returns<TaskResponse>(),
    effect: 'stream',
    servedBy: 'leader',
    access: 'operators',
    keyRole: 'deployer',
    audit: { choose: ({ request }) => (['input', 'stats'].includes(request.type) ? 'refusals' : 'always') },
  }),
  'tasks.stats': defineMethod({
    params: byRef,
    result: returns<TaskResponse>(),
    effect: 'stream',
    servedBy: 'leader',
    access: 'everybody',
    keyRole: 'viewer',
  }),
}
