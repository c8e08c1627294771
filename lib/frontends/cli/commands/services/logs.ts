/** The flags and output shared by the CLI commands that show logs, such as `skein service logs`. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Command, Option } from 'commander'
import { abortable } from '../../../../base/async/abort.js'
import { isSkeinError, SkeinError } from '../../../../base/errors.js'
import type { Cluster } from '../../../../protocol/contract/cluster.js'
import type { LogLine } from '../../../../protocol/contract/insight/logs.js'
import type { Services } from '../../../../protocol/contract/services.js'
import { type ExitCode, exitCodes } from '../../exit-codes.js'
import { count, parseInstant } from '../../flags.js'
import { LogPrinter } from '../../print/log-printer.js'
import { type CliSession, dataDir } from '../../session.js'

type LogOptions = NonNullable<Parameters<Services['logs']>[1]>

export interface LogFlags {
  readonly follow?: boolean
  readonly tail?: number
  readonly head?: number
  readonly traces?: boolean
  readonly coverage?: boolean
  readonly since?: string
  readonly until?: string
  readonly grep?: string
  readonly ignoreCase?: boolean
  readonly stream?: LogLine['stream']
  readonly timestamps?: boolean
  readonly access?: boolean
}

interface PrintFlags {
  /** Both streams go to stdout. */
  readonly isMerged?: boolean
  readonly color?: boolean
  readonly logPrefix?: boolean
}

export function addLogOptions(command: Command): Command {
  return command
    .option('-f, --follow', 'follow log output until interrupted')
    .option('-n, --tail <n>', 'show the last n lines of each task, or of all tasks combined when searching', count)
    .option('--head <n>', 'show the first n lines of all tasks combined', count)
    .option('--since <when>', 'show logs since a relative time (10m) or timestamp (2026-01-31T12:00:00Z)')
    .addOption(new Option('--until <when>', 'show logs up to a relative time or timestamp').conflicts('follow'))
    .option('--grep <text>', 'only show lines that contain this text (not a regular expression)')
    .option('-i, --ignore-case', 'with --grep: ignore case')
    .option('--traces', 'with --grep: show the whole stack trace of each match')
    .option('--coverage', 'report all gaps in the logs, even with JSON output or with --tail in a pipe')
    .addOption(new Option('--stream <name>', 'only show this output stream').choices(['stdout', 'stderr']))
    .option('-t, --timestamps', 'show timestamps')
}

/**
 * Connects to the cluster. If that fails, for example because the peer is stopped or still starting, the error points to the
 * node's local log files, if it has any.
 */
export async function clusterForLogs(session: CliSession): Promise<Cluster> {
  return await session.cluster().catch((error: unknown) => {
    const logsDir = join(dataDir(session.deps, session.options), 'tasks', 'logs')
    if (!(error instanceof SkeinError) || session.signal.aborted || !existsSync(logsDir)) throw error
    const message = `${error.message}; this node's own lines are text files in ${logsDir}, which \`grep -r\` can search`
    throw new SkeinError(error.code, message, error.detail, { cause: error })
  })
}

/**
 * Converts the flags to the API's log options.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function logOptions(session: CliSession, flags: LogFlags): LogOptions {
  const { follow = false, until, grep, ignoreCase, stream, head, traces } = flags
  // Notices about gaps in the logs (`coverage`) are extra lines. A script that asks for a number of lines, or for JSON, may count
  // them, so it gets none by default.
  const isForPeople =
    session.output.options.format === 'table' && (session.deps.stderr.isTTY || (flags.tail ?? head) === undefined)
  return {
    signal: session.signal,
    follow,
    ...tailOf(flags),
    ...(head !== undefined && { head }),
    ...(traces && { traces }),
    ...((flags.coverage || isForPeople) && { coverage: true }),
    ...sinceOf(flags, session),
    ...(until !== undefined && { until: instantOf('until', until, session) }),
    ...(grep !== undefined && { grep }),
    ...(ignoreCase && { ignoreCase }),
    ...(stream && { streams: [stream] }),
  }
}

/**
 * Prints log lines as they arrive, to their original stream or as JSON on stdout. Ctrl-C ends `--follow`.
 * @param nameOf Returns the display name for a task id.
 */
export async function printLogs<Line extends LogLine>(
  session: CliSession,
  flags: LogFlags & PrintFlags,
  lines: AsyncIterable<Line>,
  nameOf: (task: string, line: Line) => string | Promise<string>,
): Promise<ExitCode> {
  const { output, signal, deps } = session
  const isForPeople = output.options.format === 'table'
  const printer = new LogPrinter(flags.color === false ? { ...deps, env: { NO_COLOR: '1' } } : deps)
  // Without `--follow`, `--format json` prints a single value, as in all other commands.
  const collected: LogLine[] | undefined = output.options.format === 'json' && flags.follow !== true ? [] : undefined
  try {
    for await (const line of lines) {
      if (collected !== undefined) {
        collected.push(line)
        continue
      }
      const time = flags.timestamps === true ? `${line.at.toISOString()} ` : ''
      // The whole access log goes to stdout, so that a pipe or a file also gets the failed requests.
      const displayed: LogLine = flags.access || flags.isMerged ? { ...line, stream: 'stdout' } : line
      if (isForPeople && line.notice !== undefined) printer.print('', line)
      else if (isForPeople && flags.logPrefix === false) printer.print(time, displayed)
      else if (isForPeople) printer.print(`${time}${await nameOf(line.task, line)}@${line.node} | `, displayed)
      else output.line(line, '')
      // Respect backpressure: a pager such as `less` may stop reading for a long time.
      await abortable(output.ready(), signal, 'logs')
    }
    signal.throwIfAborted() // an aborted stream may end without an error
    if (collected !== undefined) output.value({ items: collected }, '', '')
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

export function sinceOf({ since }: LogFlags, session: CliSession): Pick<LogOptions, 'since'> {
  return since === undefined ? {} : { since: instantOf('since', since, session) }
}

function instantOf(option: string, text: string, { deps }: CliSession): Date {
  const at = parseInstant(text, deps.clock.wallMs())
  if (at !== undefined) return at
  const message = `--${option}: expected a duration such as 10m or a date such as 2026-01-31T12:00:00Z, got "${text}"`
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option, got: text })
}
