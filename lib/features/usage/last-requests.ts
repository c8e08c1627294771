/**
 * Tracks how many of a service's most recent requests failed or succeeded. The counts change only with traffic, so a failing
 * service that stops receiving requests is not taken to have recovered.
 */

import type { LastRequests } from '../../control/manager/problem-context.js'
import type { TrafficSample } from '../../model/tasks/usage.js'

/** This many successes in a row end a series of failures. One could be a redirect, or a file that the failing code does not serve. */
export const servedMin = 3
/** Earlier requests together weigh at most this much, so that a long outage is forgotten as fast as a short one. */
const weightMax = 20
const none: LastRequests = { failed: 0, served: 0, servedSince: 0, isMixed: false, atMs: 0 }

/**
 * Adds traffic that has lasted `seconds`. `failed` and `served` are weighted counts up to the last failure, and `servedSince`
 * counts the successes after it. `isMixed` means that the last sample with failures also had successes.
 */
export function withTraffic(
  before: LastRequests | undefined,
  traffic: TrafficSample,
  seconds: number,
  wallMs: number,
): LastRequests {
  const [was, failed] = [before ?? none, traffic.errorsPerSecond * seconds]
  const served = (traffic.servedPerSecond ?? 0) * seconds
  if (failed === 0) return served === 0 ? was : { ...was, servedSince: was.servedSince + served, atMs: wallMs }
  const weight = Math.round(was.servedSince) >= servedMin ? 0 : Math.min(1, weightMax / (was.failed + was.served))
  return {
    failed: weight * was.failed + failed,
    served: weight * (was.served + was.servedSince) + served,
    servedSince: 0,
    isMixed: served > 0,
    atMs: wallMs,
  }
}
