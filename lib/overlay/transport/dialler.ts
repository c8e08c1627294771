/**
 * Opens outgoing links, the authenticated connections to other peers. One deadline covers connecting and the handshake, and a
 * connection is destroyed if its attempt times out or is aborted, so that an unresponsive node leaks no sockets.
 */

import { abortable } from '../../base/async/abort.js'
import { abortedError, isSkeinError, SkeinError } from '../../base/errors.js'
import type { LinkPurpose } from './handshake.js'
import { hasStalledAfterConnect, stallTolerantTimeout } from './lateness.js'
import type { Link, LinkHost } from './link.js'
import type { ResolvedLinkOptions } from './options.js'
import type { Connection } from './transport.js'

export interface DialOptions {
  readonly signal?: AbortSignal | undefined
  /** Milliseconds until the dial is given up with ERR_SKEIN_UNREACHABLE. Default 10,000. */
  readonly deadlineMs?: number | undefined
  /** Default `all`. A `bulk` link is an extra link for large transfers, which only its dialler tracks and closes. */
  readonly purpose?: LinkPurpose | undefined
}

export const dialDefaultMs = 10_000

interface DiallerDeps extends Pick<ResolvedLinkOptions, 'clock' | 'transport' | 'isForeign'>, Pick<LinkHost, 'credentials'> {
  isStopping(): boolean
  handshake(connection: Connection, purpose: LinkPurpose | undefined, expectedNode: string | undefined): Promise<Link>
}

export class Dialler {
  readonly #deps: DiallerDeps
  /** Abort controllers of the dials in progress. */
  readonly #dials = new Set<AbortController>()

  constructor(deps: DiallerDeps) {
    this.#deps = deps
  }

  /** @param expectedNode If given, any other node is refused before either end adopts the link. */
  async dial(
    address: string,
    { signal, deadlineMs = dialDefaultMs, purpose }: DialOptions,
    expectedNode?: string,
  ): Promise<Link> {
    if (this.#deps.isStopping()) throw poolStoppedError()
    if (signal?.aborted) throw abortedDial(address, signal)
    this.rejectForeign(address)
    const { clock, transport } = this.#deps
    const attempt = new AbortController()
    const onAbort = (): void => attempt.abort(abortedDial(address, signal))
    signal?.addEventListener('abort', onAbort, { once: true })
    const cancel = stallTolerantTimeout(clock, deadlineMs, () => attempt.abort(noResponseError(address, deadlineMs)))
    this.#dials.add(attempt)
    let connection: Connection | undefined
    try {
      connection = await transport.dial(address, this.#deps.credentials, attempt.signal)
      attempt.signal.throwIfAborted()
      return await abortable(this.#deps.handshake(connection, purpose, expectedNode), attempt.signal, `dial ${address}`)
    } catch (error) {
      const isLate = isSkeinError(attempt.signal.reason, 'ERR_SKEIN_UNREACHABLE')
      if (isLate && hasStalledAfterConnect(error)) throw noResponseError(address, deadlineMs, stalledMessage)
      throw attempt.signal.aborted ? attempt.signal.reason : error
    } finally {
      cancel()
      signal?.removeEventListener('abort', onAbort)
      this.#dials.delete(attempt)
      if (attempt.signal.aborted) connection?.destroy()
    }
  }

  rejectForeign(address: string): void {
    if (!this.#deps.isForeign(address)) return
    const message = `${address} is a loopback address of another host; set listen there to an address that other hosts can reach`
    throw new SkeinError('ERR_SKEIN_UNREACHABLE', message, { address })
  }

  abortAll(): void {
    for (const dial of this.#dials) dial.abort(poolStoppedError())
  }
}

export function poolStoppedError(): SkeinError {
  return new SkeinError('ERR_SKEIN_STOPPED', 'the links of this peer are stopped', { what: 'links' })
}

const stalledMessage =
  '; TCP connected, but TLS stalled, so the peer is frozen or overloaded, or the path drops large packets (lower the MTU)'

function noResponseError(address: string, timeoutMs: number, more = ''): SkeinError {
  const cause = new SkeinError('ERR_SKEIN_TIMEOUT', 'no response', { what: 'dial', timeoutMs })
  return new SkeinError(
    'ERR_SKEIN_UNREACHABLE',
    `${address}: no response within ${Math.round(timeoutMs)} ms${more}`,
    { address },
    { cause },
  )
}

function abortedDial(address: string, signal: AbortSignal | undefined): SkeinError {
  return abortedError('dial', `dial ${address}: aborted`, signal?.reason)
}
