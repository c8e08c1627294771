import { SkeinError } from '../../base/errors.js'
import type { LogOptions, UnitLogLine } from '../../model/tasks/task-io.js'
import { BoundedLines, isSearch, matchingLines, searchLimit } from '../../protocol/contract/insight/log-search.js'
import type { LogRequest, NodeLine } from '../../protocol/contract/insight/logs.js'
import type { Agent } from '../../runtime/agent/index.js'
import type { Ingress } from '../../runtime/ingress/index.js'

/**
 * Streams a log from this node for a manager: a task's output, a service's retained output (`request.kept`), or the proxy's
 * access log (`request.access`).
 * @param task A task id or, with `request.access` or `request.kept`, a service id.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION
 */
export function localLogs(
  { agent, ingress }: { readonly agent: Agent | undefined; readonly ingress: Ingress | undefined },
  task: string,
  request: LogRequest,
  signal: AbortSignal,
): AsyncIterable<NodeLine> {
  if (request.kept !== undefined) {
    if (agent === undefined)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'its peer is still starting', { what: 'agent', reason: 'starting' })
    return agent.retainedLogs(task, request, signal)
  }
  const options = {
    follow: request.follow,
    signal,
    ...(request.tail !== undefined && { tail: request.tail }),
    ...(request.sinceMs !== undefined && { since: new Date(request.sinceMs) }),
    ...(request.streams && { streams: request.streams }),
  }
  if (request.access && ingress !== undefined)
    return isSearch(request) ? searchLog((o) => ingress.accessLog(task, o), options, request) : ingress.accessLog(task, options)
  if (agent === undefined)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `task ${task} is not on this node`, { kind: 'task', ref: task })
  return isSearch(request) ? matchingLines(agent.logs(task, options), request) : agent.logs(task, options)
}

/**
 * Searches a log, and applies `tail` to the matches. Without `tail`, it yields up to one match more than the limit, so that the
 * leader can detect truncation.
 */
async function* searchLog(
  read: (options: LogOptions) => AsyncIterable<UnitLogLine>,
  { tail, ...options }: LogOptions,
  request: LogRequest,
): AsyncGenerator<UnitLogLine> {
  const now = new Date()
  const found = new BoundedLines({ ...searchLimit, lines: searchLimit.lines + 1 }, tail)
  const filter = request.follow ? { ...request, untilMs: now.getTime() - 1 } : request
  for await (const line of matchingLines(read({ ...options, follow: false }), filter)) found.add(line)
  yield* found.result().lines
  if (request.follow) yield* matchingLines(read({ ...options, since: now }), request)
}
