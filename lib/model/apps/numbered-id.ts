/**
 * A client numbers the request ids of its small writes, as `PREFIX~NUMBER`. The store can then remember the outcomes of a batch
 * with consecutive ids in one row.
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
