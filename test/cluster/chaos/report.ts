/**
 * The result of a chaos test: whether it passed, and its text and JSON formats. The test alternates fault periods with fault-free
 * (quiet) periods, and checks that the clients' key-value operations are linearizable.
 */
import type { HistoryVerdict, Operation } from '../../../lib/lab/sim/linearizability/index.js'
import { type Availability, lengthOf, outageOverMs, type Writable } from './availability.js'
import type { FaultName } from './faults/index.js'
import { type Recovery, recoveryFailures, slowest } from './recovery.js'

export interface ChaosReport {
  readonly seed: number
  readonly verdict: HistoryVerdict
  readonly availability: Availability
  /** One for each quiet period, and one for the final restart. The run stops at the first that fails. */
  readonly recoveries: readonly Recovery[]
  /** Machines whose process ended although nobody killed it. */
  readonly crashes: readonly string[]
  /** Differences between the managers' tables at the same applied index. Null if the cluster did not recover. */
  readonly differences: readonly string[] | null
  /** How often each kind of fault was injected. */
  readonly faults: Readonly<Partial<Record<FaultName, number>>>
  /** Kinds of fault that this host cannot inject. */
  readonly skipped: readonly { readonly fault: FaultName; readonly why: string }[]
  /** How often a manager installed a Raft snapshot from the leader. */
  readonly snapshots: number
  readonly operations: {
    readonly acknowledged: number
    /** Compare-and-sets that found another value. */
    readonly mismatched: number
    /** Operations that failed with an error and certainly had no effect. */
    readonly refused: number
    readonly unknown: number
  }
  readonly history: readonly Operation[]
}

/** Why the run failed. Empty if it passed. */
export function failuresOf({ verdict, recoveries, crashes, differences }: ChaosReport): readonly string[] {
  return [
    ...recoveries.flatMap(recoveryFailures),
    ...crashes,
    ...(differences ?? []).map((difference) => `the managers' tables differ: ${difference}`),
    ...(verdict.outcome === 'violated' ? [`the history is not linearizable\n${verdict.witness}`] : []),
    ...(verdict.outcome === 'undecided' ? [`the checker reached its search limit on the keys ${verdict.keys.join(', ')}`] : []),
  ]
}

export function formatText(report: ChaosReport): string {
  const { seed, verdict, availability, recoveries, skipped, operations, history } = report
  const made = Object.entries(report.faults).map(([fault, times]) => `${fault} ${times}`)
  const { overall, underFaults, quiet, outages } = availability
  const longest = outages.slice(0, 5).map((outage) => `${seconds(lengthOf(outage))} at ${seconds(outage.fromMs)}`)
  const lines = [
    `seed ${seed}: ${made.sort().join(', ')}; ${report.snapshots} snapshots installed`,
    ...skipped.map(({ fault, why }) => `without ${fault}: ${why}`),
    `${history.length} operations: ${operations.acknowledged} acknowledged, ${operations.mismatched} mismatched, ${operations.refused} refused, ${operations.unknown} unknown`,
    `outages (over ${seconds(outageOverMs)} without an acknowledged write): ${outages.length}; longest: ${longest.join(', ') || 'none'}`,
    `writes possible (time outside outages): ${describeWritable(overall)}`,
    `  in fault periods: ${describeWritable(underFaults)}`,
    `  in quiet periods: ${describeWritable(quiet)}`,
    ...recoveries.map(describeRecovery),
    ...(report.differences?.length === 0 ? ['all managers hold the same tables'] : []),
    ...(verdict.outcome === 'linearizable' ? [`linearizable: ${verdict.keys} keys, ${verdict.states} states`] : []),
    ...failuresOf(report).map((failure) => `FAILED: ${failure}`),
  ]
  return `${lines.join('\n')}\n`
}

export function formatJson(report: ChaosReport): string {
  const { history, verdict, ...rest } = report
  const failures = failuresOf(report)
  return `${JSON.stringify({ ...rest, verdict, recorded: history.length, failures, ok: failures.length === 0 })}\n`
}

export function describeRecovery({ after, firstWriteMs, servedMs, votersMs }: Recovery): string {
  const allServedMs = slowest(Object.values(servedMs))
  return `after ${after}: first write ${seconds(firstWriteMs)}, every client ${seconds(allServedMs)}, all voters ${seconds(votersMs)}`
}

function describeWritable({ share, totalMs, writes }: Writable): string {
  return `${(share * 100).toFixed(1)}% of ${seconds(totalMs)}, ${writes} writes`
}

function seconds(ms: number | null): string {
  return ms === null ? 'never' : `${(ms / 1_000).toFixed(1)} s`
}
