/**
 * Batching of key-value puts. A client numbers the request ids of its puts, as `PREFIX~NUMBER`. Puts with consecutive ids that
 * arrive together form a "run", which is encoded, proposed to Raft and recorded for deduplication as one item.
 */

/** The number of ids per prefix. It bounds the runs that a lookup has to search. */
export const numbersPerPrefix = 256

export interface NumberedId {
  readonly prefix: string
  readonly number: number
}

export function numberedId(prefix: string, number: number): string {
  return `${prefix}~${number}`
}

/** Undefined unless `numberedId` gives exactly this id. */
export function readNumberedId(id: string): NumberedId | undefined {
  const at = id.lastIndexOf('~')
  if (at < 1) return undefined
  const digits = id.slice(at + 1)
  const number = Number(digits)
  const isNumber = Number.isInteger(number) && number >= 0 && number < numbersPerPrefix && String(number) === digits
  return isNumber ? { prefix: id.slice(0, at), number } : undefined
}

/** @param newPrefix Returns a random id. */
export function numberedIds(newPrefix: () => string): () => string {
  let [prefix, number] = ['', numbersPerPrefix]
  return () => {
    if (number === numbersPerPrefix) [prefix, number] = [newPrefix(), 0]
    return numberedId(prefix, number++)
  }
}

/** The run of puts with consecutive ids that starts at index `from`. Undefined if it would have fewer than two puts. */
export function runAt<Put extends readonly [id: string, ...unknown[]]>(
  puts: readonly Put[],
  from: number,
): (NumberedId & { readonly puts: readonly Put[] }) | undefined {
  const first = readNumberedId(puts[from]?.[0] ?? '')
  if (first === undefined) return undefined
  let count = 1
  while (first.number + count < numbersPerPrefix && puts[from + count]?.[0] === numberedId(first.prefix, first.number + count))
    count++
  return count === 1 ? undefined : { ...first, puts: puts.slice(from, from + count) }
}
