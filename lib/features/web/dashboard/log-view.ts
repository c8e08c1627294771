/**
 * Helpers for the dashboard's log viewer in the browser. They keep a bounded window of lines in memory, and shorten a failed
 * task's log for its alert.
 */
import { excerptOf } from '../../../model/tasks/log-excerpt.js'
import type { LogRow, StatusTone } from './protocol.js'

/** All lines between two times, oldest first. */
export interface LogWindow {
  readonly rows: readonly LogRow[]
  /** The lines up to this time are not loaded. Absent at the log's start. */
  readonly earlierMs?: number | undefined
  /** The lines from this time on are not loaded. Absent at the log's end. */
  readonly laterMs?: number | undefined
}

/** Every batch of new lines sorts what is held, so more would slow a busy log. */
const bufferMax = { rows: 20_000, chars: 32 * 1024 * 1024 }

const streamOf = ({ task, stream }: LogRow): string => `${task} ${stream}`

/** Adds new lines. A completed line replaces its earlier, incomplete version. */
export function withNewRows(rows: readonly LogRow[], added: readonly LogRow[]): LogRow[] {
  const hasEnded = (row: LogRow): boolean =>
    added.some((next) => streamOf(next) === streamOf(row) && next.text.startsWith(row.text))
  return [...rows.filter((row) => !row.isOpen || !hasEnded(row)), ...added].sort((a, b) => a.atMs - b.atMs)
}

/**
 * Drops the lines farthest from the row that the user is reading, until the window is within the limit. Lines of the same
 * millisecond stay together.
 */
export function trimLogWindow(logWindow: LogWindow, reading: LogRow | undefined, limit = bufferMax): LogWindow {
  const { rows } = logWindow
  const at = indexOf(rows, reading)
  let [first, last, chars] = [0, rows.length - 1, rows.reduce((sum, { text }) => sum + text.length, 0)]
  while (first < last && (last - first >= limit.rows || chars > limit.chars))
    chars -= rows[at - first >= last - at ? first++ : last--]?.text.length ?? 0
  const [firstMs = 0, lastMs = 0] = [rows[first]?.atMs, rows[last]?.atMs]
  const retained = rows.filter(({ atMs }) => atMs >= firstMs && atMs <= lastMs)
  return {
    rows: retained,
    earlierMs: retained[0] === rows[0] ? logWindow.earlierMs : firstMs - 1,
    laterMs: retained.at(-1) === rows.at(-1) ? logWindow.laterMs : lastMs + 1,
  }
}

/** The position of a row, or else of its time. Without a row, the last position. */
export function indexOf(rows: readonly LogRow[], row: LogRow | undefined): number {
  const positions = row ? [rows.indexOf(row), rows.findIndex(({ atMs }) => atMs >= row.atMs)] : []
  return positions.find((position) => position >= 0) ?? rows.length - 1
}

/** Limits for the log excerpt in an alert. */
const lastMax = { lines: 16, chars: 500 }

export function lastLinesOf(rows: readonly LogRow[]): string[] {
  const { lines, chars } = lastMax
  return excerptOf(rows, lines).map((text) => (text.length > chars ? `${text.slice(0, chars)}…` : text))
}

/** A short hash (FNV-1a) that identifies a line in a URL, among others with the same timestamp. */
export function lineHashOf({ task, text }: LogRow): string {
  let hash = 0x811c9dc5
  for (const character of task + text.slice(0, 1_000)) hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193)
  return (hash >>> 0).toString(36)
}

export function toneOfLevel(level: string): StatusTone {
  if (/^(?:err|fatal|crit|d?panic|alert|emerg|severe)/i.test(level)) return 'bad'
  return /^warn/i.test(level) ? 'warn' : /^(?:info|notice)/i.test(level) ? 'busy' : 'off'
}
