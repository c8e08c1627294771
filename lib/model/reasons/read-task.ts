/**
 * Decodes the structured reason why a task is in its state. Raft log entries are read with this too, and all managers must store
 * the same result. So a leader may write a new code or field only at a new feature level, which takes effect once all managers
 * support it.
 */
import { isSkeinError } from '../../base/errors.js'
import { array, integer, number, object, oneOf, optional, type Reader, string } from '../../base/wire/decode.js'
import { detailedTaskCodes, plainTaskCodes, type TaskReason } from './task.js'

/** `before` is set if the task exited before it first passed its health check or its ready check. */
const plain = { code: string, before: optional(oneOf('healthy', 'ready')), workingDir: optional(string) }
const detailed = { ...plain, detail: string }

const readers = new Map<unknown, Reader<object>>([
  ...plainTaskCodes.map((code) => [code, object(plain)] as const),
  ...detailedTaskCodes.map((code) => [code, object(detailed)] as const),
  ['unschedulable', object({ ...detailed, obstacles: array(string) })],
  ['placed', object({ ...plain, node: string, data: optional(string) })],
  ['waiting-for-data', object({ ...detailed, source: optional(string) })],
  ['starting', object({ ...plain, allowedMs: optional(number) })],
  ['never-healthy', object({ ...detailed, allowedMs: number })],
  ['unhealthy', object({ ...detailed, failures: integer })],
  ['exited', object({ ...plain, exitCode: integer })],
])

/** A code or a shape that this release does not know becomes `unknown`, with the text that came with it. */
export function readTaskReason(value: unknown, text: string): TaskReason {
  const reader = readers.get((value as { readonly code?: unknown } | null)?.code)
  try {
    if (reader !== undefined) return reader(value, 'reason') as TaskReason
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
  }
  return { code: 'unknown', detail: text }
}
