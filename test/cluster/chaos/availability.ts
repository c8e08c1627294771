/**
 * Computes when the cluster accepted writes during a chaos test, from the recorded client operations. The test alternates fault
 * periods with quiet periods, in which no faults are injected.
 */
import type { Operation } from '../../../lib/lab/sim/linearizability/index.js'

/** In milliseconds since the clients started. */
export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

export interface Writable {
  readonly totalMs: number
  /** The part of `totalMs` outside every outage, from 0 to 1. */
  readonly share: number
  /** Acknowledged writes. */
  readonly writes: number
}

export interface Availability {
  readonly overall: Writable
  /** Reported separately, because the quiet periods would hide that no write ever met a fault. */
  readonly underFaults: Writable
  readonly quiet: Writable
  /** Gaps of more than `outageOverMs` in which no client had a write acknowledged, longest first. */
  readonly outages: readonly Period[]
}

/** A healthy cluster acknowledges dozens of writes in this time. */
export const outageOverMs = 1_000

/** Measures the time from 0 to `endMs`. Whatever is outside the fault periods counts as quiet. */
export function availabilityOf(history: readonly Operation[], faultPeriods: readonly Period[], endMs: number): Availability {
  const writtenMs = history
    .flatMap(({ op, ok, returnUs }) => (op !== 'get' && ok === true && returnUs !== null ? [returnUs / 1_000] : []))
    .filter((atMs) => atMs < endMs)
    .sort((a, b) => a - b)
  const outages = [...writtenMs, endMs]
    .map((toMs, at) => ({ fromMs: writtenMs[at - 1] ?? 0, toMs }))
    .filter((gap) => lengthOf(gap) > outageOverMs)
    .sort((a, b) => lengthOf(b) - lengthOf(a))
  const within = (periods: readonly Period[]): Writable => {
    const totalMs = sum(periods.map(lengthOf))
    const lostMs = sum(periods.flatMap((period) => outages.map((outage) => overlapMs(period, outage))))
    const writes = writtenMs.filter((atMs) => periods.some(({ fromMs, toMs }) => fromMs <= atMs && atMs < toMs)).length
    return { totalMs, share: writes === 0 ? 0 : (totalMs - lostMs) / totalMs, writes }
  }
  const quietEndsMs = [...faultPeriods.map(({ fromMs }) => fromMs), endMs]
  return {
    overall: within([{ fromMs: 0, toMs: endMs }]),
    underFaults: within(faultPeriods),
    quiet: within(quietEndsMs.map((toMs, at) => ({ fromMs: faultPeriods[at - 1]?.toMs ?? 0, toMs }))),
    outages,
  }
}

export function lengthOf({ fromMs, toMs }: Period): number {
  return toMs - fromMs
}

function overlapMs(a: Period, b: Period): number {
  return Math.max(0, Math.min(a.toMs, b.toMs) - Math.max(a.fromMs, b.fromMs))
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0)
}
