/** Copies a pod's output to the node as it is written, because Kubernetes deletes the log with the pod. */
import { messageOf } from '../../../base/errors.js'
import { LineSplitter } from '../line-splitter.js'
import type { TaskLog } from '../task-log.js'
import { isTransientApiError, type KubernetesApi, retryMs, statusOf } from './api.js'
import type { PodContainerRef } from './exec.js'

/** Such as `2030-01-31T12:00:00.123456789Z `. */
const timestampPattern = /^(\d{4}-\d\d-\d\dT[\d:]{8})(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d) /
const stampBytesMax = 36
const newline = 0x0a
/** The end of the task waits for these retries of the last request. */
const lastTriesMax = 3

/**
 * Resolves when the container has ended and its last lines are copied, or when the log is gone. Never rejects.
 * @param exited Aborts when the container has ended.
 * @param onRequest Called when a request is answered or has failed.
 */
export async function copyLog(
  api: KubernetesApi,
  where: PodContainerRef,
  taskLog: TaskLog,
  exited: AbortSignal,
  onRequest: () => void,
) {
  let lastNanos = 0n
  // Resume after the last line that was copied before the peer restarted. Its stored time has only millisecond precision.
  for await (const { at } of taskLog.read({ tail: 1 })) lastNanos = BigInt(at.getTime() + 1) * 1_000_000n - 1n
  let [isExplained, lastTries] = [false, 0]

  async function read(follow: boolean): Promise<void> {
    const since = lastNanos > 0n && { sinceTime: new Date(Number(lastNanos / 1_000_000_000n) * 1_000).toISOString() }
    const query = { container: where.container, timestamps: 'true', follow: `${follow}`, ...since }
    const response = await api.open('GET', `pods/${where.pod}/log`, { query }).finally(onRequest)
    const splitter = new LineSplitter()
    let [isNew, isLineStart, at] = [false, true, new Date()]
    const take = async (pieces: readonly Uint8Array[]): Promise<void> => {
      const writes: unknown[] = []
      for (const piece of pieces) {
        const stamp = isLineStart ? stampOf(piece) : undefined
        // Text without a time is the kubelet's own, such as its notice that the container is gone.
        if (isLineStart && stamp === undefined) continue
        isLineStart = piece.at(-1) === newline
        if (stamp !== undefined) {
          // `sinceTime` has whole seconds, so a second request repeats lines.
          isNew ||= stamp.nanos > lastNanos
          if (stamp.nanos > lastNanos) lastNanos = stamp.nanos
          at = new Date(Number(stamp.nanos / 1_000_000n))
        }
        if (isNew) writes.push(taskLog.append('stdout', [piece.subarray(stamp?.length)], at))
      }
      await Promise.all(writes)
    }
    for await (const chunk of response) await take(splitter.push(chunk))
    await take(splitter.end())
  }

  for (let attempt = 0; !api.closed.aborted; attempt++) {
    const isLast = exited.aborted
    let failure: unknown
    try {
      await read(!isLast)
      attempt = 0
    } catch (error) {
      failure = error
      if (statusOf(error) === 404) return
      if (statusOf(error) === 403 && !isExplained) {
        isExplained = true
        await taskLog.append('stderr', [Buffer.from(`[skein: the log cannot be read: ${messageOf(error)}]\n`)])
      }
    }
    if (isLast && (!isTransientApiError(failure) || ++lastTries > lastTriesMax)) return
    await api.pause(1_000 + retryMs(attempt, failure), isLast ? undefined : exited)
  }
}

function stampOf(line: Uint8Array): { readonly nanos: bigint; readonly length: number } | undefined {
  const [match, time, fraction = '', zone] =
    timestampPattern.exec(Buffer.from(line.subarray(0, stampBytesMax)).toString('latin1')) ?? []
  const ms = Date.parse(`${time}${zone}`)
  if (match === undefined || Number.isNaN(ms)) return undefined
  return { nanos: BigInt(ms) * 1_000_000n + BigInt(fraction.padEnd(9, '0')), length: match.length }
}
