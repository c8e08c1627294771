/** Which errors may be retried, and the loop that retries a call. */
import type { ErrorCode } from './errors.js'

/**
 * What a failed attempt means for its request.
 * - `not done`: the request reached no peer that could execute it. Retry, perhaps with another peer.
 * - `unknown`: the request may have been executed. Retry only with the same request id.
 * - `refused`: a peer rejected this attempt before writing anything. A later attempt may succeed.
 *
 * None of these reveals whether an earlier attempt of the same request was executed.
 */
export type RetryClass = 'not done' | 'unknown' | 'refused'

interface Rule {
  readonly class: RetryClass
  /** The other peer is gone or cannot be reached. */
  readonly isDisconnect: boolean
}

/** A code that is not listed here is the final response to the request. */
const rules = new Map<ErrorCode, Rule>([
  ['ERR_SKEIN_UNREACHABLE', { class: 'not done', isDisconnect: true }],
  ['ERR_SKEIN_STOPPED', { class: 'not done', isDisconnect: true }],
  ['ERR_SKEIN_NOT_LEADER', { class: 'not done', isDisconnect: false }],
  ['ERR_SKEIN_LINK_LOST', { class: 'unknown', isDisconnect: true }],
  ['ERR_SKEIN_TIMEOUT', { class: 'unknown', isDisconnect: false }],
  ['ERR_SKEIN_OUTCOME_UNKNOWN', { class: 'unknown', isDisconnect: false }],
  ['ERR_SKEIN_NO_QUORUM', { class: 'refused', isDisconnect: false }],
  ['ERR_SKEIN_BUSY', { class: 'refused', isDisconnect: false }],
])

/** Returns undefined for an error that is final. */
export function retryClassOf(error: unknown): RetryClass | undefined {
  return ruleOf(error)?.class
}

export function retryClassOfCode(code: ErrorCode): RetryClass | undefined {
  return rules.get(code)?.class
}

/** True if the attempt failed because the other peer is gone or cannot be reached. */
export function isDisconnect(error: unknown): boolean {
  return ruleOf(error)?.isDisconnect === true
}

/**
 * Runs `attempt` until it succeeds.
 * @param beforeRetry Called after each failure with the number of retries so far. It throws to give up, or waits until the next
 * attempt is due.
 */
export async function retry<T>(
  attempt: () => Promise<T>,
  beforeRetry: (error: unknown, retries: number) => Promise<void> | void,
): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await attempt()
    } catch (error) {
      await beforeRetry(error, retries)
    }
  }
}

function ruleOf(error: unknown): Rule | undefined {
  return error instanceof Error && 'code' in error ? rules.get(error.code as ErrorCode) : undefined
}
