/** The table of targets in the simulator: virtual time, 0.5–1.5 ms between members. */
import type { Row } from '../report.js'
import { type Cell, chosenOf, type RecordResult, seedsOf, type Wanted } from './cells.js'
import { peacefulCells } from './peaceful.js'
import { timedCells } from './timed.js'

/** Each cell that was asked for, with the seeds it takes. */
export function cellsToRun(input: Wanted): { readonly cell: Cell; readonly seeds: readonly number[] }[] {
  return chosenOf([...timedCells(), ...peacefulCells()], input)
    .map((cell) => ({ cell, seeds: seedsOf(cell, input) }))
    .filter(({ seeds }) => seeds.length > 0)
}

export function simulatorRows(input: Wanted, record: RecordResult): Row[] {
  // Report progress per seed, because the full form can take hours.
  const recordSeed: RecordResult = input.form === 'full' || input.seeds !== undefined ? record : () => undefined
  return cellsToRun(input).flatMap(({ cell, seeds }) => {
    const done = cell.rows(seeds, recordSeed)
    for (const { figure, skein, bar } of done) record(figure, { skein, bar })
    return done
  })
}
