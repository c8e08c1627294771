import { SkeinError } from '../../base/errors.js'
import type { LogOptions, UnitLogLine } from '../../model/tasks/task-io.js'
import type { AgentWorker } from './worker.js'

/**
 * Reads the log lines of a task on this node from its driver.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND synchronously, if this node has no such task
 */
export function taskLogs(worker: AgentWorker, task: string, options: LogOptions): AsyncIterable<UnitLogLine> {
  const runner = worker.runner(task)
  if (runner !== undefined) return runner.logs(options)
  throw new SkeinError('ERR_SKEIN_NOT_FOUND', `no task ${task} on this node`, { kind: 'task', ref: task })
}
