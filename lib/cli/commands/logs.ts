import type { Command } from 'commander'
import { abortable } from '../../base/abort.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import type { LogLine } from '../../contract/logs.js'
import type { Services } from '../../contract/services.js'
import { type ExitCode, exitCodes } from '../exit-codes.js'
import { count, instant } from '../flags.js'
import { LogPrinter } from '../log-printer.js'
import type { Session } from '../session.js'

type LogOptions = NonNullable<Parameters<Services['logs']>[1]>

export interface LogFlags {
  readonly follow?: boolean
  readonly tail?: number
  readonly since?: string
  readonly timestamps?: boolean
  readonly access?: boolean
}

export function addLogOptions(command: Command): Command {
  return command
    .option('-f, --follow', 'go on with new lines until interrupted')
    .option('-n, --tail <n>', 'only the last n lines of each task', count)
    .option('--since <when>', 'only lines since, as 10m or 2026-01-31T12:00:00Z')
    .option('-t, --timestamps', 'begin each line with its time')
}

/** The flags as the API wants them. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function logOptions(session: Session, flags: LogFlags): LogOptions {
  return { signal: session.signal, follow: flags.follow ?? false, ...tailOf(flags), ...sinceOf(flags, session) }
}

/**
 * Prints log lines as they arrive, to their original stream or as JSON on stdout. Ctrl-C ends `--follow`.
 * @param nameOf Returns the display name for a task id.
 */
export async function printLogs(
  session: Session,
  flags: LogFlags,
  lines: AsyncIterable<LogLine>,
  nameOf: (task: string) => string,
): Promise<ExitCode> {
  const { output, signal, world } = session
  const isForPeople = output.options.format === 'table'
  const printer = new LogPrinter(world)
  // Without `--follow`, `--format json` prints a single value, as in all other commands.
  const whole: LogLine[] | undefined = output.options.format === 'json' && flags.follow !== true ? [] : undefined
  try {
    for await (const line of lines) {
      if (whole !== undefined) {
        whole.push(line)
        continue
      }
      const time = flags.timestamps === true ? `${line.at.toISOString()} ` : ''
      // A pipe or a file must also get the requests that failed.
      const shown: LogLine = flags.access === true ? { ...line, stream: 'stdout' } : line
      if (isForPeople) printer.print(`${time}${nameOf(line.task)}@${line.node} | `, shown)
      else output.line(line, '')
      // Respect backpressure: a pager such as `less` may stop reading for a long time.
      await abortable(output.ready(), signal, 'logs')
    }
    signal.throwIfAborted() // an aborted stream may end without an error
    if (whole !== undefined) output.value({ items: whole }, '', '')
  } catch (error) {
    const interrupted = isSkeinError(signal.reason, 'ERR_SKEIN_ABORTED')
    if (interrupted && flags.follow === true) return exitCodes.interrupted
    throw error
  } finally {
    printer.end()
  }
  return exitCodes.done
}

function tailOf({ tail }: LogFlags): Pick<LogOptions, 'tail'> {
  return tail === undefined ? {} : { tail }
}

export function sinceOf({ since: text }: LogFlags, { world }: Session): Pick<LogOptions, 'since'> {
  if (text === undefined) return {}
  const since = instant(text, world.clock.wallMs())
  if (since !== undefined) return { since }
  const words = `--since: expected a duration as 10m or a date as 2026-01-31T12:00:00Z, got "${text}"`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', words, { option: 'since', got: text })
}
