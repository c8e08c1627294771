/** Runs a backup command in a container, so that none of its output is lost and none of its processes stays behind. */

import { randomUUID } from 'node:crypto'
import type { ExecOptions } from '../../../model/tasks/task-io.js'
import { killChildrenFirst } from './kill-exec.js'

type Exec = (command: readonly string[], options: ExecOptions) => Promise<number>

/** The command's processes inherit this variable, by which they are found. */
const variable = 'SKEIN_BACKUP'
const killWithinMs = 30_000

/**
 * Two seconds after a command has exited, the engine closes its streams, so a slow reader may lose output without an
 * error. So a shell prints an end marker, and exits only when the reader has seen it and closed the input.
 */
const runAndWait = `"$@" </dev/null; code=$?; printf '\\001%s' "$${variable}"; read -r _; exit $code`

/** The sh of Debian 12 has no pipefail, but such images have bash. */
const choosePipefail = `for shell in "$0" bash; do "$shell" -o pipefail -c : 2>/dev/null && exec "$shell" -o pipefail -c "$@"; done
exec "$0" -c "$@"`

/** Without it, `pg_dump | gzip` succeeds when the dump fails. */
function withPipefail(command: readonly string[]): readonly string[] {
  const [program = '', flag, script, ...rest] = command
  if (!/(?:^|\/)(?:ba)?sh$/.test(program) || flag !== '-c' || script === undefined) return command
  return [program, flag, choosePipefail, program, script, ...rest]
}

/**
 * Runs the command, and resolves with its exit code.
 * @param key The same for all backups of a volume. Processes left by an earlier backup, as after a crash of the peer, are killed
 * first.
 */
export async function execBackup(exec: Exec, key: string, command: readonly string[], options: ExecOptions): Promise<number> {
  // Kills the processes whose variable begins with `value`. The script exits with 0 once none is left, and with 1 if some
  // survive.
  const kill = (value: string): Promise<number> =>
    exec(['/bin/sh', '-c', killChildrenFirst, 'sh', `${variable}=${value}`], { signal: AbortSignal.timeout(killWithinMs) })
  const cleared = await kill(`${key}-`)
  if (cleared === 1) throw new Error('an earlier backup command still runs and cannot be killed; restart the task')
  if (cleared !== 0) throw new Error(`a backup command needs /bin/sh in the container, which exited with code ${cleared}`)

  const value = `${key}-${randomUUID()}`
  const [marker, over] = [Buffer.from(`\x01${value}`), Promise.withResolvers<void>()]
  let [buffered, isComplete] = [Buffer.alloc(0), false]
  const onOutput: ExecOptions['onOutput'] = (stream, data) => {
    if (stream === 'stderr') return options.onOutput?.(stream, data)
    if (isComplete) return undefined
    const bytes = Buffer.concat([buffered, data])
    const at = bytes.indexOf(marker)
    isComplete = at >= 0
    if (isComplete) over.resolve()
    // The marker may arrive in two parts.
    const end = isComplete ? at : Math.max(0, bytes.length - marker.length)
    buffered = bytes.subarray(end)
    return options.onOutput?.(stream, bytes.subarray(0, end))
  }
  async function* input(): AsyncGenerator<Uint8Array> {
    await over.promise
    yield Buffer.from('\n')
  }
  try {
    const env = { ...options.env, [variable]: value }
    const wrapped = ['/bin/sh', '-c', runAndWait, 'sh', ...withPipefail(command)]
    const code = await exec(wrapped, { ...options, env, onOutput, input: input() })
    if (code === 0 && !isComplete) throw new Error('the engine has cut off the output of the backup command')
    return code
  } catch (error) {
    await kill(value).catch(() => undefined) // the container has stopped, or else the next backup kills the command
    throw error
  } finally {
    over.resolve()
  }
}
