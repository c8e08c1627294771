/**
 * Decides whether a health check command (a probe) that produced no exit code is the fault of the task or of the container
 * runtime. Pure.
 */
import { messageOf, SkeinError } from '../../base/errors.js'
import type { ExecOptions } from '../../model/tasks/task-io.js'

/** The error messages of runc, crun and the engines for a command that the container itself cannot start. */
const unstartable =
  /OCI runtime|unable to start container process|executable file .*not found|exec format error|unable to find (?:user|group)|is paused/

/**
 * Returns the error to throw for a failed exec. For a probe, any failure that is not known to be the task's own becomes
 * ERR_SKEIN_UNREACHABLE, so that it does not count as a failed check.
 */
export function classifyExecError(cause: unknown, address: string, { isProbe, signal, onDelay }: ExecOptions): unknown {
  if (!isProbe || signal.aborted) return cause
  if (!unstartable.test(messageOf(cause)))
    return new SkeinError('ERR_SKEIN_UNREACHABLE', messageOf(cause), { address }, { cause })
  /** The command has reached the container, so withdraw any report that the runtime is delaying the probe. */
  onDelay?.(undefined)
  return cause
}
