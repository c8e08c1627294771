/**
 * Containers keep running when the skein process (the peer) on their node crashes or restarts. The leader therefore waits for the
 * peer to return before it replaces those tasks.
 */

import { type Abilities, driverOf, isContainer } from '../nodes/driver-abilities.js'
import { abilitiesOn } from '../nodes/driver-status.js'
import { lateDeathMs, type Node } from '../nodes/node.js'
import { hasNodeReason } from '../nodes/node-status.js'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { isTerminal, type Task, type TaskState, taskStateRank } from './task.js'

type Template = Pick<ResolvedServiceSpec['task'], 'image' | 'selfFenceAfterMs'> & { readonly driver?: string }

/** The wait after a crash of a peer or an engine. It covers a restart by a supervisor; a longer wait prolongs real outages. */
export const containerWaitMs = 5_000
/** The wait after a peer stopped and kept its containers. It covers an upgrade of skein. */
export const peerRestartWaitMs = 60_000

/**
 * Whether a task in this state keeps running without its peer. Its driver must be able to find it again (`recover`). A
 * self-fencing task, which must stop when its node loses contact, never does.
 */
export function outlivesPeer(template: Template, state: TaskState, { recover }: Abilities): boolean {
  const isRetained = recover && isContainer(template) && template.selfFenceAfterMs === undefined
  return isRetained && taskStateRank(state) >= taskStateRank('starting') && !isTerminal(state)
}

/**
 * The leader time until which a task on a down node is not replaced, or undefined if there is no wait. A node that was marked
 * down for being unresponsive gets no wait, because that decision itself takes longer than `containerWaitMs`.
 */
export function awaitedUntilMs(task: Task, template: Template, node: Node | undefined): number | undefined {
  if (task.desired !== 'running' || !outlivesPeer(template, task.observed, abilitiesOn(node, driverOf(template))))
    return undefined
  // An ephemeral peer has no data directory, so it cannot return as the same node.
  if (node?.state !== 'down' || node.availability === 'drain' || node.isEphemeral === true) return undefined
  if (hasNodeReason(node, 'stopped-keeping-tasks')) return node.stateAtMs + peerRestartWaitMs
  // This death was recorded at least `lateDeathMs` after it happened, so that part of the wait has passed.
  if (hasNodeReason(node, 'died-earlier')) return node.stateAtMs + containerWaitMs - lateDeathMs
  return hasNodeReason(node, 'died') ? node.stateAtMs + containerWaitMs : undefined
}
