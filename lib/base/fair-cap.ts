/**
 * The largest cap under which the sizes add up to at most `total`: max-min fairness. Sizes below the cap stay whole, so only the
 * largest users of a shared buffer lose anything. Infinity if all sizes fit.
 */
export function fairCap(sizes: Iterable<number>, total: number): number {
  const sorted = Float64Array.from(sizes).sort()
  let left = total
  for (const [at, size] of sorted.entries()) {
    const share = Math.floor(left / (sorted.length - at))
    if (size > share) return share
    left -= size
  }
  return Number.POSITIVE_INFINITY
}
