/**
 * Transfers leadership at the beginning of a leader's shutdown, before its tasks and components stop. The app's `onLeader` work
 * would otherwise run nowhere until they had stopped.
 */

import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'
import type { Manager } from '../../control/manager/manager.js'
import type { Agent } from '../../runtime/agent/index.js'

/** After this time the peer stops without a session, and the new leader learns of the stop from gossip. */
const sessionWithinMs = 1_000
/**
 * The shorter wait for a node without tasks, which needs the session only to announce its stop. A longer wait would delay
 * managers that stop together.
 */
const idleSessionWithinMs = 200
const pollIntervalMs = 10

/**
 * Never rejects.
 * @param agent Runs this node's tasks. Its session is its registration with the leader.
 * @param quorumGone Aborts when too few managers remain to respond.
 * @param resigned The agent's session when this leader resigned. Leadership may have moved since.
 */
export async function handOverEarly(
  manager: Pick<Manager, 'leading' | 'handOver'> | undefined,
  agent: Pick<Agent, 'session' | 'reserved'> | undefined,
  clock: Clock,
  quorumGone: AbortSignal,
  resigned?: Agent['session'],
): Promise<void> {
  if (manager === undefined || agent === undefined || (!manager.leading && resigned === undefined)) return
  const old = manager.leading ? agent.session : resigned
  await manager.handOver()
  // The agent needs a session with the new leader to report the end of its tasks.
  const hasSession = (): boolean => manager.leading || (agent.session !== undefined && agent.session !== old)
  const endMs = clock.now() + (agent.reserved().tasks === 0 ? idleSessionWithinMs : sessionWithinMs)
  while (!hasSession() && clock.now() < endMs && !quorumGone.aborted) await pause(clock, pollIntervalMs)
}
