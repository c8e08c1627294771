/** Keeps a planned reboot from paging anyone. Its problems become critical if the host stays away. Pure. */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { isRebooting } from '../../model/nodes/node.js'
import { volumeOwnersOfTask } from '../../protocol/store/resources/volume/queries.js'

export function withRebootsExcused({ view, nowMs }: ProblemContext, found: readonly FoundProblem[]): readonly FoundProblem[] {
  const isAway = (node: string | undefined): boolean => isRebooting(view.node(node ?? ''), nowMs)
  if (![...view.nodes()].some(({ id }) => isAway(id))) return found
  const waitsForHost = (service: string): boolean =>
    [...view.tasksOfService(service)].some((task) => volumeOwnersOfTask(view, task).some(({ node }) => isAway(node)))
  return found.map((problem) => {
    const { severity, kind, node, service, outage } = problem
    const isExcused = service === undefined ? kind === 'node' && isAway(node) : waitsForHost(service)
    return severity === 'critical' && isExcused
      ? { ...problem, severity: 'warning', outage: outage ?? service !== undefined }
      : problem
  })
}
