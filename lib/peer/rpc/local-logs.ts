import type { Agent } from '../../agent/index.js'
import { SkeinError } from '../../base/errors.js'
import type { LogLine, LogRequest } from '../../contract/logs.js'

/** Streams the log of a local task for a manager. @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
export function localLogs(
  agent: Agent | undefined,
  task: string,
  request: LogRequest,
  signal: AbortSignal,
): AsyncIterable<Omit<LogLine, 'task' | 'node'>> {
  if (agent === undefined)
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', `task ${task} is not on this node`, { kind: 'task', ref: task })
  return agent.logs(task, {
    follow: request.follow,
    signal,
    ...(request.tail !== undefined && { tail: request.tail }),
    ...(request.sinceMs !== undefined && { since: new Date(request.sinceMs) }),
    ...(request.streams && { streams: request.streams }),
  })
}
