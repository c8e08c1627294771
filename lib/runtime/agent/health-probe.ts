/** Carries out one probe: a command in the task's environment, an HTTP request, or a TCP connection. */
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { isSkeinError, messageOf } from '../../base/errors.js'
import { endProbe } from '../../base/net/end-probe.js'
import type { HealthCheck } from '../../model/spec/health.js'
import type { ExecOptions } from '../../model/tasks/task-io.js'
import { hasOwnAddress } from '../../model/traffic/port.js'
import type { Assigned, Unit } from '../drivers/driver.js'

export interface ProbeTarget {
  readonly unit: Pick<Unit, 'exec' | 'host' | 'forwardedPorts'>
  /** Each of its ports has the `target` that the task was given. */
  readonly spec: Assigned['spec']
  /** What messages call the check. Default 'health'. */
  readonly kind?: 'health' | 'ready'
  readonly onDelay?: ExecOptions['onDelay']
}

interface Address {
  readonly host: string
  readonly port: number
}

/** This much of the end of a failed command's output goes into the task's message. */
const outputBytesMax = 400

/** The node lacks the files, processes or memory for a probe. None of that tells anything about the task. */
const nodeErrors = /^E(?:MFILE|NFILE|AGAIN|NOMEM|NOBUFS)$/

/**
 * Resolves with undefined if the probe passes, and otherwise with the reason. If the probe could not reach the task because of a
 * problem on the node, `onDelay` is called first. Never rejects.
 */
export async function runHealthProbe(
  { command, http, tcp }: HealthCheck,
  target: ProbeTarget,
  signal: AbortSignal,
): Promise<string | undefined> {
  try {
    if (command !== undefined) return await probeCommand(command, target, signal)
    const address = addressOf((http ?? tcp)?.port, target)
    return await (http === undefined ? probeTcp(address, signal) : probeHttp(address, http.path, signal))
  } catch (error) {
    if (isNodeError(error)) target.onDelay?.(messageOf(error))
    return messageOf(error)
  }
}

/**
 * True if the error is the node's fault, not the task's. Node.js adds `- Local` to the error of a connection that never left this
 * host, for lack of a route or a port. Without that suffix, EHOSTUNREACH means that nothing has the task's address. No request
 * reaches such a task either, so it must be replaced.
 */
function isNodeError(error: unknown): boolean {
  const { code = '', message = '' } = ((error as Error | undefined)?.cause ?? error ?? {}) as NodeJS.ErrnoException
  return isSkeinError(error, 'ERR_SKEIN_UNREACHABLE') || nodeErrors.test(code) || /^connect (?!ECONN).* - Local /.test(message)
}

async function probeCommand(
  command: readonly string[],
  { unit, kind = 'health', onDelay }: ProbeTarget,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (unit.exec === undefined) return "the task's driver runs no commands; use an http or tcp check"
  let output = Buffer.alloc(0)
  const onOutput = (_stream: string, data: Uint8Array): void => {
    output = Buffer.concat([output, data]).subarray(-outputBytesMax)
  }
  const code = await unit.exec(command, { signal, onOutput, onDelay, isProbe: true })
  if (code === 0) return undefined
  const text = output
    .toString()
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim()
  return `the ${kind} command exited with code ${code}${text === '' ? '' : ` (${text})`}`
}

/** Where the node reaches the task's port. `input` is a port's number or name, or undefined for the first TCP port. */
export function addressOf(input: number | string | undefined, { unit, spec }: ProbeTarget): Address {
  const listed = spec.ports?.find(({ name, protocol }) => protocol === 'tcp' && (input === undefined || name === input))
  const port = typeof input === 'number' ? input : listed?.target
  if (port === undefined) throw new Error('the task has no port to probe')
  const forwarded = unit.forwardedPorts?.[`${port}/tcp`]
  if (forwarded !== undefined) return { host: '127.0.0.1', port: forwarded }
  // On the node's own port, another program could respond for the container.
  if (unit.host === undefined && hasOwnAddress(spec)) throw new Error('the container has no address')
  return { host: unit.host ?? '127.0.0.1', port }
}

async function probeTcp(address: Address, signal: AbortSignal): Promise<undefined> {
  const socket = connect(address)
  try {
    await once(socket, 'connect', { signal })
  } catch (error) {
    socket.destroy()
    throw error
  }
  void endProbe(socket.unref())
}

/** A redirect passes and is not followed, because it could lead away from the task. The body is not read. */
async function probeHttp(address: Address, path: string, signal: AbortSignal): Promise<string | undefined> {
  const { get } = await import('node:http')
  const request = get({ ...address, path, agent: false, headers: { 'user-agent': 'skein-health' } })
  request.on('error', () => {}) // destroying an unanswered request raises an error after the probe has ended
  try {
    const [{ statusCode = 0 }] = (await once(request, 'response', { signal })) as [IncomingMessage]
    return statusCode >= 200 && statusCode < 400 ? undefined : `GET ${path} answered ${statusCode}`
  } finally {
    request.destroy()
  }
}
