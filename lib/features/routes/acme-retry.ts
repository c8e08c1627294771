/** The backoff for failed ACME certificate orders. Pure. */
import { dayMs, hourMs } from '../../base/clock.js'

const minuteMs = 60_000
/**
 * The pauses after the first failures; each later pause is a day. Public authorities allow only a few failed validations per name
 * and hour, and Let's Encrypt pauses a name that goes on failing more often than daily.
 */
const pausesMs = [15_000, 2 * minuteMs, 10 * minuteMs, 30 * minuteMs, hourMs, 2 * hourMs, 4 * hourMs, 8 * hourMs]
/** The longest rate limits last a week. A later time is more likely an error of the authority. */
const retryAfterMsMax = 7 * dayMs

/** @param failures In a row, from 1. */
export function pauseAfter(failures: number): number {
  return pausesMs[failures - 1] ?? dayMs
}

/** Reads `Retry-After`, which holds seconds or a date (RFC 9110 §10.2.3). 0 if it is absent, malformed or past. */
export function retryAfterMs(header: unknown, wallMs: number): number {
  const text = typeof header === 'string' ? header.trim() : ''
  const waitMs = /^\d+$/.test(text) ? Number(text) * 1_000 : Date.parse(text) - wallMs
  return waitMs > 0 ? Math.min(waitMs, retryAfterMsMax) : 0
}
