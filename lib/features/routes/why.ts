/**
 * The steps of `skein why URL` that run on the caller's machine: the DNS lookup of the host, and a TCP connection to it, which
 * tests the firewall.
 */
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { connect } from 'node:net'
import { endProbe } from '../../base/net/end-probe.js'
import type { PathStep, UrlWhy } from '../../protocol/contract/routes.js'

export interface ConnectAttempt {
  readonly address: string
  /** `own`: the address is this machine's, so no firewall was passed. `untried`: this machine has no route, or no time was left. */
  readonly outcome: 'open' | 'own' | 'refused' | 'silent' | 'untried'
}

/** Allows for two lost SYNs. */
const connectMs = 4_000
const lingerMs = 1_000
const addressesMax = 16
const loopback = /^(127\.|::1$)/

/** Empty if the name does not resolve. */
export async function addressesOf(host: string): Promise<readonly string[]> {
  if (host.endsWith('.localhost')) return ['127.0.0.1'] // browsers and curl do not look these up (RFC 6761 §6.3)
  const found = await lookup(host.replace(/^\[|\]$/g, ''), { all: true }).catch(() => [])
  return found.map(({ address }) => address)
}

/**
 * Adds the result of the caller's connection to the step `listening node`. A separate step would shift the others, which programs
 * read by position.
 */
export async function withConnection(
  result: UrlWhy,
  addresses: readonly string[],
  port: number,
  attempt: (address: string) => Promise<ConnectAttempt>,
): Promise<UrlWhy> {
  const [name, listener, route, task] = result.steps
  if (addresses.length === 0 || listener?.step !== 'listening node' || listener.state === 'broken') return result
  const wouldWake = route?.reason?.code === 'published-port' && task?.reason?.code === 'asleep'
  const owner = name?.state === 'ok' || name?.reason?.code === 'foreign-addresses' ? 'node' : 'other'
  const found = wouldWake
    ? unknown('no connection was tried, because it would wake the service')
    : evaluate(await Promise.all(addresses.slice(0, addressesMax).map(attempt)), port, owner)
  const worse = listener.state === 'ok' || found.state === 'broken' ? found : listener
  const steps = result.steps.with(1, { step: listener.step, ...worse, text: `${listener.text}; ${found.text}` })
  const broken = steps.find(({ state }) => state === 'broken')
  return { ...result, steps, ...(broken && { broken }) }
}

/** Sends nothing. Never rejects. */
export async function tryConnection(
  address: string,
  port: number,
  leftMs: number,
  signal?: AbortSignal,
): Promise<ConnectAttempt> {
  const endMs = performance.now() + leftMs
  const socket = connect({ host: address, port, timeout: Math.max(1, Math.min(connectMs, leftMs)) })
  socket.on('timeout', () =>
    socket.destroy(Object.assign(new Error('no response'), leftMs >= connectMs && { code: 'ETIMEDOUT' })),
  )
  try {
    await once(socket, 'connect', { signal })
    const outcome = socket.localAddress === socket.remoteAddress && !loopback.test(address) ? 'own' : 'open'
    // The command exits after this call, which would reset a connection that is still open.
    await endProbe(socket, Math.max(0, Math.min(lingerMs, endMs - performance.now())))
    return { address, outcome }
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ETIMEDOUT') return { address, outcome: 'silent' }
    return { address, outcome: code === 'ECONNREFUSED' || code === 'EHOSTUNREACH' ? 'refused' : 'untried' }
  } finally {
    socket.destroy()
  }
}

function evaluate(attempts: readonly ConnectAttempt[], port: number, owner: 'node' | 'other'): Omit<PathStep, 'step'> {
  const at = (...outcomes: readonly ConnectAttempt['outcome'][]): string =>
    attempts.flatMap(({ address, outcome }) => (outcomes.includes(outcome) ? address : [])).join(', ')
  const closed = at('refused', 'silent')
  if (closed !== '') {
    const how = at('silent') === '' ? 'is refused' : 'gets no response'
    const text = `a connection from here to port ${port} of ${closed} ${how}; open the port in the firewall of the host (ufw allow ${port}/tcp) and of its provider`
    if (at('open', 'own') !== '') return { state: 'warning', text }
    return owner === 'node' ? { state: 'broken', text } : unknown(`${text}, or ask from outside if a router forwards it`)
  }
  if (at('untried') !== '') return unknown(`this machine has no route to ${at('untried')}, or no time was left to try`)
  if (at('own') !== '') return unknown(`${at('own')} is this machine; ask from another to check the firewall`)
  return { state: 'ok', text: `port ${port} of ${at('open')} accepts a connection from here` }
}

function unknown(text: string): Omit<PathStep, 'step'> {
  return { state: 'warning', unknown: true, text }
}
