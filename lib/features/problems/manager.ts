import { managerFeature } from '../../control/manager/feature.js'
import type { PeerReportFetcher } from '../../protocol/contract/insight/bug-report.js'
import type { CollectorDeps } from './collector.js'
import { recordFailovers } from './failovers.js'
import { problemHandlers, reportHandlers } from './handlers.js'
import { ProblemMonitor } from './monitor.js'
import { coreProblems } from './of-core.js'

/**
 * The manager side of problems (the built-in alerts in `skein status`) and their webhook. Every manager checks for problems, so
 * that a lost quorum is reported too.
 */
export function problemsManager(deps: CollectorDeps & { readonly fetchPeerReport: PeerReportFetcher }) {
  const monitor = new ProblemMonitor(deps)
  const { collector } = monitor
  deps.observeLeader((leader) => collector.leaderIs(leader))
  return managerFeature({
    handlers: { ...problemHandlers(deps, monitor), ...reportHandlers(deps, deps.fetchPeerReport) },
    problems: coreProblems,
    // For the core: a test for unresponsive nodes while no leader can record their state, and a lookup of open problems.
    offers: {
      unrecordedSilence: () => collector.unrecordedSilence(),
      openProblem: (id: string) => collector.collect().find((each) => each.id === id),
    },
    start() {
      recordFailovers(deps)
      monitor.start()
    },
    stop: () => monitor.stop(),
  })
}
