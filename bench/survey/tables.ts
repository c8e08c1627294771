/** Turns the survey's samples into medians, ratios and Markdown tables, and compares them with the bars. Pure. */
import { median, missed, type Row } from '../report.js'
import type { OperationName } from './operations.js'
import type { SideName } from './sides.js'

/** One value for each round. */
export interface Cell {
  readonly rates: number[]
  /** For each operation, in the side's Node processes together. It includes untimed preparation. */
  readonly cpuUs: number[]
}

export interface Measured {
  readonly operation: OperationName
  readonly bytes: number
  readonly inFlight: number
  readonly cells: ReadonlyMap<SideName, Cell>
  readonly failures: ReadonlyMap<SideName, string>
}

/** The least ratio to one synced Redis, with small payloads. */
type Bar = readonly [side: SideName, operation: OperationName, inFlight: number, ratio: number]

export const smallBytes = 100
/** A ratio this close below its bar holds, because identical code varies as much. */
const margin = 0.15
const bars: readonly Bar[] = [
  ['one', 'job stream', 64, 2],
  ['one', 'bulk add', 8, 2],
  ['one', 'cache get', 64, 2],
  ['one', 'cache set', 64, 2],
  ['one', 'lock', 64, 0.6],
  ['one', 'rate limit', 64, 0.6],
  ['one', 'increment', 64, 0.6],
  ['follower', 'get', 1, 0.3],
  ['follower', 'get', 64, 0.75],
  ['follower', 'lock', 64, 0.2],
  ['follower', 'rate limit', 64, 0.2],
  ['follower', 'session change', 64, 0.2],
  ['follower', 'backlog with prefetch', 1, 1],
]
const titles: Readonly<Record<SideName, string>> = {
  redis: 'Redis',
  replicated: 'Replicated Redis',
  one: 'One instance',
  thread: 'Thread mode',
  follower: 'Follower',
  client: 'Client',
}

export function barsOf(row: Pick<Measured, 'operation' | 'bytes' | 'inFlight'>): readonly Bar[] {
  return bars.filter(
    ([, operation, inFlight]) => row.bytes === smallBytes && row.operation === operation && row.inFlight === inFlight,
  )
}

/** One line of progress. */
export function summaryOf(row: Measured): string {
  const parts = [...row.cells].map(([side, { cpuUs }]) => {
    const cpu = row.failures.has(side) || isRival(side) ? '' : ` ${Math.round(median(cpuUs))} µs`
    return `${side} ${row.failures.get(side)?.replaceAll(/\s+/g, ' ') ?? textOf(row, side)}${cpu}`
  })
  return [labelOf(row), ...parts].join(' | ')
}

/** The rows of one payload size. */
export function rateTable(rows: readonly Measured[]): string {
  const sides = (Object.keys(titles) as SideName[]).filter((side) => rows.some(({ cells }) => cells.has(side)))
  return table(
    [`Per second, ${whole(rows[0]?.bytes ?? 0)} bytes`, 'In flight', ...sides.map((side) => titles[side])],
    rows.map((row) => [row.operation, String(row.inFlight), ...sides.map((side) => textOf(row, side))]),
  )
}

export function barTable(rows: readonly Measured[]): string {
  const lines = rows.flatMap((row) =>
    barsOf(row).flatMap(([side, operation, inFlight, bar]) => {
      const ratio = ratioOf(row, side, 'redis')
      if (ratio === undefined) return []
      const verdict = ratio >= bar ? 'holds' : holds(ratio, bar) ? `holds, within ${100 * margin} %` : '**missed**'
      return [[titles[side], operation, String(inFlight), ratio.toFixed(2), String(bar), verdict]]
    }),
  )
  return lines.length === 0 ? '' : table(['Set-up', 'Operation', 'In flight', 'Ratio to Redis', 'Bar', 'Result'], lines)
}

/** The rows of the common report, one for each side. */
export function reportRows(row: Measured): readonly Row[] {
  return [...row.cells.keys()].map((side) => {
    const [figure, failure] = [`${labelOf(row)}, ${side}`, row.failures.get(side)]
    if (failure !== undefined) return missed(figure, '–', failure)
    const [ratio = null, bar] = [ratioOf(row, side, 'redis'), barsOf(row).find(([each]) => each === side)?.[3]]
    const ok = bar === undefined || (ratio === null ? null : holds(ratio, bar))
    const [skein = null, rival = null] = [rateOf(row, side), rateOf(row, 'redis')]
    return { figure, skein, rival, ratio, bar: bar === undefined ? '–' : `≥ ${bar}× rival`, ok }
  })
}

function holds(ratio: number, bar: number): boolean {
  return ratio >= bar * (1 - margin)
}

function isRival(side: SideName): boolean {
  return side === 'redis' || side === 'replicated'
}

function labelOf({ operation, bytes, inFlight }: Measured): string {
  return `${operation}, ${bytes} bytes, ${inFlight} in flight`
}

function ratesOf({ cells, failures }: Measured, side: SideName): readonly number[] | undefined {
  return failures.has(side) ? undefined : cells.get(side)?.rates
}

function rateOf(row: Measured, side: SideName): number | undefined {
  const rates = ratesOf(row, side)
  return rates && median(rates)
}

/** The median of the rounds' ratios, which cancels changes in the machine's speed. */
function ratioOf(row: Measured, side: SideName, rival: SideName): number | undefined {
  const [ours, theirs] = [ratesOf(row, side), ratesOf(row, rival)]
  return ours && theirs && median(ours.map((rate, round) => rate / theirs[round]!))
}

/** The rate, with its ratio to Redis. A set-up of three managers also has its ratio to replicated Redis. */
function textOf(row: Measured, side: SideName): string {
  const rate = rateOf(row, side)
  if (rate === undefined) return row.cells.has(side) ? 'failed' : '–'
  const against: SideName[] = isRival(side) ? [] : side === 'one' || side === 'thread' ? ['redis'] : ['redis', 'replicated']
  const ratios = against.map((rival) => ratioOf(row, side, rival)?.toFixed(2) ?? '–').join(' / ')
  return /\d/.test(ratios) ? `${whole(rate)} (${ratios.replace(' / –', '')})` : whole(rate)
}

function whole(value: number): string {
  return Math.round(value).toLocaleString('en')
}

function table(head: readonly string[], lines: readonly (readonly string[])[]): string {
  return [head, head.map(() => '---'), ...lines].map((cells) => `| ${cells.join(' | ')} |\n`).join('')
}
