/** Finds the name that a typo stands for. */

/** The known key one or two typing errors away, if any. */
export function nearest(key: string, known: readonly string[]): string | undefined {
  const reordered = known.find((candidate) => sortedWords(candidate) === sortedWords(key))
  if (reordered !== undefined) return reordered
  const scored = known.map((candidate) => ({ candidate, far: distance(key.toLowerCase(), candidate.toLowerCase()) }))
  scored.sort((a, b) => a.far - b.far)
  const best = scored[0]
  return best !== undefined && best.far <= Math.min(2, best.candidate.length - 2) ? best.candidate : undefined
}

/** Gives `maxAttempts` and `attemptsMax` the same value. */
function sortedWords(name: string): string {
  return name
    .slice(0, 80)
    .split(/(?=[A-Z][a-z])/)
    .map((word) => word.toLowerCase())
    .sort()
    .join()
}

/** Levenshtein distance. A key longer than 40 characters is not treated as a typo. */
function distance(a: string, b: string): number {
  if (a.length > 40) return a.length
  let row = Array.from({ length: b.length + 1 }, (_, index) => index)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const swap = (row[j - 1] as number) + (a[i - 1] === b[j - 1] ? 0 : 1)
      next.push(Math.min(swap, (row[j] as number) + 1, (next[j - 1] as number) + 1))
    }
    row = next
  }
  return row[b.length] as number
}
