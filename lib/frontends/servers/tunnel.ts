/**
 * Connects a client to a cluster through `ssh -W`, so that the peers' port need not be reachable from the client's machine. No
 * local port is opened.
 */

import { spawn } from 'node:child_process'
import { Duplex } from 'node:stream'
import { whenAborted } from '../../base/async/abort.js'
import { codeOf, isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { settlesWithin } from '../../base/pause.js'
import { systemClock } from '../../base/system.js'
import { type Connection, parseAddress, type Transport, WsTransport } from '../../overlay/transport/index.js'
import { connectOver } from '../../peer/client/connect.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import type { Client } from '../../protocol/contract/cluster.js'
import {
  type Credentials,
  isAccessString,
  isKeyString,
  parseAccessString,
  parseJoinString,
  parseKeyString,
} from '../../protocol/security/index.js'
import { checkOptionNames } from './options/names.js'
import { parseTarget, type SshOptions, serverError, sshArguments, sshFailure } from './ssh.js'

/** The options of `connectThroughSsh`. The signal stops the client. */
export interface TunnelOptions extends SshOptions {
  /** An access key or a join string. */
  readonly connect: string
  /** Servers of the cluster, as `user@host`. One that responds is enough. */
  readonly targets: readonly string[]
}

/**
 * How long to wait for one server before also trying the next. Each dead server adds this delay, but a shorter one would cause
 * needless logins on a slow network.
 */
const headStartMs = 1_000
/** For the login, and again for the peer's response. */
const responseTimeoutMs = 10_000
/** Time for a person to answer ssh's questions. */
const promptMs = 120_000
/** After all servers have failed, the client's dials of its remaining addresses get the same error for this long. */
const sameFailureMs = 250
/** The most placeholder addresses that the client is given. Each stands for one SSH target. */
const entriesMax = 7

/**
 * Like `connect`, through the system's ssh and any living server. If that server is lost, the client goes on through another.
 * The login needs no root, but sshd must allow TCP forwarding.
 * @throws {SkeinError} ERR_SKEIN_SERVER if ssh is refused, and the errors of `connect`
 */
export async function connectThroughSsh(o: TunnelOptions): Promise<Client> {
  checkOptionNames('connectThroughSsh', o)
  const { connect, targets, signal, ...ssh } = o
  if (targets.length === 0) throw invalidOption('targets', 'targets: expected at least one server', targets)
  for (const target of targets) parseTarget(target)
  const { addresses } = (isKeyString(connect) ? parseKeyString : isAccessString(connect) ? parseAccessString : parseJoinString)(
    connect,
  )
  const transport = new SshTransport(targets, addresses, ssh)
  // Each address that the client knows stands for a target. The key's own names may resolve only on the servers.
  const url = `${connect.slice(0, connect.lastIndexOf('@'))}@${transport.entries.join(',')}`
  const loginMs = 2 * responseTimeoutMs + (targets.length + addresses.length) * headStartMs + (ssh.mayPrompt ? promptMs : 0)
  return await connectOver({ clock: systemClock, transport, loginMs }, url, { signal })
}

class SshTransport implements Transport {
  /** Placeholder addresses for the client. Dialling the nth tries the nth SSH target first. */
  readonly entries: readonly string[]
  readonly #targets: readonly string[]
  /** Where a server may find a manager: its own peer, and then the addresses of the key. */
  readonly #destinations: readonly string[]
  readonly #ssh: SshOptions
  readonly #ws = new WsTransport({ clock: systemClock })
  #failure: { readonly error: unknown; readonly untilMs: number } | undefined

  constructor(targets: readonly string[], addresses: readonly string[], ssh: SshOptions) {
    const { port } = parseAddress(addresses[0] ?? '')
    this.entries = targets.slice(0, entriesMax).map((_, index) => `127.0.0.${index + 1}:${port}`)
    this.#targets = targets
    this.#destinations = [...new Set([`127.0.0.1:${port}`, ...addresses])]
    this.#ssh = ssh
  }

  async dial(address: string, credentials: Credentials, signal: AbortSignal): Promise<Connection> {
    const entry = this.entries.indexOf(address)
    if (entry >= 0 && this.#failure !== undefined && systemClock.now() < this.#failure.untilMs) throw this.#failure.error
    const [first, destinations] = entry < 0 ? [0, [address]] : [entry, this.#destinations]
    const targets = [...this.#targets.slice(first), ...this.#targets.slice(0, first)]
    const through = (target: string, mayPrompt: boolean, signal: AbortSignal) =>
      this.#through(target, destinations, credentials, { ...this.#ssh, mayPrompt, signal })
    try {
      return await firstOf(targets, (target, signal) => through(target, false, signal), signal)
    } catch (failures) {
      let { errors } = failures as AggregateError
      // Only one ssh can use the terminal, so questions wait until no server has admitted us without them.
      const needsPrompt = targets[errors.findIndex((error) => ['refused-key', 'unknown-host-key'].includes(reasonOf(error)))]
      if (needsPrompt !== undefined && this.#ssh.mayPrompt) {
        const outcome = await through(needsPrompt, true, signal).catch((error: Error) => error)
        if (!(outcome instanceof Error)) return outcome
        errors = errors.with(targets.indexOf(needsPrompt), outcome)
      }
      this.#failure = { error: combined(errors), untilMs: systemClock.now() + sameFailureMs }
      throw this.#failure.error
    }
  }

  listen(): never {
    throw invalidOption('listen', 'listen: a client listens nowhere', undefined)
  }

  /** Tries each manager address in `targets` through the SSH server `target`, until one responds or the login fails. */
  async #through(target: string, targets: readonly string[], credentials: Credentials, ssh: SshOptions): Promise<Connection> {
    const errors: unknown[] = []
    for (const destination of targets) {
      ssh.signal?.throwIfAborted()
      const { stream, stderr } = forward(target, destination, ssh)
      const giveUp = new AbortController()
      const forget = whenAborted(ssh.signal, () => giveUp.abort())
      const cancel = systemClock.after(ssh.mayPrompt ? promptMs : 2 * responseTimeoutMs, () => giveUp.abort())
      try {
        return await this.#ws.dial(destination, credentials, giveUp.signal, stream)
      } catch (error) {
        stream.destroy()
        const output = await stderr
        if (/administratively prohibited/.test(output))
          throw serverError(target, 'no-forwarding', 'its sshd forwards no TCP; set AllowTcpForwarding to local there')
        const isLoggedIn = /open failed|forwarding (request )?failed/.test(output) || output.trim() === ''
        if (isSkeinError(error, 'ERR_SKEIN_OTHER_CLUSTER')) errors.push(error)
        else if (!isLoggedIn) throw sshFailure(target, output)
      } finally {
        forget()
        cancel()
      }
    }
    const message = `${target}: no manager responds there at ${targets.join(', ')}; skein server ls shows whether the peers run`
    throw errors[0] ?? new SkeinError('ERR_SKEIN_UNREACHABLE', message, { address: target })
  }
}

/** Starts `ssh -W`, which ends with the stream or with this process. `stderr` resolves once it has ended. */
function forward(target: string, destination: string, ssh: SshOptions): { stream: Duplex; stderr: Promise<string> } {
  // ssh logs a refused forwarding only at INFO. It must not become a ControlMaster, because killing it would then end the user's
  // other sessions.
  const settings = ['LogLevel=INFO', 'ControlMaster=no', `ConnectTimeout=${responseTimeoutMs / 1_000}`].flatMap((each) => [
    '-o',
    each,
  ])
  // A separate process group shields ssh from Ctrl-C, after which the command still needs its connection. But a detached ssh
  // cannot prompt.
  const detached = !ssh.mayPrompt && process.platform !== 'win32'
  const child = spawn('ssh', sshArguments(target, ssh, ['-W', destination, ...settings]), { detached })
  const kill = (): void => {
    if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return
    try {
      // The group includes the ssh of a jump host.
      if (detached) process.kill(-child.pid)
      else child.kill()
    } catch {
      // ssh has exited, but is not reaped yet. macOS reports EPERM for a group that holds only zombies.
    }
  }
  let output = ''
  child.stderr.setEncoding('utf8').on('data', (text) => (output = (output + text).slice(-8_192)))
  child.on('error', (error) => (output += String(codeOf(error))))
  process.on('exit', kill)
  const closed = new Promise((resolve) => child.on('close', resolve)).then(() => process.off('exit', kill))
  // @ts-expect-error Node documents a pair of its own streams, but its types accept only a pair of web streams.
  const stream = Duplex.from({ readable: child.stdout, writable: child.stdin })
  stream.on('error', () => undefined).once('close', kill) // the link sees the close
  const ended = new Promise((resolve) => stream.once('close', resolve))
  // A program that ssh has started may keep stderr open.
  return { stream, stderr: ended.then(() => settlesWithin(closed, systemClock, headStartMs)).then(() => output) }
}

/** Dials the targets in order, each when the one before has failed or had its head start. @throws {AggregateError} */
async function firstOf(
  targets: readonly string[],
  dial: (target: string, signal: AbortSignal) => Promise<Connection>,
  signal: AbortSignal,
): Promise<Connection> {
  const over = new AbortController()
  const forget = whenAborted(signal, () => over.abort())
  const attempts: Promise<Connection>[] = []
  const keepFirst = (connection: Connection): Connection => {
    if (over.signal.aborted) connection.destroy()
    over.signal.throwIfAborted()
    over.abort()
    return connection
  }
  for (const target of targets) {
    if (over.signal.aborted) break
    const attempt = dial(target, over.signal).then(keepFirst)
    attempts.push(attempt)
    await settlesWithin(attempt, systemClock, headStartMs)
  }
  return await Promise.any(attempts).finally(forget)
}

function reasonOf(error: unknown): string {
  return isSkeinError(error, 'ERR_SKEIN_SERVER') ? error.detail.reason : ''
}

/** Names each server's failure. The code is ERR_SKEIN_UNREACHABLE if any server may merely be down, so that calls try again. */
function combined(errors: readonly unknown[]): unknown {
  const order = ['ERR_SKEIN_OTHER_CLUSTER', 'ERR_SKEIN_UNREACHABLE', 'ERR_SKEIN_SERVER']
  const chosen = order.flatMap((code) => errors.filter((error) => codeOf(error) === code))[0]
  if (!(chosen instanceof SkeinError)) return errors[0]
  return new SkeinError(chosen.code, [...new Set(errors.map(messageOf))].join('; '), chosen.detail)
}
