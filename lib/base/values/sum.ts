/** Adds up numbers. The sum of none is 0. */

export function sum(numbers: Iterable<number>): number {
  return sumBy(numbers, (each) => each)
}

export function sumBy<T>(items: Iterable<T>, amountOf: (item: T) => number): number {
  let total = 0
  for (const item of items) total += amountOf(item)
  return total
}
