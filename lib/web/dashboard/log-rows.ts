/** The lines of /api/logs. The nodes do the searching. */
import { SkeinError } from '../../base/errors.js'
import type { Cluster } from '../../contract/cluster.js'
import { type LogRow, logLinesMax } from './protocol.js'
import { logRow } from './rows.js'

/** The earlier lines that an unfiltered log begins with, shared among the replicas. */
const tailLines = 300

/** @param query `grep`, `stream`, and `since` and `until` in milliseconds. With `until` the lines end; otherwise they follow. */
export async function* logRows(
  cluster: Cluster,
  ref: string,
  query: URLSearchParams,
  signal: AbortSignal,
): AsyncGenerator<LogRow> {
  const { id, desired } = await cluster.services.get(ref, { signal })
  const [grep, stream, since, until] = [query.get('grep'), query.get('stream'), timeOf(query, 'since'), timeOf(query, 'until')]
  const lines = cluster.services.logs(id, {
    signal,
    follow: until === undefined,
    tail: grep || until ? logLinesMax : Math.ceil((since ? logLinesMax : tailLines) / Math.max(1, desired)),
    ...(grep && { grep, ignoreCase: true }),
    ...((stream === 'stdout' || stream === 'stderr') && { streams: [stream] }),
    ...(since && { since }),
    ...(until && { until }),
  })
  for await (const line of lines) yield logRow(line)
}

function timeOf(query: URLSearchParams, option: string): Date | undefined {
  if (!query.has(option)) return undefined
  const time = new Date(Number(query.get(option)))
  if (!Number.isNaN(time.getTime())) return time
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: expected a time in milliseconds`, { option })
}
