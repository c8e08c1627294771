/**
 * Moves a node's stateless tasks elsewhere while its host shuts down, and lets its migrations finish, within the time that the
 * service manager allows.
 */
import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import type { Random } from '../../base/random.js'
import type { ControlCaller } from '../../protocol/contract/control.js'

export interface ShutdownDeps {
  readonly node: string
  readonly caller: ControlCaller
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Aborts once no quorum remains to move the tasks. */
  readonly quorumGone: AbortSignal
}

/** After the moves, open connections get this long. An idle database pool never closes, so more would only delay the reboot. */
export const lastConnectionsMs = 5_000
/** For the last reports, the transfer of leadership and closing the store. */
const closingMs = 10_000
/** Covers an election. A cluster that takes longer to respond is treated as having no quorum. */
const callMs = 5_000
const pollMs = 250

/**
 * The time available for moving tasks: the stop timeout, minus the time to stop the remaining tasks cleanly. It is at least a
 * quarter of the timeout, because few tasks use their whole grace period.
 */
export function moveBudgetMs(stopTimeoutMs: number, stopGraceMs: number): number {
  return Math.max(stopTimeoutMs / 4, stopTimeoutMs - stopGraceMs - lastConnectionsMs - closingMs)
}

/** Resolves when the node should stop its remaining tasks. Never rejects. */
export async function drainForShutdown(deps: ShutdownDeps, stopTimeoutMs: number): Promise<void> {
  const { node, caller, clock, random, logger, quorumGone } = deps
  const beganMs = clock.now()
  try {
    while (!quorumGone.aborted) {
      const head = { requestId: makeId(random), deadlineMs: callMs, signal: quorumGone, by: node }
      // Each call announces the shutdown, and returns the number of tasks that have still to move or finish.
      const { moving, stopGraceMs } = await caller.call('nodes.shutdown', { ref: node }, head)
      if (moving === 0) break
      if (clock.now() - beganMs >= moveBudgetMs(stopTimeoutMs, stopGraceMs)) {
        logger.warn(
          { tasks: moving },
          'some tasks did not move or finish before the shutdown; raise TimeoutStopSec to give them more time',
        )
        break
      }
      await pause(clock, pollMs, quorumGone)
    }
  } catch (error) {
    if (!quorumGone.aborted) logger.warn({ error: messageOf(error) }, 'could not drain before the shutdown; stopping all tasks')
  }
}
