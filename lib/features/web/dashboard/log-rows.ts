/**
 * Serves the dashboard's /api/logs: one page of log lines, and with `follow` the new lines after it. The nodes do the searching.
 * A page never splits a millisecond, so a timestamp works as the cursor, and no line is lost or repeated between pages.
 */
import { setMaxListeners } from 'node:events'
import { Channel } from '../../../base/async/channel.js'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { isSkeinError } from '../../../base/errors.js'
import { invalidOption } from '../../../model/options.js'
import { LogPosition } from '../../../model/tasks/log-position.js'
import { piecesMax, plainText } from '../../../model/tasks/log-text.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { LogLine, LogSearchOptions } from '../../../protocol/contract/insight/logs.js'
import { styleChangesOf } from './log-colours.js'
import type { LogBatch, LogRow } from './protocol.js'

type Source = (options: LogSearchOptions) => AsyncIterable<LogLine>

/** Each search asks every node, and its response is held in memory. */
const searchesAtOnce = 8
const pageLines = 1_000
const servicesMax = 500
/** When this many lines are buffered for a slow browser, reading from the nodes pauses. */
const waitingMax = 200

/**
 * @param refs The ids of services or tasks, with commas between them. `SERVICE.SLOT` is every attempt in a slot.
 * @param query `grep`, `stream`, `since` and `until` in milliseconds, `lines`, and the flags `forward` and `follow`.
 */
export async function* logRows(
  cluster: Pick<Cluster, 'services' | 'tasks'>,
  refs: string,
  query: URLSearchParams,
  signal: AbortSignal,
): AsyncGenerator<LogBatch> {
  const grep = query.get('grep')
  const stream = query.get('stream')
  const since = timeOf(query, 'since')
  const until = timeOf(query, 'until')
  const filter: LogSearchOptions = {
    ...{ signal, since, until },
    ...(grep && { grep, ignoreCase: true, traces: true }),
    ...((stream === 'stdout' || stream === 'stderr') && { streams: [stream] }),
  }
  const sources = [...new Set(refs.split(','))].map(
    (ref): Source =>
      (options) =>
        cluster[/\.\d+$/.test(ref) ? 'tasks' : 'services'].logs(ref, { ...filter, ...options }),
  )
  if (sources.length > servicesMax) throw invalidOption('services', `expected at most ${servicesMax}`, sources.length)
  setMaxListeners(0, signal) // each source adds a listener
  const count = Number(query.get('lines')) || pageLines
  const sign = query.has('forward') ? 1 : -1
  const { lines, notices, nextMs } = await pageOf(sources, grep ?? '', count, sign)
  const joiner = new LinePieceJoiner()
  const rows = [...lines.flatMap((line) => joiner.push(line)), ...joiner.end()].sort((a, b) => a.atMs - b.atMs)
  const isLive = query.has('follow') && until === undefined && (sign === -1 || nextMs === undefined)
  yield { rows, ...gapsOf(notices), page: { nextMs, isLive } }
  if (isLive) yield* following(sources, rows, nextMs === undefined ? (since?.getTime() ?? 0) : nextMs + 1)
}

/** @param sign 1 reads the oldest lines, and -1 the newest. */
async function pageOf(sources: readonly Source[], grep: string, count: number, sign: 1 | -1) {
  const limit = limitConcurrency(searchesAtOnce)
  const responses = await Promise.all(sources.map((source) => limit(() => readLinePage(source, grep, count, sign))))
  const all = responses.flatMap(({ lines }) => lines).sort((a, b) => msOf(a) - msOf(b))
  // The page ends where the first response ends, or where it has enough.
  const ends = responses.flatMap(({ nextMs }) => nextMs ?? [])
  const last = all.at(sign === 1 ? count - 1 : -count)
  if (last !== undefined && all.some((line) => sign * msOf(line) > sign * msOf(last))) ends.push(msOf(last) + sign)
  const [nextMs] = ends.sort((a, b) => sign * (a - b))
  const lines = nextMs === undefined ? all : all.filter((line) => sign * msOf(line) < sign * nextMs)
  return { lines, nextMs, notices: responses.flatMap(({ notices }) => notices) }
}

