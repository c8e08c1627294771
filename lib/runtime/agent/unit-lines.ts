/** Reads the log of a custom driver's task, and repairs malformed lines, so that none of them hides the others. */
import { inspect, types } from 'node:util'
import { kindOf, warnOfFailure, warnProcess } from '../../base/user-code.js'
import type { LogOptions, UnitLogLine } from '../../model/tasks/task-io.js'
import type { KeptLog } from '../drivers/driver.js'
import type { MinimalDriver } from '../drivers/minimal-driver.js'

/** Reports that a field of a line, or the `line` itself, is not what was expected. */
type Complain = (field: string, problem: string) => void

/** The most that one node accepts from another. */
const lineSizeMax = 1024 * 1024
/** A time in 2001. A smaller number counts seconds, or is an uptime, with which a line would expire at once. */
const leastEpochMs = 1e12

/** The fields that each driver has been warned about. */
const reported = new WeakMap<MinimalDriver, Set<string>>()

/**
 * The driver's `logs` method may be async by mistake. A failure is also emitted as a warning, because the reader may be the node's
 * log collector and not a user.
 * @param startedAt The time of the first line if it has none. Later ones take that of the line before. Times must be the same in
 * every read, because they tell the log collector which lines it has stored already.
 */
export async function* checkedLines(
  driver: MinimalDriver,
  log: KeptLog,
  options: LogOptions,
  startedAt: Date,
): AsyncGenerator<UnitLogLine> {
  const complain: Complain = (field, problem) => {
    const fields = reported.get(driver) ?? new Set()
    if (!fields.has(field)) warnProcess(`driver ${driver.name}: unit.logs: ${problem}; such lines are shown as well as possible`)
    reported.set(driver, fields.add(field))
  }
  try {
    const lines: AsyncIterable<unknown> = (await Promise.resolve(log.logs(options))) ?? []
    if (typeof lines !== 'object') throw new TypeError(`expected an async iterable of lines, got ${kindOf(lines)}`)
    let lastAt = startedAt
    for await (const given of lines) {
      const line = lineOf(given, lastAt, complain)
      if (line === undefined) continue
      lastAt = line.at
      yield* line.text.length > lineSizeMax ? piecesOf(line) : [line]
    }
  } catch (error) {
    if (!options.signal?.aborted) warnOfFailure('unit.logs', error)
    throw error
  }
}

function lineOf(given: unknown, lastAt: Date, complain: Complain): UnitLogLine | undefined {
  if (typeof given !== 'object' || given === null || types.isUint8Array(given)) {
    complain('line', `expected each line as { stream, at, text }, got ${kindOf(given)}`)
    return given === undefined || given === null ? undefined : { stream: 'stdout', at: lastAt, text: textOf(given) }
  }
  const { stream, at, text, bytes, continues }: Partial<Record<keyof UnitLogLine, unknown>> = given
  const expect = (isValid: boolean, field: string, what: string, got: unknown): void => {
    if (!isValid) complain(field, `${field}: expected ${what}, got ${kindOf(got)}`)
  }
  const hasBytes = types.isUint8Array(bytes) && bytes.length <= lineSizeMax
  expect(stream === 'stdout' || stream === 'stderr', 'stream', "'stdout' or 'stderr'", stream)
  expect(types.isDate(at) && timeOf(at) !== undefined, 'at', 'a valid Date', at)
  expect(typeof text === 'string', 'text', 'a string', text)
  expect(hasBytes || bytes === undefined || bytes === null, 'bytes', 'a Uint8Array of at most 1 MiB', bytes)
  return {
    stream: stream === 2 || (typeof stream === 'string' && /err/i.test(stream)) ? 'stderr' : 'stdout',
    at: timeOf(at) ?? lastAt,
    text: textOf(text ?? (hasBytes ? bytes : given)),
    ...(hasBytes && { bytes }),
    ...(Boolean(continues) && { continues: true }),
  }
}

function timeOf(at: unknown): Date | undefined {
  if (typeof at !== 'number' && typeof at !== 'string' && !types.isDate(at)) return undefined
  if (typeof at === 'number' && at < leastEpochMs / 1_000) return undefined
  const date = new Date(typeof at === 'number' && at < leastEpochMs ? at * 1_000 : at)
  // The stored form of a line has four digits for the year. An invalid date has no year.
  return date.getUTCFullYear() >= 1970 && date.getUTCFullYear() <= 9999 ? date : undefined
}

function textOf(value: unknown): string {
  if (typeof value === 'string') return value
  return types.isUint8Array(value) ? Buffer.from(value).toString() : inspect(value, { breakLength: Infinity })
}

function* piecesOf({ stream, at, text, continues }: UnitLogLine): Generator<UnitLogLine> {
  for (let from = 0; from < text.length; from += lineSizeMax) {
    const end = from + lineSizeMax
    yield { stream, at, text: text.slice(from, end), ...((continues || end < text.length) && { continues: true }) }
  }
}
