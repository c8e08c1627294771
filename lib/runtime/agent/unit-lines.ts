import { kindOf, warnOfFailure } from '../../base/user-code.js'
import type { LogOptions, UnitLogLine } from '../../model/tasks/task-io.js'
import type { Unit } from '../drivers/driver.js'

/**
 * Reads and validates the log lines of a custom driver's task. Its `logs` method may be async by mistake. A failure is also
 * emitted as a warning, because the reader may be the node's log collector and not a user.
 */
export async function* checkedLines(unit: Unit, options: LogOptions): AsyncGenerator<UnitLogLine> {
  try {
    const lines = (await Promise.resolve(unit.logs(options))) ?? []
    if (typeof lines !== 'object') throw new TypeError(`expected an async iterable of lines, got ${kindOf(lines)}`)
    for await (const line of lines) {
      if (line?.text === undefined) throw new TypeError(`expected each line as { stream, at, text }, got ${kindOf(line)}`)
      yield line
    }
  } catch (error) {
    if (!options.signal?.aborted) warnOfFailure('unit.logs', error)
    throw error
  }
}
