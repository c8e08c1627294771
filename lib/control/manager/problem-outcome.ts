/**
 * Decides what became of a problem (a built-in alert) that is no longer detected. That alone does not prove a recovery: the
 * object may have been removed, or its node may be unreachable. So the outcome is `recovered`, `closed` or `unknown`.
 */

import { isEphemeralWorker, type Node } from '../../model/nodes/node.js'
import { hasNodeReason } from '../../model/nodes/node-status.js'
import { isRetiredManager } from '../../model/nodes/voting.js'
import type { Service } from '../../model/spec/service.js'
import type { Service as PublicService } from '../../protocol/contract/service-state.js'
import { presentService } from './api/present/present.js'
import { nodeProblemId, type ProblemContext } from './problem-context.js'

export type ProblemResolution = { readonly is: 'recovered' } | { readonly is: 'closed'; readonly reason: string }
/** `cause` is the id of the problem that keeps skein from knowing. */
export type ProblemOutcome =
  ProblemResolution | { readonly is: 'unknown'; readonly why: string; readonly cause?: string | undefined }

/**
 * Evaluates a problem that was listed but is no longer detected. It receives only the id and start time, because a new leader
 * knows the problem only from the record of its webhook notification.
 * @param subject The problem's id after its topic.
 */
export type ResolutionCheck = (context: ProblemContext, subject: string, sinceMs: number) => ProblemOutcome

export const recovered: ProblemOutcome = { is: 'recovered' }
/** A problem that stays unknown for this long is closed. It covers a night without visitors. */
export const unknownMsMax = 86_400_000

export function closedBecause(reason: string): ProblemOutcome {
  return { is: 'closed', reason }
}

export function unknownBecause(why: string, cause?: string): ProblemOutcome {
  return { is: 'unknown', why, cause }
}

/** Splits at the first slash. */
export function headOf(id: string): readonly [head: string, rest: string] {
  const [head = ''] = id.split('/', 1)
  return [head, id.slice(head.length + 1)]
}

/**
 * True for a node that is down and not expected back. A drained worker was stopped on purpose, and a node without a directory cannot
 * return. Nor is a manager that announced its stop, once it has lost its vote.
 */
export function isRetired(node: Node, voterIds: readonly number[] = []): boolean {
  if (node.role === 'manager')
    return (
      isRetiredManager(node, voterIds) &&
      (node.isEphemeral === true || node.isStopping === true || hasNodeReason(node, 'stopped'))
    )
  return node.state === 'down' && (node.availability === 'drain' || isEphemeralWorker(node))
}

/** Calls `evaluate` only for a node that responds. */
export function nodeOutcome(
  { view, isSilent, voterIds }: ProblemContext,
  id: string,
  evaluate: (node: Node) => ProblemOutcome,
): ProblemOutcome {
  const node = view.node(id)
  if (node === undefined) return closedBecause('the node was removed')
  if (isRetired(node, voterIds))
    return closedBecause(`${node.name} is down, and ${node.availability === 'drain' ? 'drained' : 'not expected back'}`)
  return node.state === 'ready' && !isSilent(node)
    ? evaluate(node)
    : unknownBecause(`${node.name} does not respond`, nodeProblemId(id))
}

/** Calls `evaluate` only for a service that exists and is not switched off. A sleeping service still has to serve. */
export function serviceOutcome(
  { view }: ProblemContext,
  id: string,
  evaluate: (presented: PublicService, service: Service) => ProblemOutcome,
): ProblemOutcome {
  const service = view.service(id)
  if (service === undefined) return closedBecause('the service was removed')
  if (service.stopped !== undefined) return closedBecause('the service was stopped')
  const presented = presentService(view, service)
  return isSwitchedOff(presented) ? closedBecause('the service was scaled to 0') : evaluate(presented, service)
}

export function isSwitchedOff({ desired, asleep, job }: PublicService): boolean {
  return desired === 0 && !asleep && job === undefined
}
