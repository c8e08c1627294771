/**
 * The problems (built-in alerts in `skein status`) that belong to no other feature: those of the quorum, nodes, services,
 * controllers and the webhook. Pure.
 *
 * `finders` detect current problems. `endings`, keyed by the prefix of a problem's id, decide whether one that is no longer
 * detected has recovered, no longer applies (closed), or is in an unknown state.
 */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  nodeOutcome,
  type ProblemOutcome,
  recovered,
  unknownBecause,
} from '../../control/manager/problem-outcome.js'
import { describeDuplicates } from '../../model/nodes/duplicates.js'
import { endOfSetAsideContainer, findSetAsideContainers } from './of-containers.js'
import { endOfCrashes } from './of-crashes.js'
import { endOfDial, findDials } from './of-dials.js'
import { endOfAppHeap, endOfDataMemory, findShortMemory } from './of-heap.js'
import { endOfExpiringKey, findExpiringKeys } from './of-keys.js'
import { findStateInMemory } from './of-memory.js'
import { endOfHost, endOfReleases, findHosts, findNodes, findQuorum, findReleases } from './of-nodes.js'
import { endOfLag, findElections, findLag } from './of-overload.js'
import { endOfListener, endOfPorts, endOfReach, findPorts } from './of-ports.js'
import { endOfJob, endOfRollout, findServices } from './of-services.js'
import { endOfLostSpread, findLostSpread } from './of-spread.js'
import { endOfTakeover, findTakeovers } from './of-takeovers.js'
import { endOfTasks } from './of-tasks.js'
import { endOfErrors } from './of-traffic.js'
import { endOfNarrowPath, endOfTunnel, findBrokenTunnels, findNarrowPaths } from './of-tunnels.js'
import { findMissingManager, findVotingConflict } from './of-voting.js'

export const coreProblems = {
  finders: [
    findQuorum,
    findDuplicates,
    findClones,
    findByNodes,
    findLag,
    findShortMemory,
    findElections,
    findPorts,
    findDials,
    findBrokenTunnels,
    findNarrowPaths,
    findTakeovers,
    findLostSpread,
    findReleases,
    findControllers,
    findWebhook,
    findStateInMemory,
    findVotingConflict,
    findMissingManager,
    findExpiringKeys,
    findSetAsideContainers,
  ],
  endings: {
    // For these, no longer being detected proves recovery, because their finders read the state directly: the leader, the
    // recorded failovers, the last delivery, and the voters.
    quorum: () => recovered,
    elections: () => recovered,
    webhook: () => recovered,
    memory: () => recovered,
    voting: () => recovered,
    accessKey: endOfExpiringKey,
    node: (context: ProblemContext, id: string) =>
      nodeOutcome(context, id, ({ name, isStalled }) =>
        isStalled ? unknownBecause(`${name} has not reported a finished write`) : recovered,
      ),
    duplicate: () => closedBecause('the other side no longer responds at the join addresses'),
    clone: () => closedBecause('no second machine has claimed the node lately'),
    host: endOfHost,
    lag: endOfLag,
    dataMemory: endOfDataMemory,
    appHeap: endOfAppHeap,
    dial: endOfDial,
    tunnel: endOfTunnel,
    mtu: endOfNarrowPath,
    takeover: endOfTakeover,
    spread: endOfLostSpread,
    ports: endOfPorts,
    releases: endOfReleases,
    tasks: endOfTasks,
    crashes: endOfCrashes,
    container: endOfSetAsideContainer,
    reach: endOfReach,
    listener: endOfListener,
    route: endOfErrors,
    rollout: endOfRollout,
    job: endOfJob,
    keeper: endOfController,
  },
}

/** Reports a second cluster that this manager has detected. */
function findDuplicates({ duplicates = [], self }: ProblemContext): readonly FoundProblem[] {
  if (duplicates.length === 0) return []
  return [{ id: 'duplicate', kind: 'host', severity: 'critical', ...describeDuplicates(duplicates), node: self, isLive: true }]
}

/**
 * Reports each node id that two machines use. `isLive` marks a problem that this manager observes directly, even without a
 * quorum.
 */
function* findClones({ view, rivals = [] }: ProblemContext): Generator<FoundProblem> {
  for (const { node, holder, refused } of rivals) {
    const name = view.node(node)?.name
    if (name === undefined) continue
    yield {
      id: `clone/${node}`,
      kind: 'host',
      severity: 'warning',
      title: `Two machines claim to be ${name}`,
      detail: `the one at ${holder} has the node, and the one at ${refused} was refused; one has a copy of the other's directory`,
      remedy: 'on the copy, run skein down, empty its directory, and start it with a join string and a name of its own',
      node,
      isLive: true,
    }
  }
}

function findByNodes(context: ProblemContext): readonly FoundProblem[] {
  const nodes = findNodes(context)
  return [...nodes.values(), ...findServices(context, nodes), ...findHosts(context, nodes)]
}

function* findControllers({ view, self, controllers = [] }: ProblemContext): Generator<FoundProblem> {
  const leader = view.node(self)?.name ?? self
  for (const { name, lastingError } of controllers)
    if (lastingError !== undefined)
      yield {
        id: `keeper/${name}`,
        kind: 'host',
        severity: 'warning',
        title: `The leader's background work "${name}" keeps failing`,
        detail: `on ${leader}: ${lastingError}`,
        remedy: `restart the peer on ${leader}; if the problem returns, report it with the stack from that peer's log`,
        node: self,
      }
}

/** A change of leader proves nothing until the new leader's controller has succeeded. */
function endOfController({ controllers }: ProblemContext, name: string): ProblemOutcome {
  if (controllers === undefined) return unknownBecause('only the leader does this work')
  const controller = controllers.find((each) => each.name === name)
  if (controller === undefined && controllers.every(({ isWell }) => isWell))
    return closedBecause("the leader's release has no such work")
  return controller?.isWell ? recovered : unknownBecause('the work has not succeeded on this leader yet')
}

function findWebhook({ webhookFailure: detail }: ProblemContext): readonly FoundProblem[] {
  if (detail === undefined) return []
  const remedy = 'fix the receiver, then run skein webhook test; or change it with skein webhook set URL'
  return [
    {
      id: 'webhook',
      kind: 'webhook',
      severity: 'warning',
      title: 'Webhook deliveries are failing',
      detail,
      remedy,
      isLive: true,
    },
  ]
}
