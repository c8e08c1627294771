/**
 * Types and helpers shared by the `skein server` commands, which run on the user's machine: opening SSH sessions to the servers,
 * locking them, connecting to the cluster through them, and waiting for changes.
 */
import { limitConcurrency } from '../../base/async/limit-concurrency.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { systemClock } from '../../base/system.js'
import { notifyListener } from '../../base/user-code.js'
import { rejectOnWindows } from '../../base/windows.js'
import type { WarningOptions } from '../../model/warning.js'
import { connect } from '../../peer/client/connect.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Client } from '../../protocol/contract/cluster.js'
import type { Node } from '../../protocol/contract/nodes.js'
import { formatAccessString, isAccessString, parseAccessString } from '../../protocol/security/access-key.js'
import { type InspectedServer, inspectServer } from './inspect.js'
import { openShell, parseTarget, type SshOptions, serverError } from './ssh.js'
import { connectThroughSsh } from './tunnel.js'

/** What a machine must remember to reach a cluster again. It holds a secret. */
export interface ServerContext {
  /** An admin's access key, or a manager's join string. */
  readonly connect: string
  /** The servers, as `user@host`. Without any, the cluster is dialled directly. */
  readonly targets: readonly string[]
  /**
   * By target, the id of its node. It identifies a server that no longer responds.
   */
  readonly nodes?: Readonly<Record<string, string>> | undefined
}

/** What a call will change. */
export interface ServerPlan {
  /** What happens to the cluster. */
  readonly summary: string
  /** The servers that change, each with its steps. */
  readonly servers: readonly { readonly target: string; readonly steps: readonly string[] }[]
  /** What the user should know before agreeing. */
  readonly notes: readonly string[]
}

/** The options of every call that changes servers. */
export interface ChangeOptions extends SshOptions, WarningOptions {
  /** Sees the plan before anything changes, and returns whether to go on. Undefined fails the call. Default: go on. */
  readonly confirm?: ((plan: ServerPlan) => boolean | Promise<boolean>) | undefined
  /** Called with a line for each step that is done. */
  readonly onProgress?: ((text: string) => void) | undefined
  /** Called whenever the context has changed, so that an interrupted call can go on. No targets are left after the last server. */
  readonly onContext?: ((context: ServerContext) => void | Promise<void>) | undefined
}

/** The outcome of a call that changes servers. */
export interface ServerChange {
  /** What was shown to `confirm`. */
  readonly plan: ServerPlan
  /** False if `confirm` has declined. */
  readonly isApplied: boolean
  /** What is still wrong, or could not be checked. */
  readonly warnings: readonly string[]
}

/** Each server costs two ssh processes. */
const targetsMax = 200
/** The time limit for a node to join, become a voter or leave. A new manager's first Raft snapshot may be large. */
const waitMaxMs = 180_000
/** A longer wait is announced with its reason. */
const quietMs = 10_000

/** Logs in to each target and inspects it. A target that fails is in `failures`. */
export async function openServers(targets: readonly string[], o: SshOptions) {
  rejectOnWindows('managing servers') // its OpenSSH cannot share a connection
  if (targets.length > targetsMax) throw invalidOption('targets', `targets: expected at most ${targetsMax}`, targets.length)
  for (const target of targets) parseTarget(target)
  const opened: AsyncDisposable[] = []
  const failures = new Map<string, unknown>()
  // Only one ssh process at a time can prompt on the terminal, so each target is first tried without prompts.
  const [prompting, limit] = [limitConcurrency(1), limitConcurrency(16)]
  const open = async (target: string): Promise<InspectedServer> => {
    const shell = await openShell(target, { ...o, mayPrompt: false }).catch((error: unknown) => {
      const canPrompt =
        o.mayPrompt &&
        isSkeinError(error, 'ERR_SKEIN_SERVER') &&
        ['refused-key', 'unknown-host-key'].includes(error.detail.reason)
      return canPrompt ? prompting(() => openShell(target, o)) : Promise.reject(error)
    })
    opened.push(shell)
    return { shell, info: await inspectServer(shell) }
  }
  const all = [...new Set(targets)].map((target) => limit(() => open(target)).catch((error) => void failures.set(target, error)))
  const servers = (await Promise.all(all)).filter((server) => server !== undefined)
  const close = async () => void (await Promise.all(opened.map((shell) => shell[Symbol.asyncDispose]())))
  if (o.signal?.aborted) await close()
  o.signal?.throwIfAborted()
  return { servers, failures, [Symbol.asyncDispose]: close }
}

