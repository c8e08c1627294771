/**
 * The connectivity checks of `skein doctor`: would the managers keep a quorum, and the workers a manager, if the peer `next` were
 * stopped? A dial is one node's attempt to connect to another. The state `watch` is a warning, and `stop` means that it is not
 * safe to proceed. Pure.
 */

import {
  closedPortRemedy,
  type DialReport,
  dependentWorkers,
  describeCut,
  dialRemedy,
  evaluatePairs,
  failureTolerance,
  isFailed,
} from '../../../model/nodes/dials.js'
import { isLagging, overloadRemedy, remedyUnlessLagging } from '../../../model/nodes/overload.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import {
  type CheckIssue,
  type DoctorContext,
  findingOf,
  namesOf,
  nodeIssues,
  nodeNames,
  unknownIssue,
  watchIssue,
} from './findings.js'

/** Empty if a majority of the voters that stay are known to reach each other. */
export function linkIssues({ status, nodes, next, dials }: DoctorContext): readonly CheckIssue[] {
  const unchecked = { code: 'links-unchecked' } as const
  // If a retry cannot help, only warn.
  if ('remedy' in dials) return [{ ...unknownIssue(unchecked, dials.remedy), state: dials.isLasting ? 'watch' : 'stop' }]
  const staying = dials.answering.filter((id) => id !== next)
  // Sorts out the pairs of voters that are `cut` (both dials failed) or `unknown` (a result is missing).
  const pairs = evaluatePairs(staying, dials.dials)
  // How many further failures must be tolerable. Without a named peer, any one voter may be stopped.
  const needed = next === undefined ? 1 : 0
  const { voters } = status.quorum
  if (failureTolerance(voters, staying, [...pairs.cut, ...pairs.unknown]) >= needed) return []
  if (pairs.cut.length === 0 || failureTolerance(voters, staying, pairs.cut) >= needed)
    return [{ ...unknownIssue(unchecked, 'try again'), state: 'stop' }]
  const apart = nodesWithIds(nodes, pairs.cut.flat())
  const text = describeCut(pairs.cut, (id) => namesOf(nodesWithIds(nodes, [id])))
  return [
    {
      state: 'stop',
      reason: { code: 'managers-partitioned', nodes: nodeNames(apart), text },
      remedy: overloadRemedy(apart) ?? dialRemedy(apart),
    },
  ]
}

export function findAddresses(context: DoctorContext): Finding {
  const { nodes, dials } = context
  if ('remedy' in dials) return findingOf('addresses', '', [unknownIssue({ code: 'unchecked', why: dials.why }, dials.remedy)])
  const untried = nodesWithIds(nodes, dials.untried)
  const others = nodes.some(({ state }) => state === 'down') ? 'other nodes that are up' : 'other nodes'
  const fine = nodes.length === 1 ? 'there is no other node to connect to' : `the managers and the ${others} can reach each other`
  return findingOf('addresses', nodes.some(({ address }) => address === '') ? `${fine}, where they listen` : fine, [
    ...(context.isHealthCheck ? [] : dependantIssues(context, dials)),
    ...closedPortIssues(context, dials),
    ...nodeIssues(untried, 'dials-untried', 'try again in a minute', unknownIssue),
  ])
}

/** The nodes that are up, and that some node has failed to dial. */
export function undiallableNodes({ nodes, dials }: DoctorContext): readonly Node[] {
  const ids = 'remedy' in dials ? [] : dials.dials.filter(isFailed).map(({ to }) => to)
  return nodesWithIds(nodes, ids).filter(({ state }) => state !== 'down')
}

/**
 * Finds the workers that reach only one manager, or none. A worker without a manager counts as down, and its tasks are replaced.
 */
function dependantIssues({ nodes, next }: DoctorContext, { dials }: DialReport): readonly CheckIssue[] {
  const managers = nodes.filter(({ role, state }) => role === 'manager' && state !== 'down')
  const ids = managers.map(({ id }) => id)
  const byManager = dependentWorkers(ids, dials)
  const workersOf = (id: string) =>
    nodesWithIds(nodes, byManager.get(id) ?? []).filter(({ availability, tasks }) => availability !== 'drain' || tasks > 0)
  const cutOff = ids.length < 2 ? [] : nodes.filter((node) => ids.every((id) => workersOf(id).includes(node)))
  const ofSingle = managers.flatMap(({ id, name }): readonly CheckIssue[] => {
    const workers = workersOf(id).filter((each) => !cutOff.includes(each))
    if (workers.length === 0 || (next ?? id) !== id) return []
    const reason = { code: 'single-manager-reachable', nodes: nodeNames(workers), manager: name } as const
    return [{ state: 'stop', reason, remedy: `let ${namesOf(workers)} reach another manager, or drain first` }]
  })
  if (cutOff.length === 0) return ofSingle
  const remedy = "open the managers' port; if it is open, the path may drop large packets, so lower the MTU"
  return [{ state: 'stop', reason: { code: 'no-manager-reachable', nodes: nodeNames(cutOff) }, remedy }, ...ofSingle]
}

function closedPortIssues(context: DoctorContext, { dials }: DialReport): readonly CheckIssue[] {
  const closed = undiallableNodes(context)
  if (closed.length === 0) return []
  const details = closed.map(({ id, name, address }) => {
    const diallers = dials.filter((dial) => dial.to === id && isFailed(dial)).map(({ from }) => from)
    return `${name} cannot be reached at ${address} (by ${namesOf(nodesWithIds(context.nodes, diallers))})`
  })
  const witnesses = nodesWithIds(
    context.nodes,
    dials.filter(isFailed).map(({ from }) => from),
  )
  const ofWitnesses = witnesses.every(({ load }) => isLagging(load)) ? overloadRemedy(witnesses) : undefined
  const remedy = ofWitnesses ?? remedyUnlessLagging(closed, closedPortRemedy)
  return [watchIssue({ code: 'nodes-unreachable', nodes: nodeNames(closed), details }, remedy)]
}

function nodesWithIds(nodes: readonly Node[], ids: readonly string[]): readonly Node[] {
  const wanted = new Set(ids)
  return nodes.filter(({ id }) => wanted.has(id))
}
