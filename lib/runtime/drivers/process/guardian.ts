import { type ChildProcess, spawn } from 'node:child_process'
import { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { realTimers } from '../../../base/timers.js'

/** The environment variable by which a guardian finds its peer's tasks, including unregistered processes. */
export const markVariable = 'SKEIN_GUARD'

const respawnDelayMs = 100
const closeMaxMs = 10_000

/**
 * Reads `+ GROUP` and `- GROUP` until stdin closes, which happens when the peer exits for any reason. It then kills the
 * registered groups and every process that carries the mark $1. The mark finds processes that were not registered yet, or that
 * started their own session. The search repeats, because a process may fork meanwhile. Finally the script removes the directory
 * $2, which may hold secrets and configs.
 */
const script = `
trap '' HUP INT TERM QUIT USR1 USR2
trap '[ -z "$2" ] || rm -rf -- "$2"' EXIT
groups=' '
while read -r verb group; do
  case $verb in
    +) groups="$groups$group " ;;
    -) case $groups in *" $group "*) groups="\${groups%% $group *} \${groups#* $group }" ;; esac ;;
  esac
done
for group in $groups; do kill -s KILL -- "-$group" 2>/dev/null; done
[ -r /proc/self/environ ] || exit 0
for round in 1 2 3 4 5 6 7 8; do
  found=$(grep -lsF "$1" /proc/[0-9]*/environ 2>/dev/null)
  [ -n "$found" ] || exit 0
  for file in $found; do
    pid=\${file#/proc/}
    kill -s KILL "\${pid%/environ}" 2>/dev/null
  done
done
`

/**
 * A small helper process (a POSIX shell, about 1 MB) that kills the tasks when their peer dies. It reads a pipe from the peer,
 * and kills every registered process group when the pipe closes (SIGKILL, crash, exit). It runs in its own session and ignores
 * signals from terminals and service managers. A killed helper is replaced.
 */
export class Guardian {
  readonly #mark: string
  readonly #files: string
  readonly #groups = new Set<number>()
  #shell: ChildProcess | undefined
  #respawn: NodeJS.Timeout | undefined
  #closed = false

  /**
   * @param mark Unique for this start of the peer. Tasks carry it in their environment as `markVariable`.
   * @param files A directory to remove when the peer exits, or the empty string.
   */
  constructor(mark: string, files = '') {
    this.#mark = mark
    this.#files = files
  }

  /** Process id of the helper, while one runs. */
  get pid(): number | undefined {
    return this.#shell?.pid
  }

  /** Starts the helper if there is none; call it before the first task is spawned. */
  ensure(): void {
    if (this.#shell !== undefined || this.#closed) return
    realTimers.clearTimeout(this.#respawn)
    const shell = spawn('/bin/sh', ['-c', script, 'skein-guardian', `${markVariable}=${this.#mark}`, this.#files], {
      detached: true,
      cwd: '/',
      // The helper carries no mark, so that neither it nor an outer peer's guardian mistakes it for a task.
      env: { PATH: process.env.PATH ?? '/usr/bin:/bin' },
      stdio: ['pipe', 'ignore', 'ignore'],
    })
    this.#shell = shell
    const startedAt = performance.now()
    let isGone = false
    const gone = (): void => {
      if (isGone) return
      isGone = true
      if (this.#shell === shell) this.#shell = undefined
      if (this.#closed) return
      // Respawn at once, unless the helper died right after its start (no /bin/sh). That would be a tight loop.
      if (performance.now() - startedAt > respawnDelayMs) this.#restartHelper()
      else this.#restartHelper(respawnDelayMs)
    }
    shell.on('error', gone).on('exit', gone)
    // The `exit` handler deals with a broken pipe. `stdin` is missing if file descriptors ran out, and then `error` follows.
    shell.stdin?.on('error', () => {})
    // Neither the helper nor its pipe may keep the host process alive.
    shell.unref()
    if (shell.stdin instanceof Socket) shell.stdin.unref()
    for (const group of this.#groups) this.#write(`+ ${group}\n`)
  }

  /** Respawns the helper. Retries if the spawn throws (out of memory), because no caller could handle the error. */
  #restartHelper(delayMs = 0): void {
    if (delayMs > 0) {
      this.#respawn = realTimers.setTimeout(() => this.#restartHelper(), delayMs).unref()
      return
    }
    try {
      this.ensure()
    } catch {
      this.#restartHelper(respawnDelayMs)
    }
  }

  /** Registers a group. Call it in the same turn as the spawn: libuv writes a short line to a pipe synchronously. */
  watch(group: number): void {
    this.#groups.add(group)
    this.#write(`+ ${group}\n`)
  }

  /** Unregisters an empty group, because its id may be reused. */
  forget(group: number): void {
    if (this.#groups.delete(group)) this.#write(`- ${group}\n`)
  }

  /** Ends the helper, which kills any remaining tasks. Waits at most `closeMaxMs`, in case it blocks in the kernel. */
  async close(): Promise<void> {
    this.#closed = true
    realTimers.clearTimeout(this.#respawn)
    const shell = this.#shell
    if (shell === undefined || shell.exitCode !== null || shell.signalCode !== null || shell.pid === undefined) return
    shell.ref()
    const ended = new Promise<void>((resolve) => shell.once('exit', () => resolve()))
    shell.stdin?.end()
    await Promise.race([ended, sleep(closeMaxMs, undefined, { ref: false })])
    shell.unref()
  }

  #write(line: string): void {
    this.#shell?.stdin?.write(line)
  }
}
