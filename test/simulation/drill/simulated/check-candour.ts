/**
 * Checks the alerting guarantee ("candour") of the simulated drill, a seeded chaos test. When one of the shop's services has been
 * unavailable for over 10 s, `cluster.problems()` must list that service, its host or the quorum.
 */

import { pause } from '../../../../lib/base/pause.js'
import type { Cluster } from '../../../../lib/protocol/contract/cluster.js'
import type { Alert } from '../checkers/anomalies.js'
import { alertOf, explains } from '../checkers/problems.js'
import { type Server, servers } from './programs.js'
import type { DrillSimulation } from './simulation.js'

const timeoutMs = 10_000
/** After a repair the cause is gone, and skein gets this long to start a container. */
const reactionMs = 5_000

/** Never resolves. */
export async function watchCandour(sim: DrillSimulation, cluster: Cluster): Promise<never> {
  const { time, checker } = sim
  const { journal, service } = checker
  // `gaps` holds the start of each current outage. Alerts are read from 5 s on, and may then be missing for another 5 s.
  const isUnavailable = (role: Server): boolean => time.nowMs - (service.gaps.get(role) ?? time.nowMs) > timeoutMs - reactionMs
  // True if an alert accounts for the outage, or if none is required: while a replacement starts, or while the cluster is
  // restored.
  const isExplained = (role: Server, alerts: readonly Alert[]): boolean => {
    if (alerts.some((each) => explains(each, { needs: [role] }, journal.disturbances))) return true
    const isStarting = sim.containers().some(({ program, state }) => program.role === role && state === 'starting')
    return journal.excuse('unexplained outage', { isStarting }, `unexplained ${role} ${service.gaps.get(role)}`) !== undefined
  }
  const unexplainedSince = new Map<Server, number>()
  for (; ; await pause(time.clock, unexplainedSince.size > 0 ? 500 : reactionMs)) {
    for (const role of servers) {
      const alerts = isUnavailable(role) ? await readAlerts(sim, cluster) : undefined
      const sinceMs = unexplainedSince.get(role) ?? time.nowMs
      if (alerts === undefined || !isUnavailable(role) || isExplained(role, alerts)) unexplainedSince.delete(role)
      else if (time.nowMs - sinceMs < reactionMs) unexplainedSince.set(role, sinceMs)
      else
        checker.breaks(
          'candour',
          `${role} has been away for over 10 s, and the list has only [${alerts.map(({ text }) => text)}]`,
        )
    }
  }
}

export async function readAlerts({ hosts }: DrillSimulation, cluster: Cluster): Promise<readonly Alert[]> {
  const { items } = await cluster.problems()
  const names = new Map<string, string>()
  for (const view of hosts.flatMap(({ peer }) => (peer?.isOpen ? peer.manager.store.view() : []))) {
    for (const { id, name } of view.nodes()) names.set(id, name)
    for (const { id, spec } of view.services()) names.set(id, spec.name)
  }
  return items.map((each) => alertOf(each, names))
}
