import type { Operation } from '../../lib/lab/sim/linearizability/index.js'

/** A period without any acknowledged write. */
export interface Standstill {
  readonly fromMs: number
  readonly forMs: number
}

/** Standstills longer than `overMs`, longest first. */
export function standstills(history: readonly Operation[], overMs: number): readonly Standstill[] {
  const writtenMs = history
    .flatMap(({ op, ok, returnUs }) => (op !== 'get' && ok === true && returnUs !== null ? [returnUs / 1_000] : []))
    .sort((a, b) => a - b)
  return writtenMs
    .flatMap((atMs, i) => {
      const fromMs = writtenMs[i - 1]
      return fromMs === undefined || atMs - fromMs <= overMs ? [] : [{ fromMs, forMs: atMs - fromMs }]
    })
    .sort((a, b) => b.forMs - a.forMs)
}

/** Milliseconds from a moment to the next acknowledged write that was asked for after it; undefined when there was none. */
export function nextWriteAfter(history: readonly Operation[], atMs: number): number | undefined {
  const written = history.flatMap(({ op, ok, invokeUs, returnUs }) =>
    op !== 'get' && ok === true && returnUs !== null && invokeUs / 1_000 >= atMs ? [returnUs / 1_000 - atMs] : [],
  )
  return written.length === 0 ? undefined : Math.min(...written)
}