/**
 * Locks the installed servers against other `skein server` commands. A lock lasts as long as its SSH session, so a killed command
 * leaves none behind. Every command locks in the same order, so that one of them gets all the locks.
 * @throws {SkeinError} ERR_SKEIN_SERVER (reason `busy`)
 */
export async function claimServers(servers: readonly InspectedServer[]): Promise<void> {
  // Process ids are reused, so the lock also records the process's start time.
  const script = `began() { sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | grep -v ^Z | cut -d ' ' -f 20; }
    exec 9>>"$1"; flock 9; read -r pid time <"$1" || true
    if [ -n "$time" ] && [ "$(began "$pid")" = "$time" ]; then echo "$pid"; else echo "$2 $(began "$2")" >"$1"; fi`
  const installed = new Map(servers.filter(({ info }) => info.unit).map((server) => [server.info.machine, server]))
  for (const { shell } of [...installed.values()].sort((a, b) => (a.info.machine < b.info.machine ? -1 : 1))) {
    const holder = (await shell.run(script, { args: ['/run/skein.upgrade', shell.pid ?? '0'] })).trim()
    const message = `another skein server upgrade, add or rm is running; wait for it. If its machine is gone, run sudo kill ${holder} on this server`
    if (holder !== '') throw serverError(shell.target, 'busy', message)
  }
}

/** Throws one error that names all of them. It has the code of the first. */
export function throwIfAny(errors: readonly unknown[]): void {
  const [first] = errors
  if (errors.length > 0 && !(first instanceof SkeinError)) throw first
  if (first instanceof SkeinError)
    throw new SkeinError(first.code, [...errors.map(messageOf), 'nothing was changed'].join('\n'), first.detail)
}

export function connectTo(
  { connect: url, targets }: ServerContext,
  { sshConfig, mayPrompt, signal }: SshOptions,
): Promise<Client> {
  return targets.length === 0
    ? connect(url, { signal })
    : connectThroughSsh({ connect: url, targets, sshConfig, mayPrompt, signal })
}

/** Puts the current managers' addresses into an access key, so that it still works when the original managers are gone. */
export function withManagers(url: string, nodes: readonly Node[]): string {
  const addresses = nodes.filter(({ role }) => role === 'manager').map(({ address }) => address)
  return isAccessString(url) && addresses.length > 0 ? formatAccessString({ ...parseAccessString(url), addresses }) : url
}

/** Repeats the check until it gives a value, also across an election. @throws {SkeinError} ERR_SKEIN_SERVER */
export async function retryUntil<T>(
  target: string,
  what: string,
  o: ChangeOptions,
  check: () => Promise<T | false | undefined>,
): Promise<T> {
  let [reason, lastReported] = ['', '']
  for (const endMs = systemClock.now() + waitMaxMs; systemClock.now() < endMs; await pause(systemClock, 200, o.signal)) {
    o.signal?.throwIfAborted()
    const value = await check().catch((error: unknown) => {
      if (retryClassOf(error) === undefined) throw error
      reason = ` (${messageOf(error)})`
    })
    if (value) return value
    const text = `${target}: waiting until ${what}${reason}`
    if (text === lastReported || systemClock.now() < endMs - waitMaxMs + quietMs) continue
    reportProgress(o, text)
    lastReported = text
  }
  throw serverError(
    target,
    'timeout',
    `timed out after ${waitMaxMs / 1_000} s waiting until ${what}${reason}; see skein doctor, and run this command again`,
  )
}

/** Changes the node's role, and waits until it votes or has left Raft. */
export async function changeRole(
  { nodes }: Client,
  target: string,
  node: string,
  method: 'promote' | 'demote',
  o: ChangeOptions,
): Promise<void> {
  await retryUntil(target, `the cluster accepts the request to ${method} it`, o, () => nodes[method](node))
  await retryUntil(target, `its role has changed`, o, async () => {
    const { becoming, raft } = await nodes.get(node)
    return becoming === undefined && (method === 'promote' ? raft === 'voter' || raft === 'leader' : raft === undefined)
  })
}

export function reportProgress(o: Pick<ChangeOptions, 'onProgress'>, text: string): void {
  notifyListener('onProgress', o.onProgress?.bind(o), text)
}