/** About `count` lines of one source. `nextMs` is the nearest time that they do not cover. */
async function readLinePage(source: Source, grep: string, count: number, sign: 1 | -1) {
  const number = sign === 1 ? { head: count } : { tail: count }
  // Passing `grep`, even if empty, makes the limit apply across all tasks instead of to each.
  const response = await collect(source({ grep, ...number }))
  // The next page has what the size limit has cut off.
  const notices = response.notices.filter(({ notice, node }) => notice !== 'cut' || node !== '')
  const edge = response.lines.at(sign === 1 ? -1 : 0)
  const isFull = response.lines.length >= count || notices.length < response.notices.length
  if (edge === undefined || !isFull) return { ...response, nextMs: undefined }
  // The limit may have split the millisecond at the page's edge. Leave it to the next page, unless it holds half of the lines or
  // more. In that case fetch all of it.
  const inner = response.lines.filter((line) => msOf(line) !== msOf(edge))
  if (inner.length > response.lines.length / 2) return { lines: inner, notices, nextMs: msOf(edge) }
  const rest = await collect(source({ since: edge.at, until: edge.at }))
  return { lines: [...inner, ...rest.lines], notices: [...notices, ...rest.notices], nextMs: msOf(edge) + sign }
}

/** Streams new lines. It starts before the end of the page, because the nodes' clocks differ, and drops the duplicates. */
async function* following(sources: readonly Source[], page: readonly LogRow[], sinceMs: number): AsyncGenerator<LogBatch> {
  const position = new LogPosition({ sinceMs })
  const isNew = (row: LogRow): boolean => position.isNew({ ...row, at: new Date(row.atMs) })
  // `isNew` also remembers a row, so this marks the page's complete lines as seen.
  for (const row of page) if (!row.isOpen) isNew(row)
  const since = new Date(position.request().sinceMs)
  const [lines, joiner] = [new Channel<LogLine>(waitingMax, () => 1), new LinePieceJoiner()]
  const pump = async (source: Source): Promise<void> => {
    for await (const line of source({ follow: true, since })) await lines.push(line)
  }
  const pumps = Promise.all(sources.map(pump))
  const end = (): void => lines.end()
  pumps.then(end, end)
  try {
    for await (const line of lines) {
      const rows = line.notice ? [] : joiner.push(line).filter(isNew)
      if (rows.length > 0) yield { rows }
      else if (line.notice && line.notice !== 'deleted') yield { rows, ...gapsOf([line]) }
    }
    await pumps
  } catch (error) {
    // The task is gone, and has left no line.
    if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
  } finally {
    end()
  }
}

/** Joins the pieces into which a long line was split, up to the number that a search treats as one line. */
class LinePieceJoiner {
  readonly #buffered = new Map<string, LogLine[]>()

  push(line: LogLine): LogRow[] {
    const key = `${line.task} ${line.stream}`
    const pieces = [...(this.#buffered.get(key) ?? []), line]
    const waits = line.unfinished || (line.continues && pieces.length < piecesMax)
    if (waits) this.#buffered.set(key, pieces)
    else this.#buffered.delete(key)
    return waits ? [] : [rowOf(pieces)]
  }

  end(): LogRow[] {
    return Array.from(this.#buffered.values(), (pieces) => ({ ...rowOf(pieces), isOpen: true }))
  }
}

function rowOf(pieces: readonly LogLine[]): LogRow {
  const { at, task, node, stream } = pieces[0] as LogLine
  const line = pieces.map(({ text }) => text).join('')
  const styles = styleChangesOf(line)
  return { atMs: at.getTime(), task, node, stream, text: plainText(line), ...(styles.length > 0 && { styles }) }
}

async function collect(response: AsyncIterable<LogLine>) {
  const found = { lines: [] as LogLine[], notices: [] as LogLine[] }
  for await (const line of response) found[line.notice ? 'notices' : 'lines'].push(line)
  return found
}

const msOf = ({ at }: LogLine): number => at.getTime()

function gapsOf(notices: readonly LogLine[]): Pick<LogBatch, 'notices' | 'unanswered'> {
  const unanswered = notices.filter(({ notice }) => notice === 'unanswered').map(({ node }) => node)
  return {
    notices: [...new Set(notices.map(({ text }) => text.replace('[skein] ', '')))],
    ...(unanswered.length > 0 && { unanswered: [...new Set(unanswered)] }),
  }
}

function timeOf(query: URLSearchParams, option: string): Date | undefined {
  if (!query.has(option)) return undefined
  const time = new Date(Number(query.get(option)))
  if (!Number.isNaN(time.getTime())) return time
  throw invalidOption(option, 'expected a time in milliseconds', query.get(option))
}
