/**
 * Serves `logs` on a worker. Requests normally go to a manager through `relay`. If no manager is reachable, the worker returns
 * the output of its own tasks, with a notice that the log is incomplete.
 */

import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { isDisconnect } from '../../base/retry.js'
import type { LinkSelector } from '../../control/client/connection/link-caller.js'
import { noticeLine, retryMs } from '../../control/manager/api/logs/merge-logs.js'
import { gatherLogs, type LogScope, rejectConflicts } from '../../control/manager/api/logs/retained-logs.js'
import { visibilityOf } from '../../control/manager/api/visibility.js'
import { LogPosition } from '../../model/tasks/log-position.js'
import { parseTaskId } from '../../model/tasks/task.js'
import { canSee } from '../../model/tenants/namespace.js'
import type { StreamHead } from '../../protocol/contract/call.js'
import type { ControlCaller, MethodParams, MethodResult, StreamMethod } from '../../protocol/contract/control.js'
import type { LogLine, LogRequest } from '../../protocol/contract/insight/logs.js'
import type { Agent } from '../../runtime/agent/index.js'

interface OwnLogsDeps {
  readonly clock: Clock
  readonly relay: ControlCaller
  /** Picks a manager and connects to it. */
  readonly choice: LinkSelector
  readonly stopping: AbortSignal
  agent(): Agent | undefined
  self(): { readonly id: string; readonly name: string }
}

interface ReadContext extends OwnLogsDeps {
  readonly signal: AbortSignal
  readonly scope: LogScope
}

const dialMs = 2_000
/** Each poll reads this far back, because the container engine delivers a line shortly after timestamping it. */
const overlapMs = 2_000

const ownStreams: {
  readonly [M in StreamMethod]?: (
    deps: OwnLogsDeps,
    params: MethodParams<M>,
    signal?: AbortSignal,
    head?: StreamHead,
  ) => AsyncIterable<MethodResult<M>>
} = { logs }

/** Wraps the relay so that the methods in `ownStreams` also work without a manager. */
export function withOwnLogs(deps: OwnLogsDeps): ControlCaller {
  const { relay, stopping } = deps
  return {
    stopping,
    call: (...request) => relay.call(...request),
    stream: (method, params, signal, head) =>
      ownStreams[method]?.(deps, params, signal, head) ?? relay.stream(method, params, signal, head),
  }
}

async function* logs(deps: OwnLogsDeps, request: LogRequest, signal?: AbortSignal, head?: StreamHead): AsyncGenerator<LogLine> {
  const scope = request.access || request.untilJobEnds ? undefined : scopeOf(deps, request, head?.namespace)
  const reading = scope && { ...deps, scope, signal: AbortSignal.any([deps.stopping, ...(signal ? [signal] : [])]) }
  if (reading !== undefined && request.follow) return yield* followLog(reading, request, head)
  let hasBegun = false
  try {
    for await (const line of deps.relay.stream('logs', request, signal, head)) {
      hasBegun = true
      yield line
    }
    return
  } catch (error) {
    if (signal?.aborted) return
    if (hasBegun || !(error instanceof SkeinError) || !isDisconnect(error) || deps.stopping.aborted) throw error
    const message = `${error.message}; without a manager, a node gives only the output of its own tasks, so ask on the task's node`
    if (reading === undefined) throw new SkeinError(error.code, message, error.detail, { cause: error })
  }
  yield* withoutManager(reading, request, new LogPosition(request))
}

/**
 * Follows a log, and switches to this node's own lines whenever no manager responds. The relay alone would wait without any
 * output.
 */
