/** Decides whom a command in a container blames when it ends without an exit code. Pure. */
import { messageOf, SkeinError } from '../../base/errors.js'
import type { ExecOptions } from '../../model/tasks/task-io.js'

/** The error messages of runc, crun and the engines for a command that the container itself cannot start. */
const unstartable =
  /OCI runtime|unable to start container process|executable file .*not found|exec format error|unable to find (?:user|group)|is paused/

/** The error for a failed command. Any failure that is not known to be the task's own leaves a probe without a result. */
export function classifyExecError(cause: unknown, address: string, { isProbe, signal, onDelay }: ExecOptions): unknown {
  if (!isProbe || signal.aborted) return cause
  if (!unstartable.test(messageOf(cause)))
    return new SkeinError('ERR_SKEIN_UNREACHABLE', messageOf(cause), { address }, { cause })
  onDelay?.(undefined)
  return cause
}
