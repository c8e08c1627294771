/** Takes samples of two builds in turn, and checks this build beside the released one. */
import { median, missed, percentile, type Row } from '../report.js'
import type { Baseline } from './baselines.js'

export interface Pair<T> {
  readonly ours: T
  readonly released: T
}

export interface Comparison {
  readonly name: string
  readonly better: 'more' | 'less'
  readonly samples: Pair<readonly number[]>
  /** A difference up to this size is below what the method can measure, and never fails the row. */
  readonly resolution?: number
}

export interface ComparedRow extends Row {
  readonly release: string
  /** Why the row is already worse than that release. */
  readonly cause?: string
  /** The distance between the quartiles of each side's samples, as a part of their median. */
  readonly spread: Pair<number>
}

/** Smaller differences are within the noise of a shared machine. */
const worseMax = 0.15

/** One side leaves garbage and unwritten pages to the next, so the order alternates. */
export async function alternate<Side, Sample>(
  sides: Pair<Side>,
  rounds: number,
  sample: (side: Side) => Promise<Sample>,
): Promise<Pair<Sample[]>> {
  const samples: Pair<Sample[]> = { ours: [], released: [] }
  for (let round = 0; round < rounds; round++) {
    const order = round % 2 === 0 ? (['ours', 'released'] as const) : (['released', 'ours'] as const)
    for (const name of order) samples[name].push(await sample(sides[name]))
  }
  return samples
}

export function eachOf<From, To>({ ours, released }: Pair<readonly From[]>, pick: (sample: From) => To): Pair<To[]> {
  return { ours: ours.map(pick), released: released.map(pick) }
}

export function compared({ name, better, samples, resolution = 0 }: Comparison, { release, behind }: Baseline): ComparedRow {
  const [ours, released] = [median(samples.ours), median(samples.released)]
  const ratio = behind?.ratio ?? 1
  const worseBy = better === 'more' ? ratio * released - ours : ours - ratio * released
  const bound = rounded(ratio * (better === 'more' ? 1 - worseMax : 1 + worseMax))
  return {
    figure: name,
    skein: rounded(ours),
    rival: rounded(released),
    ratio: released === 0 ? null : Math.round((ours / released) * 100) / 100,
    bar: Number.isFinite(resolution) ? `${better === 'more' ? '≥' : '≤'} ${bound}× ${release}` : `none; beside ${release}`,
    ok: worseBy <= Math.max(resolution, worseMax * ratio * released),
    release,
    ...(behind && { cause: behind.cause }),
    spread: { ours: spreadOf(samples.ours), released: spreadOf(samples.released) },
  }
}

/** Keeps the rows whose baseline is this release. One that was not measured is missed. @throws for a row without a baseline */
export function rowsFor(
  release: string,
  comparisons: readonly Comparison[],
  baselines: Readonly<Record<string, Baseline>>,
): Row[] {
  const unknown = comparisons.find(({ name }) => !(name in baselines))
  if (unknown !== undefined) throw new Error(`baselines.ts names no release for "${unknown.name}"`)
  return Object.entries(baselines).flatMap(([name, baseline]) => {
    if (baseline.release !== release) return []
    const comparison = comparisons.find((each) => each.name === name)
    return comparison === undefined ? missed(name, release, 'not measured') : compared(comparison, baseline)
  })
}

function spreadOf(samples: readonly number[]): number {
  const width = percentile(samples, 0.75) - percentile(samples, 0.25)
  return width === 0 ? 0 : Math.round((100 * width) / median(samples)) / 100
}

function rounded(value: number): number {
  return Number(value.toPrecision(3))
}
