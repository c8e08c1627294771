/** Text formatting for the CLI: tables, colours, display widths, durations and sizes. */
import { eastAsianWidth } from 'get-east-asian-width'
import pc from 'picocolors'
import { escapeControls } from '../../../base/text/escape-controls.js'
import { sumBy } from '../../../base/values/sum.js'
import type { TextSink } from '../deps.js'

export interface Column<Item> {
  readonly head: string
  readonly text: (item: Item) => string
  /** The cell's colour. The text must convey the same information without it. */
  readonly tone?: (item: Item) => TextTone
}

export type TextTone = 'good' | 'bad' | 'waiting' | 'plain'

export interface TableOptions {
  /** Columns of the terminal; undefined: as wide as it gets. Only the last column is ever cut. */
  readonly width: number | undefined
  readonly paint: Paint
}

export type Paint = (tone: TextTone, text: string) => string

const lastColumnMin = 8

/** Formats a table with two spaces between columns. A narrow terminal truncates the last column; no column is hidden. */
export function table<Item>(items: readonly Item[], columns: readonly Column<Item>[], options: TableOptions): string {
  const rows = new TableRows(columns, options)
  for (const item of items) rows.add(item)
  return rows.take()
}

/** Formats a table in pieces, to bound memory. Later rows may widen a column and then do not align with earlier pieces. */
export class TableRows<Item> {
  readonly #columns: readonly Column<Item>[]
  readonly #options: TableOptions
  readonly #widths: number[]
  #waiting: { readonly cells: readonly string[]; readonly tones: readonly TextTone[] }[]
  /** The number of characters in the buffered rows. */
  length = 0

  constructor(columns: readonly Column<Item>[], options: TableOptions) {
    this.#columns = columns
    this.#options = options
    const heads = columns.map(({ head }) => head)
    this.#widths = heads.map(widthOf)
    this.#waiting = [{ cells: heads, tones: [] }]
  }

  add(item: Item): void {
    const cells = this.#columns.map((column) => printable(column.text(item)))
    // The last column is not padded: a long value need not be measured.
    for (let at = 0; at < cells.length - 1; at++)
      this.#widths[at] = Math.max(this.#widths[at] as number, widthOf(cells[at] as string))
    this.#waiting.push({ cells, tones: this.#columns.map(({ tone }) => tone?.(item) ?? 'plain') })
    for (const cell of cells) this.length += cell.length
  }

  /** Returns the rows added since the last call. The first call includes the header. */
  take(): string {
    const { width, paint } = this.#options
    const last = this.#widths.length - 1
    const before = sumBy(this.#widths.slice(0, last), (each) => each + 2)
    const columnsMax = width === undefined ? undefined : Math.max(lastColumnMin, width - before)
    const lines = this.#waiting.map(({ cells, tones }) => {
      let line = ''
      for (const [index, cell] of cells.entries()) {
        const tone = tones[index] ?? 'plain'
        if (index === last) line += paint(tone, columnsMax === undefined ? cell : truncateToWidth(cell, columnsMax))
        else line += `${paint(tone, cell)}${' '.repeat((this.#widths[index] as number) - widthOf(cell) + 2)}`
      }
      return `${line.trimEnd()}\n`
    })
    this.#waiting = []
    this.length = 0
    return lines.join('')
  }
}

/** A column that shows the time since creation. */
export function createdColumn(nowMs: number): Column<{ readonly createdAt: Date }> {
  return { head: 'CREATED', text: ({ createdAt }) => `${age(createdAt, nowMs)} ago` }
}

export const labelsColumn: Column<{ readonly labels: Readonly<Record<string, string>> }> = {
  head: 'LABELS',
  text: ({ labels }) => labelTexts(labels).join(' '),
}

/** Each label as it is written on the command line. */
export function labelTexts(labels: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(labels).map(([key, value]) => `${key}=${value}`)
}

/** Colours reach only a terminal, and never with NO_COLOR. */
export function hasColours(sink: TextSink, env: Readonly<Record<string, string | undefined>>): boolean {
  return sink.isTTY && (env.NO_COLOR ?? '') === '' && env.TERM !== 'dumb'
}

export function paintFor(sink: TextSink, env: Readonly<Record<string, string | undefined>>): Paint {
  const { green, red, yellow } = pc.createColors(hasColours(sink, env))
  const painters = { good: green, bad: red, waiting: yellow, plain: (text: string) => text }
  return (tone, text) => painters[tone](text)
}

/** Replaces control characters with spaces, so that text from a task or a node cannot control the terminal. */
export function printable(text: string): string {
  return escapeControls(text.replace(/\p{Cc}+/gu, ' '))
}

/** The text in at most `columnsMax` columns, ending in … when something is missing. */
export function truncateToWidth(text: string, columnsMax: number): string {
  let used = 0
  let at = 0
  /** The length of the longest prefix that leaves room for the ellipsis. */
  let end = 0
  for (const character of text) {
    used += widthOf(character)
    if (used > columnsMax) return `${text.slice(0, end)}…`
    at += character.length
    if (used < columnsMax) end = at
  }
  return text
}

/** Columns a text takes on a terminal. */
export function widthOf(text: string): number {
  let width = 0
  for (const character of text) {
    const point = character.codePointAt(0) as number
    // No marks and nothing wide before U+0300, which is nearly all text.
    width += point < 0x300 ? 1 : /\p{Mn}|\u200d|\ufe0f/u.test(character) ? 0 : eastAsianWidth(point)
  }
  return width
}

/** `4s`, `3m`, `2h`, `5d`: how long ago, in its largest unit. */
export function age(at: Date, nowMs: number): string {
  const seconds = Math.max(0, Math.floor((nowMs - at.getTime()) / 1000))
  if (seconds < 60) return `${seconds}s`
  if (seconds < 3_600) return `${Math.floor(seconds / 60)}m`
  if (seconds < 86_400) return `${Math.floor(seconds / 3_600)}h`
  return `${Math.floor(seconds / 86_400)}d`
}

/** Formats a duration in flag syntax: `1m30s`, `500ms`. */
export function durationText(ms: number): string {
  if (ms === 0) return '0s'
  const units = [
    ['h', 3_600_000],
    ['m', 60_000],
    ['s', 1_000],
    ['ms', 1],
  ] as const
  let rest = ms
  let text = ''
  for (const [unit, size] of units) {
    const amount = Math.floor(rest / size)
    if (amount > 0) text += `${amount}${unit}`
    rest -= amount * size
  }
  return text
}

/** Formats a size in flag syntax, without rounding: `64M`, `1500000`. */
export function memoryText(bytes: number): string {
  const units = ['', 'K', 'M', 'G', 'T']
  let amount = bytes
  let unit = 0
  while (amount > 0 && amount % 1024 === 0 && unit < units.length - 1) {
    amount /= 1024
    unit += 1
  }
  return `${amount}${units[unit]}`
}
