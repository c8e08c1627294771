/**
 * The state of the dashboard's log viewer. It loads the pages of one search as the user scrolls, and streams new lines at the
 * end.
 */
import { type LogWindow, lineHashOf, trimLogWindow, withNewRows } from '../../log-view.js'
import type { LogBatch, LogRow } from '../../protocol.js'
import { queryOf } from '../address.js'
import { ExpiredStreamError, readStream, UnauthorizedError } from '../connection.js'

/** A search, as stored in the page's URL. Times are in ISO 8601. */
export interface LogSearch {
  readonly grep?: string
  readonly stream?: string
  /** A slot such as `2`, or one attempt in it such as `2.7`. */
  readonly task?: string
  /** A key of `logPeriods`. */
  readonly last?: string
  readonly since?: string
  readonly until?: string
  /** Shows the lines around this time, and highlights the one whose hash is `line`. */
  readonly at?: string
  readonly line?: string
}

/** The line that the user is reading, by its time and hash, and its distance from the top of the box. */
export interface LogBookmark {
  readonly atMs: number
  readonly line: string | undefined
  readonly offset: number | undefined
}

export const logPeriods = new Map([
  ['5m', { label: 'Last 5 minutes', ms: 300_000 }],
  ['1h', { label: 'Last hour', ms: 3_600_000 }],
  ['1d', { label: 'Last day', ms: 86_400_000 }],
])

type Side = 'earlier' | 'later'
type Query = Parameters<typeof queryOf>[0]

/** A search costs every node some work, so one that has failed is not repeated at once. */
const retryMs = 3_000
const rereadMaxMs = 60_000
const noticesMax = 20
/** A download is put together in the browser's memory. */
const downloadBytesMax = 256 * 1024 * 1024

const msOf = (time = ''): number | undefined => Date.parse(time) || undefined

/** Returns a warning for each invalid time parameter in the URL. */
export function invalidTimeWarnings({ last, since, until, at }: LogSearch): string[] {
  const faults = Object.entries({ since, until, at })
    .filter(([, time]) => time && Number.isNaN(Date.parse(time)))
    .map(([name]) => `“${name}” in the address is ignored: expected a time such as 2026-01-31T12:00Z`)
  if (!last || last === 'between' || logPeriods.has(last)) return faults
  return [...faults, `“last” in the address is ignored: expected one of ${[...logPeriods.keys()].join(', ')}`]
}

export class LogReader {
  logWindow: LogWindow
  /** The row that is kept in place on the screen. If undefined, the view follows the end of the log. */
  reading: LogRow | undefined
  /** The distance of `reading` from the top of the box, in pixels, once the user has scrolled. */
  offset: number | undefined
  /** The row that the URL links to. */
  target: LogRow | undefined
  notices: readonly string[] = []
  fault = ''
  /** The first page has arrived. */
  isReady = false
  isLive = false
  readonly loading = new Set<Side>()
  readonly #search: LogSearch
  readonly #pathOf: (query: Query) => string
  readonly #changed: () => void
  readonly #requests = new Map<Side | 'download', AbortController>()
  readonly #start: LogBookmark | undefined
  /** The nodes whose lines are missing. An empty name stands for the managers. */
  readonly #unanswered = new Set<string>()
  #readyNodes: readonly string[] | undefined
  #rereadTimer: ReturnType<typeof setTimeout> | undefined
  #rereadMs = retryMs

