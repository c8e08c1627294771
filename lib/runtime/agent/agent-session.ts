/**
 * The agent's side of one session, which is a node's registration with the leader. Over it, the node sends heartbeats, receives
 * its task assignments and reports task states.
 */
import { abortable } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { momentOf } from '../../base/moment.js'
import type {
  Assignments,
  ManagerAddress,
  SessionApi,
  SessionHello,
  SessionOpened,
} from '../../protocol/contract/peers/session.js'
import { sendHeartbeats } from './heartbeats.js'
import type { SendReports, StatusReporter } from './reporter.js'
import { pauseOrThrow, responseWithin } from './waits.js'
import type { AgentWorker } from './worker.js'

export interface SessionParts {
  readonly node: string
  readonly api: SessionApi
  readonly worker: AgentWorker
  readonly reporter: StatusReporter
  readonly clock: Clock
  readonly logger: Logger
  readonly onManagers: (managers: readonly ManagerAddress[]) => void
}

const openTimeoutMs = 5_000
const reportTimeoutMs = 10_000
/** The pause before reports are sent again to a leader that has too many waiting. */
const busyMs = 500

/** Registers the node. @throws as SessionApi.open, ERR_SKEIN_TIMEOUT, ERR_SKEIN_ABORTED */
export async function openSession(parts: SessionParts, hello: SessionHello, signal: AbortSignal): Promise<SessionOpened> {
  const { api, clock, node, worker } = parts
  const sent = momentOf(clock)
  const opened = await responseWithin(clock, openTimeoutMs, api.open(node, hello), signal, 'session open')
  // Tasks with `selfFenceAfterMs` stop when the last contact with a leader is too old. This reply counts as contact at the time
  // of sending (0 ms earlier): a majority committed the registration afterwards, so this manager was still the leader then.
  worker.confirmContact(sent, 0)
  return opened
}

/**
 * Runs one open session: sends heartbeats, applies assignments and reports task states. Never resolves. Rejects with the first
 * error of these three loops, after all three have ended.
 */
export async function runSession(parts: SessionParts, opened: SessionOpened, signal: AbortSignal): Promise<never> {
  const over = new AbortController()
  const end = (): void => over.abort(signal.reason)
  signal.addEventListener('abort', end, { once: true })
  if (signal.aborted) end()
  const loops = [
    sendHeartbeats(parts, opened, over.signal),
    followAssignments(parts, opened, over.signal),
    reportStates(parts, opened, over.signal),
  ]
  try {
    return await Promise.race(loops)
  } finally {
    signal.removeEventListener('abort', end)
    over.abort()
    await Promise.allSettled(loops)
  }
}

async function reportStates(
  { api, clock, node, reporter, worker }: SessionParts,
  { session }: SessionOpened,
  signal: AbortSignal,
): Promise<never> {
  const send: SendReports = async (reports) => {
    for (;;) {
      try {
        return await responseWithin(clock, reportTimeoutMs, api.report(node, session, reports), signal, 'report')
      } catch (error) {
        // A new session would only add to the leader's work.
        if (!isSkeinError(error, 'ERR_SKEIN_BUSY')) throw error
        await pauseOrThrow(clock, busyMs, signal)
      }
    }
  }
  return reporter.run(send, (ids) => worker.forget(ids), signal)
}

/**
 * Applies assignments. The stream starts with a `complete` message, which lists all of this node's tasks, and continues with
 * changes. After a gap in the sequence it is reopened.
 */
async function followAssignments(parts: SessionParts, { session }: SessionOpened, signal: AbortSignal): Promise<never> {
  const { api, logger, node } = parts
  for (;;) {
    const stream = new AbortController()
    const end = (): void => stream.abort()
    signal.addEventListener('abort', end, { once: true })
    if (signal.aborted) end()
    try {
      await followStream(parts, api.assignments(node, session, stream.signal), signal)
    } finally {
      signal.removeEventListener('abort', end)
      stream.abort()
    }
    logger.info({ node }, 'gap in the assignments: asking for all of them again')
  }
}

/** Returns when the sequence has a gap. */
async function followStream(parts: SessionParts, stream: AsyncIterable<Assignments>, signal: AbortSignal): Promise<void> {
  let last: number | undefined
  const iterator = stream[Symbol.asyncIterator]()
  try {
    for (;;) {
      const { done, value: message } = await abortable(iterator.next(), signal, 'assignments')
      if (done === true) throw new SkeinError('ERR_SKEIN_STOPPED', 'the manager ended the assignments', { what: 'assignments' })
      if (!isNextInSequence(last, message)) {
        // Reopening does not help if the very first message is wrong.
        if (last !== undefined) return
        throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', 'assignments: expected a complete message first', {
          path: 'assignments.type',
        })
      }
      last = message.resultsIn
      if (message.managers !== undefined) parts.onManagers(message.managers)
      await parts.worker.apply(message)
    }
  } finally {
    // Not awaited: a stream that is waiting would answer only when its next message comes.
    void iterator.return?.()?.catch(() => {})
  }
}

/**
 * Whether the message is the next after `last` (undefined: none yet). Each message leads from the sequence number `appliesTo` to
 * `resultsIn`. A complete one may come at any time.
 */
export function isNextInSequence(last: number | undefined, message: Assignments): boolean {
  return message.type === 'complete' ? message.appliesTo === 0 : last !== undefined && message.appliesTo === last
}
