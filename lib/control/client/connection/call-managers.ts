/**
 * Sends a one-off request to a cluster that is known only by a list of addresses. The addresses are retried with backoff until a
 * manager accepts the request or the timeout expires.
 */

import { abortable } from '../../../base/async/abort.js'
import { backoffMs } from '../../../base/backoff.js'
import type { Clock } from '../../../base/clock.js'
import { abortedError, isOneOf, isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import type { Random } from '../../../base/random.js'
import { retryClassOf } from '../../../base/retry.js'
import type { Link, LinkPool } from '../../../overlay/transport/index.js'
import { SeedResolver } from './seeds.js'

export interface CallManagersOptions {
  readonly pool: LinkPool
  /** The caller's node id, if any. ERR_SKEIN_REMOVED for a different id only rules out the dialled address. */
  readonly node?: string
  /** At least one `host:port`. A `SeedResolver` resolves its names again before each pass over the addresses. */
  readonly addresses: readonly string[] | SeedResolver
  /** The name of the request, for error messages. */
  readonly what: string
  readonly timeoutMs: number
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal | undefined
  /** Called once with the reason if the request has not succeeded after a few seconds. */
  waits?(reason: string, error: unknown): void
}

/** When to explain the delay. A user may be waiting at a terminal. */
const reportAfterMs = 3_000

/** Bounds on one dial's timeout, so that an unresponsive address leaves time for the other addresses. */
const [dialMinMs, dialMaxMs] = [1_000, 5_000]

/** The backoff between two addresses and between two rounds. */
const betweenMs = { firstMs: 50, maxMs: 1_000 } as const

/** True if the error only shows that the dialled address belongs to an unrelated or incompatible peer. */
export function isWrongPeerError(error: unknown): boolean {
  return isOneOf(error, wrongPeerCodes)
}

/** True if the cluster has removed `node`. The same code with another id means that this peer refused the other end. */
export function isRejectionOf(node: string, error: unknown): error is SkeinError<'ERR_SKEIN_REMOVED'> {
  return isSkeinError(error, 'ERR_SKEIN_REMOVED') && error.detail.node === node
}

/** True if this peer refused the connection, because the node at the other end was removed from the cluster. */
function isOwnRejection(node: string | undefined, error: unknown): boolean {
  return node !== undefined && isSkeinError(error, 'ERR_SKEIN_REMOVED') && !isRejectionOf(node, error)
}

/** True for a transient error. Here that includes a failed precondition, such as a cluster that is still bootstrapping. */
export function mayBeTransient(error: unknown): boolean {
  return retryClassOf(error) !== undefined || isSkeinError(error, 'ERR_SKEIN_PRECONDITION')
}

/** Dial errors that rule out one address only. The address may have been reassigned, and its response cannot be trusted. */
const wrongPeerCodes = [
  'ERR_SKEIN_BAD_CERTIFICATE',
  'ERR_SKEIN_OTHER_CLUSTER',
  'ERR_SKEIN_WIRE_VERSION',
  'ERR_SKEIN_BAD_MESSAGE',
] as const

/** Two managers may each take the other for the leader for a moment. */
const redirectsMax = 3

/**
 * Tries the addresses in turn, each over a dedicated link, and follows redirects to the leader.
 * @throws {SkeinError} a permanent error of `call` or the dial at once. After `timeoutMs`, a transient error that lists each
 * address with its failure. ERR_SKEIN_ABORTED.
 */
export async function callManagers<T>(options: CallManagersOptions, call: (link: Link) => Promise<T>): Promise<T> {
  const { pool, addresses, what, timeoutMs, clock, random, signal } = options
  const beganMs = clock.now()
  const endMs = beganMs + timeoutMs
  let isReported = false
  const orAborted = <A>(work: Promise<A>): Promise<A> => (signal === undefined ? work : abortable(work, signal, what))
  /** The latest error for each address. */
  const errorsByAddress = new Map<string, unknown>()
  for (let round = 0; ; round++) {
    if (signal?.aborted) throw aborted(what)
    const queue = [...(addresses instanceof SeedResolver ? await orAborted(addresses.list()) : addresses)]
    const deadlineMs = Math.min(dialMaxMs, Math.max(dialMinMs, timeoutMs / (2 * queue.length)))
    let sawTransientError = false
    let redirects = 0
    for (let address = queue.shift(); address !== undefined; address = queue.shift()) {
      if (signal?.aborted) throw aborted(what)
      let link: Link | undefined
      let leader: string | undefined
      try {
        // A bulk link does not replace an existing link to that peer, so other traffic is not interrupted.
        link = await pool.dial(address, { deadlineMs, purpose: 'bulk', ...(signal && { signal }) })
        return await orAborted(call(link))
      } catch (error) {
        const isTransient = mayBeTransient(error)
        const isWrongPeer = link === undefined && (isWrongPeerError(error) || isOwnRejection(options.node, error))
        if (!isTransient && !isWrongPeer) throw error
        sawTransientError ||= isTransient
        errorsByAddress.set(address, error)
        if (clock.now() >= endMs) throw combinedError(options, errorsByAddress)
        const { address: other } = isSkeinError(error, 'ERR_SKEIN_NOT_LEADER') ? error.detail : {}
        if (other !== undefined && other !== address && redirects++ < redirectsMax) leader = other
      } finally {
        link?.close('answered')
      }
      if (leader !== undefined) queue.unshift(leader)
      else if (queue.length > 0) await pause(clock, backoffMs(round, betweenMs, random), signal)
    }
    if (errorsByAddress.size > 0 && !sawTransientError) throw combinedError(options, errorsByAddress)
    if (!isReported && clock.now() - beganMs >= reportAfterMs) {
      isReported = true
      const error = combinedError(options, errorsByAddress)
      options.waits?.(messageOf(error), error)
    }
    if (clock.now() >= endMs) throw combinedError(options, errorsByAddress)
    await pause(clock, backoffMs(round, betweenMs, random), signal)
  }
}

/** Builds one error that groups the addresses by reason. The code comes from a peer that answered, if there was one. */
function combinedError({ addresses, what }: CallManagersOptions, errorsByAddress: ReadonlyMap<string, unknown>): unknown {
  const unknown = addresses instanceof SeedResolver ? addresses.unknown : []
  const reasons = new Map<string, string[]>()
  const add = (reason: string, address: string): void => void reasons.set(reason, [...(reasons.get(reason) ?? []), address])
  for (const [address, error] of errorsByAddress) add(without(address, messageOf(error)), address)
  for (const { said, why } of unknown) add(why, said)
  const errors = [...errorsByAddress.values()]
  const error = errors.find((each) => !isSkeinError(each, 'ERR_SKEIN_UNREACHABLE')) ?? errors[0]
  if (errors.length === 1 && unknown.length === 0) return error
  const all = [...reasons].map(([reason, of]) => `${reason} (${of.join(', ')})`)
  const message = `${what}: none of the addresses would accept the request: ${all.join('; ')}`
  if (error instanceof SkeinError) return new SkeinError(error.code, message, error.detail, { cause: error })
  return error ?? new SkeinError('ERR_SKEIN_UNREACHABLE', message, { address: 'none' })
}

/** Removes the address from a message, so that equal reasons can be grouped. */
function without(address: string, message: string): string {
  return message
    .split(' ')
    .filter((word) => word !== address && word !== `${address}:`)
    .join(' ')
}

function aborted(what: string): SkeinError<'ERR_SKEIN_ABORTED'> {
  return abortedError(what, `${what}: aborted`)
}