async function* followLog(reading: ReadContext, request: LogRequest, head: StreamHead | undefined): AsyncGenerator<LogLine> {
  const { clock, relay, signal } = reading
  // The position remembers which lines were delivered: `isNew` records a line and rejects repeats, and `request` begins a new
  // read that resumes after them.
  const position = new LogPosition(request)
  while (!signal.aborted) {
    const resumed = position.request()
    const request = (await isDisconnected(reading)) ? yield* withoutManager(reading, resumed, position) : resumed
    const lost = new AbortController()
    const cancel = clock.every(dialMs, () => void isDisconnected(reading).then((isLost) => isLost && lost.abort()))
    try {
      for await (const line of relay.stream('logs', request, AbortSignal.any([signal, lost.signal]), head))
        if (line.notice || position.isNew(line)) yield line
    } finally {
      cancel()
    }
    if (!lost.signal.aborted) return
  }
}

/** Never rejects. A manager that rejects this node counts as reachable, and the relay reports that error. */
function isDisconnected({ choice, signal }: ReadContext): Promise<boolean> {
  return choice.link(dialMs, signal).then(
    () => false,
    (error: unknown) => isDisconnect(error) && !signal.aborted,
  )
}

/**
 * Yields this node's own lines. With `follow`, polls until a manager responds, and returns the request that fetches what the
 * other nodes wrote meanwhile.
 */
async function* withoutManager(
  reading: ReadContext,
  request: LogRequest,
  position: LogPosition<LogRequest>,
): AsyncGenerator<LogLine, LogRequest> {
  rejectConflicts(request)
  const { clock, signal } = reading
  const { tail, ...untailed } = request
  const first = await read(reading, request)
  yield* first.lines.filter((line) => position.isNew(line))
  yield* first.notices
  yield noticeLine('unanswered', '', `no manager responds, so these are only the lines that ${reading.self().name} holds`)
  if (!request.follow) return request
  const sinceMs = Math.max(request.sinceMs ?? 0, first.beganMs)
  for (let lastMs = first.beganMs; await isDisconnected(reading);) {
    await pause(clock, retryMs, signal)
    if (signal.aborted) break
    const next = await read(reading, { ...untailed, sinceMs: Math.max(sinceMs, lastMs - overlapMs) })
    lastMs = next.beganMs
    position.request()
    yield* [...next.lines.filter((line) => position.isNew(line)), ...next.notices]
  }
  position.request()
  return tail === undefined ? request : { ...untailed, sinceMs }
}

async function read({ clock, agent, self, scope, signal }: ReadContext, request: LogRequest) {
  const node = { ...self(), state: 'ready' } as const
  const listed = (agent()?.loggedTasks() ?? []).map(({ id }) => ({ id, node: node.id }))
  const agentLogs = (_: string, ...request: Parameters<Agent['retainedLogs']>) => (agent() as Agent).retainedLogs(...request)
  const { lines, notices, responses } = await gatherLogs({ clock, agentLogs, nodes: [node], listed }, scope, request, signal)
  return { lines, notices, beganMs: responses[0]?.beganMs ?? clock.wallMs() }
}

/**
 * Finds the requested service or task among this node's tasks. A task is named by its id, or as `service.N` for all tasks of
 * replica N. The API gate has already restricted `namespace` to the caller's permissions; the worker's own permissions apply too.
 */
function scopeOf({ agent, self }: OwnLogsDeps, request: LogRequest, namespace: string | undefined): LogScope | undefined {
  const tasks = agent()?.loggedTasks() ?? []
  if (tasks.length === 0) return undefined
  const visibility = visibilityOf({ role: 'worker', node: self().id }, namespace, 'logs')
  const task = request.service === undefined ? (request.task ?? '') : ''
  const attempt = parseTaskId(task)
  const [, name, slot] = /^(.+)\.(\d{1,9})$/.exec(task) ?? []
  const ref = request.service ?? attempt?.service ?? name
  const found = tasks.findLast(({ id, service, serviceName, spec }) =>
    id === task
      ? canSee(visibility, { ...spec, node: self().id })
      : (service === ref || serviceName === ref) && canSee(visibility, spec),
  )
  const taskFilter = attempt ? { slot: attempt.slot, generation: attempt.generation } : slot ? { slot: Number(slot) } : {}
  return found && { service: found.service, kept: taskFilter, tasks: () => [] }
}
