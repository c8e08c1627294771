/**
 * Reads, on the leader, the output of a service's backup command (such as a database dump) that runs in one of its tasks. It
 * fails if the command fails, times out or prints nothing.
 */
import { abortable } from '../../../base/async/abort.js'
import type { Clock } from '../../../base/clock.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import type { TaskResponse } from '../../../protocol/contract/peers/task-access.js'
import { transferError } from '../../volumes/transfers/begin.js'

/** The end of stderr goes into the manifest and the list of problems. */
const stderrCharsMax = 300
/** What gzip prints for no input, in hex (RFC 1952). In a shell without pipefail, it is the only sign that a piped dump failed. */
const emptyGzip = /^1f8b0800.{12}03000{16}$/
/** One more than an empty gzip file has. */
const startBytes = 21

/** An error after which the backup reads the volume again. */
export function rereadError(reason: string): SkeinError {
  return new SkeinError('ERR_SKEIN_BUSY', reason, { limit: 'backup' })
}

/**
 * Yields the command's stdout. Only the waits for the command count towards `timeoutMs`, so a stalled target never looks like a
 * hanging command.
 * @param start Its signal aborts when the command is no longer read.
 * @param silenceMs The longest wait for any output, on stdout or stderr.
 */
export async function* commandOutput(
  clock: Clock,
  timeoutMs: number,
  start: (over: AbortSignal) => AsyncIterable<TaskResponse>,
  silenceMs = timeoutMs,
): AsyncGenerator<Uint8Array> {
  const over = new AbortController()
  const responses = start(over.signal)[Symbol.asyncIterator]()
  let [leftMs, stderr, firstBytes] = [timeoutMs, '', Buffer.alloc(0)]
  const failure = (how: string): SkeinError => {
    const output = stderr.replace(/[\s\p{Cc}]+/gu, ' ').trim()
    return transferError(`its backup command ${how}${output && `: ${output}`}`)
  }
  const next = async (): Promise<TaskResponse> => {
    const sinceMs = clock.now()
    const cancel = clock.after(Math.max(0, Math.min(leftMs, silenceMs)), () => over.abort())
    if (leftMs <= 0) over.abort()
    try {
      const result = await abortable(responses.next(), over.signal, 'backup')
      if (result.done) throw new Error('it has no exit code')
      return result.value
    } catch (error) {
      if (over.signal.aborted && silenceMs < leftMs) throw failure(`printed nothing for ${silenceMs / 1000} s, so it was stopped`)
      if (over.signal.aborted) throw failure(`did not finish within its timeout of ${timeoutMs / 1000} s`)
      throw rereadError(`its backup command was interrupted: ${messageOf(error)}`)
    } finally {
      cancel()
      leftMs -= clock.now() - sinceMs
    }
  }
  try {
    let response = await next()
    for (; response.type !== 'exit'; response = await next()) {
      if (response.type !== 'output' || response.data.length === 0) continue
      if (response.stream === 'stdout') {
        firstBytes = Buffer.concat([firstBytes, response.data.subarray(0, startBytes - firstBytes.length)])
        yield response.data
      } else stderr = (stderr + Buffer.from(response.data).toString()).slice(-stderrCharsMax)
    }
    if (response.code !== 0) throw failure(`exited with code ${response.code}`)
    if (firstBytes.length === 0) throw failure('printed nothing')
    if (emptyGzip.test(firstBytes.toString('hex'))) throw failure('printed an empty gzip file')
  } finally {
    over.abort()
    responses.return?.().catch(() => undefined) // it reports the abort
  }
}

/** Keeps a command that never stops printing from filling the target. @param what Names the limit. */
export async function* atMost(bytesMax: number, what: string, chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let sizeBytes = 0
  for await (const chunk of chunks) {
    sizeBytes += chunk.length
    if (sizeBytes > bytesMax) throw transferError(`the output of its backup command exceeds ${what}`)
    yield chunk
  }
}
