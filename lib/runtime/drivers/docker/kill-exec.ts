/**
 * Kills a command that was started with `docker exec`, and its children. The Docker API has no call for that. The processes are
 * recognised by an environment variable, and signalled from the host if possible, or else by a shell in the container.
 */
import { readFile } from 'node:fs/promises'
import type Dockerode from 'dockerode'
import type { Engine } from './engine.js'
import type { AdmitExec } from './interruptions/exec-gate.js'

/** Each command that may be killed has this variable with a value of its own, and its children inherit it. */
export const markVariable = 'SKEIN_PROBE'

const requestTimeoutMs = 10_000
/** Longer than any pause for a snapshot. */
const admitWithinMs = 300_000

/** All processes are stopped first, so that none acts on the death of another. `$1` is the variable that marks them. */
const killAtOnce = `cd /proc
for signal in STOP KILL; do
  for file in $(grep -ls "$1" [0-9]*/environ); do kill -s $signal \${file%/*}; done
done`

/**
 * Leaves no orphans, but lets a parent run on for a moment. An orphan passes to the container's first process, and PostgreSQL
 * restarts all its sessions when an unknown child dies from a signal.
 */
export const killChildrenFirst = `cd /proc
leaves() {
  set -- $1 $(cat $1/task/*/children)
  if [ $# = 1 ]; then echo $1; else shift; for child; do leaves $child; done; fi
}
round=0
while found=$(grep -ls "$1" [0-9]*/environ); [ -n "$found" ]; do
  round=$((round + 1))
  [ $round -le 25 ] || exit 1
  pids=$(for file in $found; do if [ $round -le 20 ]; then leaves \${file%/*}; else echo \${file%/*}; fi; done)
  kill -s STOP $pids
  kill -s KILL $pids
  sleep 0.1
done`

/**
 * Kills only the leaves of the process tree. That leaves no orphans, and lets no parent run its next step on partial input. A
 * parent cannot reap its children without resuming, so it stays suspended until the container stops.
 */
const suspendParents = `cd /proc
suspend_tree() {
  kill -s STOP $1
  set -- $1 $(cat $1/task/*/children)
  if [ $# = 1 ]; then echo $1; else shift; for child; do suspend_tree $child; done; fi
}
kill -s KILL $(for file in $(grep -ls "$1" [0-9]*/environ); do suspend_tree \${file%/*}; done)`

const postgres = ['postgres', 'postmaster']

/** A running container. Every command starts through `admitExec`, so that none meets a pause. */
export interface ExecTarget {
  readonly engine: Engine
  readonly container: string
  readonly admitExec: AdmitExec
}

export interface MarkedExec extends Omit<ExecTarget, 'engine'> {
  readonly exec: string
  /** The command's `SKEIN_PROBE=VALUE`. */
  readonly setting: string
  readonly user: string | undefined
  /** Whether data is piped to the command's stdin. */
  readonly isPiped: boolean
}

/**
 * An ordinary user cannot signal the container's processes, so a shell in the container does it. There, only the command's own
 * user can read its variables.
 */
function killerBody({ setting, user, isPiped }: MarkedExec): object {
  const script = `read -r first </proc/1/comm
case $first in ${postgres.join('|')}) ${isPiped ? suspendParents : killChildrenFirst};; *) ${killAtOnce};; esac`
  return { Cmd: ['/bin/sh', '-c', script, 'sh', setting], User: user }
}

/** Resolves with the id of the exec whose exit shows that the kill is complete. */
export async function killExec(engine: Engine, marked: MarkedExec): Promise<string> {
  const { container, exec, setting } = marked
  const { Running, Pid } = await engine.read<Dockerode.ExecInspectInfo>(`/exec/${exec}/json`, { timeoutMs: requestTimeoutMs })
  if (!Running) return exec
  const { State } = await engine.read<Dockerode.ContainerInspectInfo>(`/containers/${container}/json`, {
    timeoutMs: requestTimeoutMs,
  })
  if (await killFromOutside(Pid, State.Pid, setting)) return exec
  const body = killerBody(marked)
  using permit = await marked.admitExec(AbortSignal.timeout(admitWithinMs))
  const { Id } = await engine.call<{ Id: string }>('POST', `/containers/${container}/exec`, { body, timeoutMs: requestTimeoutMs })
  permit.exec = Id
  await engine.call('POST', `/exec/${Id}/start`, { body: { Detach: true }, timeoutMs: requestTimeoutMs })
  return Id
}

/** Sends one request. If that creates an exec, runs it to its end. It needs none of skein's files, which an upgrade may replace. */
const requestScript = `
const [socketPath, path, body] = process.argv.slice(1)
const post = (path, body) => new Promise((resolve) => require('node:http')
  .request({ socketPath, path, method: 'POST', agent: false, headers: { 'content-type': 'application/json' } }, resolve)
  .end(body)).then(require('node:stream/consumers').text)
post(path, body).then((created) => body && post('/exec/' + JSON.parse(created).Id + '/start', '{}'))`

/** A command line that kills the command without the peer. */
export function execKiller({ socket }: Engine, marked: MarkedExec): readonly string[] {
  const body = JSON.stringify({ ...killerBody(marked), AttachStdout: true })
  return [process.execPath, '-e', requestScript, '--', socket, `/containers/${marked.container}/exec`, body]
}

/** A command line that kills the container without the peer. */
export function containerKiller({ socket }: Engine, container: string): readonly string[] {
  return [process.execPath, '-e', requestScript, '--', socket, `/containers/${container}/kill`]
}

/**
 * Signals the process tree from the host, and returns whether it did. The peer may be in a PID namespace of its own, so it first
 * checks by the environment variable that `pid` really is the command.
 */
async function killFromOutside(pid: number, firstPid: number, setting: string): Promise<boolean> {
  try {
    if (!(await readFile(`/proc/${pid}/environ`, 'latin1')).split('\0').includes(setting)) return false
    const family = [pid]
    for (const each of family) family.push(...(await childrenOf(each)))
    if (family.length > 1 && postgres.includes((await readFile(`/proc/${firstPid}/comm`, 'latin1')).trim())) return false
    for (const signal of ['SIGSTOP', 'SIGKILL']) for (const each of family) signalIfAlive(each, signal)
    return true
  } catch {
    return false // no permission, no /proc, or a process has just ended
  }
}

function signalIfAlive(pid: number, signal: string): void {
  try {
    process.kill(pid, signal)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}

async function childrenOf(pid: number): Promise<readonly number[]> {
  return ((await readFile(`/proc/${pid}/task/${pid}/children`, 'latin1')).match(/\d+/g) ?? []).map(Number)
}
