/** A cell is one scenario at one group size, run once per seed. Cells produce the simulator's rows. */
import type { Row } from '../report.js'
import type { Arguments } from './arguments.js'

/** The group sizes. T9 uses 128 instead of 100, to match the memberlist figure. */
export const sizes = [3, 100, 1000, 10_000] as const
export type Size = (typeof sizes)[number]
export type Form = Arguments['form']
export type Wanted = Pick<Arguments, 'form' | 'targets' | 'sizes' | 'seeds'>
export type RecordResult = (what: string, result: object) => void

export interface Cell {
  /** Target ids, which start the names of the cell's figures. */
  readonly targets: readonly string[]
  readonly members: number
  /** Seed count for each form. With 0, the cell runs only if its size and seeds are given explicitly. */
  readonly seeds: Readonly<Record<Form, number>>
  /** Runs these seeds and reports each result as it finishes. */
  rows(seeds: readonly number[], record: RecordResult): Row[]
}

/** The number of seeds behind each median in the full form. */
export function fullSeeds(members: number): number {
  return members >= 10_000 ? 4 : 30
}

/** The seeds that were named, or as many as the form takes; empty where the cell is not to run. */
export function seedsOf({ members, seeds }: Cell, { form, sizes: named, seeds: wanted }: Wanted): readonly number[] {
  const usual = seeds[form]
  if (wanted === undefined) return Array.from({ length: usual }, (_, at) => at + 1)
  return usual > 0 || named.has(members) ? wanted : []
}

/** Those cells that were asked for, in their order, whether the form has seeds for them or not. */
export function chosenOf(cells: readonly Cell[], { targets, sizes: named }: Wanted): Cell[] {
  return cells
    .filter(({ members }) => named.size === 0 || named.has(members))
    .filter((cell) => targets.size === 0 || cell.targets.some((target) => targets.has(target)))
}

export function firstWord(text: string): string {
  return text.split(' ', 1)[0] as string
}

export function round(value: number, digits: number): number {
  const scale = 10 ** digits
  return Math.round(value * scale) / scale
}
