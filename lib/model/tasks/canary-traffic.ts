/**
 * Decides from its error rate whether a canary (a new version that gets a share of the requests) has failed or may be promoted.
 * With few requests, a binomial test keeps chance errors from failing a good version.
 */
import type { RequestCount, VersionCounts } from './canary.js'

/** From this many requests on, the rate itself decides. With fewer, two unlucky responses would condemn a version. */
const manyRequests = 50
/**
 * The canary fails if a good version would have this many errors with less than this probability. It is small because the test is
 * repeated every second.
 */
const failingChance = 0.001
/**
 * Promotion waits if a good version would have this many errors with less than this probability. With a smaller value, one error
 * in three requests would pass.
 */
const doubtfulChance = 0.2

/** Why the canary has failed. Undefined if it has not, or not yet. */
export function trafficFault(counts: VersionCounts, maxErrorRate: number): string | undefined {
  if (chanceOf(counts, maxErrorRate) >= failingChance) return undefined
  return `the canary failed ${countText(counts.canary)}, above maxErrorRate ${percentText(maxErrorRate)}; the old version failed ${countText(counts.old)}`
}

/**
 * Why a canary that has not failed cannot be promoted yet. The old version's errors do not excuse a canary whose requests have
 * all failed.
 */
export function promotionBlocker(counts: VersionCounts, maxErrorRate: number): string | undefined {
  const { requests, errors, unanswered = 0 } = counts.canary
  if (unanswered > requests - errors) return `the canary has not answered ${unanswered} of ${requests + unanswered} requests`
  const hasServedNobody = rateOf(counts.canary) === 1 && maxErrorRate < 1
  if (!hasServedNobody && chanceOf(counts, maxErrorRate) >= doubtfulChance) return undefined
  return `the canary failed ${countText(counts.canary)}, and needs more requests that succeed`
}

export function trafficText({ canary, old }: VersionCounts): string {
  if (canary.requests < manyRequests)
    return `too few requests for a rate: the canary got ${canary.requests} of the ${manyRequests} needed, and failed ${canary.errors}`
  return `the canary failed ${countText(canary)}; the old version failed ${countText(old)}`
}

/**
 * The probability of at least the canary's number of errors, for a version with exactly the allowed error rate (the binomial
 * tail). Returns 1 within that rate, and otherwise 0 from `manyRequests` on.
 */
function chanceOf({ canary, old }: VersionCounts, maxErrorRate: number): number {
  const { requests, errors } = canary
  // Without the added request, one error in the old version's only request would excuse any canary.
  const allowed = Math.max(maxErrorRate, old.requests < manyRequests ? old.errors / (old.requests + 1) : rateOf(old))
  if (rateOf(canary) <= allowed) return 1
  if (requests >= manyRequests) return 0
  let chanceOfFewer = 0
  for (let count = 0, ways = 1; count < errors && count <= requests; count++) {
    chanceOfFewer += ways * allowed ** count * (1 - allowed) ** (requests - count)
    ways *= (requests - count) / (count + 1)
  }
  return 1 - chanceOfFewer
}

function rateOf({ requests, errors }: RequestCount): number {
  return requests === 0 ? 0 : errors / requests
}

function countText(count: RequestCount): string {
  return `${count.errors} of ${count.requests} requests (${percentText(rateOf(count))})`
}

function percentText(rate: number): string {
  return `${Number((rate * 100).toFixed(2))}%`
}
