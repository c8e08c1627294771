import type { Agent } from '../../agent/index.js'
import { SkeinError } from '../../base/errors.js'
import type { LogLine, LogRequest } from '../../contract/logs.js'
import type { Ingress } from '../../ingress/index.js'

/**
 * Streams the log of a local task for a manager.
 * @param task With `request.access`, the id of a service.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND
 */
export function localLogs(
  { agent, ingress }: { readonly agent: Agent | undefined; readonly ingress: Ingress | undefined },
  task: string,
  request: LogRequest,
  signal: AbortSignal,
): AsyncIterable<Omit<LogLine, 'task' | 'node'>> {
  const options = {
    follow: request.follow,
    signal,
    ...(request.tail !== undefined && { tail: request.tail }),
    ...(request.sinceMs !== undefined && { since: new Date(request.sinceMs) }),
    ...(request.streams && { streams: request.streams }),
  }
  if (request.access && ingress !== undefined) return ingress.accessLog(task, options)
  if (agent === undefined)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `task ${task} is not on this node`, { kind: 'task', ref: task })
  return agent.logs(task, options)
}