  /** @param bookmark Where to continue reading. Default: at the search's time, or else at the end. */
  constructor(services: readonly string[], search: LogSearch, changed: () => void, bookmark?: LogBookmark) {
    const { grep, stream, task, last = '' } = search
    const refs = services.map((id) => (task ? `${id}.${encodeURIComponent(task)}` : id))
    const period = logPeriods.get(last)
    const filter = { grep, stream, since: period ? Date.now() - period.ms : msOf(search.since), until: msOf(search.until) }
    const atMs = msOf(search.at)
    const linked = atMs === undefined ? undefined : { atMs, line: search.line, offset: undefined }
    // A period such as the last hour moves on, and may have left the bookmark behind.
    this.#start = bookmark && bookmark.atMs >= (filter.since ?? 0) ? bookmark : linked
    this.logWindow = { rows: [], laterMs: this.#start?.atMs }
    this.#pathOf = (query) => `logs/${refs.join()}${queryOf({ ...filter, ...query })}`
    this.#search = search
    this.#changed = changed
  }

  get bookmark(): LogBookmark | undefined {
    return this.reading && { atMs: this.reading.atMs, line: lineHashOf(this.reading), offset: this.offset }
  }

  /** Returns the function that stops it. A hidden tab holds no stream, because a browser opens only six connections to a server. */
  start(): () => void {
    const adapt = (): void => {
      if (document.hidden) this.#detach()
      else if (!this.isReady || this.reading === undefined) this.#open()
      this.#changed()
    }
    adapt()
    document.addEventListener('visibilitychange', adapt)
    return () => {
      document.removeEventListener('visibilitychange', adapt)
      clearTimeout(this.#rereadTimer)
      for (const request of this.#requests.values()) request.abort()
    }
  }

  /** A node that returns has lines that could not be read while it was away. */
  noteReadyNodes(names: readonly string[]): void {
    const before = new Set(this.#readyNodes ?? names)
    this.#readyNodes = names
    if (names.every((name) => before.has(name))) return void this.#rereadIfIncomplete()
    this.#rereadMs = retryMs
    this.#rereadSoon()
  }

  /** Loads the next page on that side, if there is one. */
  load(side: Side): void {
    const edgeMs = this.logWindow[`${side}Ms`]
    if (edgeMs === undefined || this.loading.has(side)) return
    void this.#request(side, side === 'later' ? { since: edgeMs, forward: 1, follow: 1 } : { until: edgeMs }, (page, nextMs) => {
      const { logWindow } = this
      // The adjacent lines were dropped while this page was loading.
      if (logWindow[`${side}Ms`] !== edgeMs) return this.#cancel(side)
      const rows = logWindow.rows.filter(({ atMs }) => (side === 'later' ? atMs < edgeMs : atMs > edgeMs))
      this.logWindow = { ...logWindow, rows: side === 'later' ? [...rows, ...page] : [...page, ...rows], [`${side}Ms`]: nextMs }
    })
  }

  /** Goes to the newest lines, and stays with them. */
  toEnd(): void {
    this.reading = undefined
    if (this.isLive) return void this.#changed()
    this.#openAt(undefined)
  }

  /** Every line of the search, after the notices of what is missing. */
  async download(textOf: (row: LogRow) => string, progress: (lines: number) => void): Promise<Blob> {
    const stop = new AbortController()
    const parts = [] as Blob[]
    const notices = new Set<string>()
    this.#requests.set('download', stop)
    let [until, lines] = [msOf(this.#search.until), 0]
    do {
      const batch = await readPage(this.#pathOf({ until, lines: 10_000 }), stop.signal)
      parts.unshift(new Blob([batch.rows.map(textOf).join('')]))
      for (const notice of batch.notices ?? []) notices.add(notice)
      lines += batch.rows.length
      progress(lines)
      until = batch.page?.nextMs
    } while (until !== undefined && parts.reduce((sum, { size }) => sum + size, 0) < downloadBytesMax)
    if (until !== undefined)
      notices.add(`a download is limited to 256 MiB; lines up to ${new Date(until).toISOString()} are omitted`)
    return new Blob([...Array.from(notices, (text) => `[skein] ${text}\n`), ...parts], { type: 'text/plain' })
  }

  #open(): void {
    if (this.isReady) this.toEnd()
    else this.#openAt(this.#start)
  }

  /** Replaces all lines with those around the bookmark, or with the newest. */
  #openAt(bookmark: LogBookmark | undefined): void {
    const replace = (logWindow: LogWindow): void => {
      this.logWindow = logWindow
      this.notices = []
      this.#unanswered.clear()
    }
    if (bookmark === undefined)
      return void this.#request('later', { follow: 1 }, (rows, earlierMs) => {
        this.#cancel('earlier')
        replace({ rows, earlierMs })
      })
    const { atMs, line, offset } = bookmark
    void this.#request('earlier', { until: atMs }, (rows, earlierMs) => {
      this.#cancel('later')
      replace({ rows, earlierMs, laterMs: atMs + 1 })
      // If there is no earlier line, anchor the view to a placeholder row with that time.
      this.reading = findRow(rows, atMs, line) ?? rows.at(-1) ?? { atMs, task: '', node: '', stream: 'stdout', text: '' }
      this.offset = offset
      this.load('later')
    })
  }

  /** A node counts as ready a moment before it responds, so one attempt is not enough. */
  #rereadIfIncomplete(): void {
    const mayRespond = (node: string): boolean => node === '' || this.#readyNodes?.includes(node) === true
    if (this.#rereadTimer === undefined && [...this.#unanswered].some(mayRespond)) this.#rereadSoon()
  }

  #rereadSoon(): void {
    clearTimeout(this.#rereadTimer)
    this.#rereadTimer = setTimeout(() => {
      if (document.hidden || this.loading.size > 0) return void this.#rereadSoon()
      this.#rereadTimer = undefined
      this.#rereadMs = Math.min(rereadMaxMs, 2 * this.#rereadMs)
      this.#openAt(this.bookmark)
    }, this.#rereadMs)
  }

  /** Never rejects. */
  async #request(side: Side, query: Query, insert: (rows: readonly LogRow[], nextMs: number | undefined) => void): Promise<void> {
    this.#cancel(side)
    const stop = new AbortController()
    this.#requests.set(side, stop)
    this.loading.add(side)
    this.#changed()
    const received = (batches: LogBatch[]): void => {
      const { page, rows } = batches[0] as LogBatch
      if (page !== undefined) {
        this.loading.delete(side)
        this.isReady = true
        this.isLive ||= page.isLive
        this.fault = ''
        insert(rows, page.nextMs)
      }
      if (!stop.signal.aborted) this.#add(batches)
      this.#changed()
    }
    try {
      await readStream(this.#pathOf(query), { received }, stop.signal)
      if (this.loading.has(side)) throw new Error('the connection was closed')
      if (side === 'later') this.isLive = false
    } catch (error) {
      if (stop.signal.aborted || error instanceof UnauthorizedError) return
      if (!(error instanceof ExpiredStreamError)) this.fault = `Trying again: ${(error as Error).message}`
      this.#retry(side)
    }
    this.#changed()
  }

  #retry(side: Side): void {
    if (side === 'later') this.#detach()
    const wait = new AbortController()
    this.#requests.set(side, wait)
    this.loading.add(side)
    setTimeout(() => {
      if (wait.signal.aborted) return
      this.loading.delete(side)
      if (!this.isReady || (side === 'later' && this.reading === undefined)) this.#open()
      else this.load(side)
    }, retryMs)
  }

  #add(batches: readonly LogBatch[]): void {
    const added = batches.flatMap(({ page, rows }) => (page ? [] : rows))
    this.notices = [...new Set([...this.notices, ...batches.flatMap(({ notices = [] }) => notices)])].slice(-noticesMax)
    this.logWindow = trimLogWindow({ ...this.logWindow, rows: withNewRows(this.logWindow.rows, added) }, this.reading)
    if (this.isLive && this.logWindow.laterMs !== undefined) this.#cancel('later')
    if (this.#search.line) this.target = findRow(this.logWindow.rows, msOf(this.#search.at), this.#search.line)
    for (const node of batches.flatMap(({ unanswered = [] }) => unanswered)) this.#unanswered.add(node)
    this.#rereadIfIncomplete()
  }

  /** Stops following. The last millisecond may be incomplete, so the next page begins with it. */
  #detach(): void {
    if (this.isLive) this.logWindow = { ...this.logWindow, laterMs: this.logWindow.rows.at(-1)?.atMs ?? msOf(this.#search.at) }
    this.#cancel('later')
  }

  #cancel(side: Side): void {
    this.#requests.get(side)?.abort()
    this.loading.delete(side)
    if (side === 'later') this.isLive = false
  }
}

function findRow(rows: readonly LogRow[], atMs: number | undefined, line: string | undefined): LogRow | undefined {
  return rows.find((row) => row.atMs === atMs && lineHashOf(row) === line)
}

export async function readPage(path: string, signal: AbortSignal): Promise<LogBatch> {
  const batches: LogBatch[] = []
  await readStream<LogBatch>(path, { received: (some) => batches.push(...some) }, signal)
  if (batches[0] === undefined) throw new Error('the connection was closed')
  return batches[0]
}
