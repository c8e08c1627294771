/**
 * Sends a node's heartbeats to the leader. Each response sets the next interval, and confirms contact for self-fencing tasks,
 * which stop without it. On request, a heartbeat also reports when the node could not observe its tasks.
 */
import { abortable } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { momentOf } from '../../base/moment.js'
import { noResponseError, stallTolerantTimeout } from '../../overlay/transport/lateness.js'
import type { SessionApi, SessionOpened } from '../../protocol/contract/peers/session.js'
import type { StatusReporter } from './reporter.js'
import type { AgentWorker } from './worker.js'

interface BeatParts {
  readonly node: string
  readonly api: Pick<SessionApi, 'beat'>
  readonly worker: Pick<AgentWorker, 'confirmContact' | 'observer'>
  readonly reporter: Pick<StatusReporter, 'onStarted'>
  readonly clock: Clock
}

const timeoutLeastMs = 1_000
/** Lower bound for the period that a manager asks for. Prevents a tight loop. */
const periodLeastMs = 10
/**
 * A heartbeat is sent this soon after a task starts. The leader schedules a heartbeat for the end of the task's monitor period
 * (`monitorMs`), and can do that only in a response.
 */
const afterStartMs = 200

/**
 * Sends a session's heartbeats until one fails. They are a third of an idle worker's work, so all share one abort listener.
 * @throws {SkeinError} ERR_SKEIN_TIMEOUT, ERR_SKEIN_ABORTED, or the error of `SessionApi.beat`
 */
export async function sendHeartbeats(
  { api, clock, node, worker, reporter }: BeatParts,
  opened: SessionOpened,
  signal: AbortSignal,
): Promise<never> {
  const failed = Promise.withResolvers<never>()
  let isOver = false
  let dueMs = 0
  let isObservationRequested = false
  const sendAfter = (periodMs: number): (() => void) => {
    dueMs = clock.now() + periodMs
    // An early heartbeat has as long for its reply as any other.
    const timeoutMs = Math.max(timeoutLeastMs, 2 * periodMs, 2 * opened.heartbeatMs)
    return clock.after(Math.max(periodLeastMs, periodMs), () => void send(timeoutMs).catch(failed.reject))
  }
  const send = async (timeoutMs: number): Promise<void> => {
    if (signal.aborted) return
    const sent = momentOf(clock)
    cancel = stallTolerantTimeout(clock, timeoutMs, () => failed.reject(noResponseError('heartbeat', timeoutMs)))
    const response = await api.beat(
      node,
      opened.session,
      undefined,
      isObservationRequested ? worker.observer.observation() : undefined,
    )
    if (isOver || signal.aborted) return
    cancel()
    // `ledAgoMs` is the time since a majority last confirmed the sender's leadership. Without it, the reply proves no contact.
    if (response.ledAgoMs !== undefined) worker.confirmContact(sent, response.ledAgoMs)
    isObservationRequested = response.observe !== undefined
    // `replied` pings the drivers, so that the next heartbeat can say whether they still watch their tasks.
    if (response.observe !== undefined) worker.observer.replied(response.observe)
    cancel = sendAfter(response.heartbeatMs)
  }
  let cancel = sendAfter(opened.heartbeatMs)
  const unsubscribe = reporter.onStarted(() => {
    if (dueMs <= clock.now() + afterStartMs) return
    cancel()
    cancel = sendAfter(afterStartMs)
  })
  try {
    return await abortable(failed.promise, signal, 'heartbeat')
  } finally {
    isOver = true
    unsubscribe()
    cancel()
  }
}
