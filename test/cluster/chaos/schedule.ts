/** One round of the chaos test: a period in which faults are injected, then a quiet period without faults. */
export interface Round {
  readonly faultsMs: number
  /** The minimum. A quiet period also lasts until the cluster has recovered. */
  readonly quietMs: number
}

/** Long enough for a partition to outlast every link timeout. */
const faultsMs = 18_000
/** Fixed, so that a slower recovery lowers the share of time in which writes are possible. */
const quietMs = 27_000

/** Divides a run into rounds. The last round is cut short, starting with its quiet period. */
export function planRounds(durationMs: number): readonly Round[] {
  const roundMs = faultsMs + quietMs
  return Array.from({ length: Math.ceil(durationMs / roundMs) }, (_, at) => {
    const lengthMs = Math.min(roundMs, durationMs - at * roundMs)
    return { faultsMs: Math.min(faultsMs, lengthMs), quietMs: Math.max(0, lengthMs - faultsMs) }
  })
}
