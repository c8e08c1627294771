/**
 * The handler for `hosts.check`. It asks each ready node that has a container engine to check its host's permissions, firewall
 * and name resolution. The findings are stored, so that they appear among the cluster's problems.
 */

import { messageOf } from '../../../base/errors.js'
import { hostReasonOf } from '../../../model/legacy-text/host.js'
import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import { type HostProblem, uncheckedHost } from '../../../model/nodes/host-problem.js'
import { describeStall, isStalled } from '../../../model/nodes/stalled-disk.js'
import { describeHostReason } from '../../../model/reasons/host.js'
import type { CallHead } from '../../../protocol/contract/call.js'
import type { HostReport } from '../../../protocol/contract/nodes.js'
import type { Op } from '../../../protocol/store/command.js'
import { findNode } from '../../../protocol/store/queries.js'
import type { ControlDeps } from '../api/deps.js'

/** The rest of a call's deadline is left for the response. */
const shareOfDeadline = 0.8
const recordMs = 1_000

export async function checkHosts(
  { store, engines, load }: ControlDeps,
  ref: string | undefined,
  head: CallHead,
): Promise<readonly HostReport[]> {
  const view = store.view()
  const nodes = (ref === undefined ? [...view.nodes()] : [findNode(view, ref)]).filter(
    (node) => node.state === 'ready' && engineDriverOf(node) !== undefined,
  )
  nodes.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))
  const reports = await Promise.all(
    nodes.map(async ({ id, name }) => {
      // The check starts containers, so it would wait for that disk until the deadline.
      if (isStalled(load(id))) return { node: id, nodeName: name, problems: uncheckedHost(describeStall([name]), 'repair it') }
      const problems = await engines
        .call(id, 'checkHost', {}, head.deadlineMs * shareOfDeadline, head.signal)
        .catch((error: unknown) => uncheckedHost(messageOf(error), 'ask again'))
      return { node: id, nodeName: name, problems }
    }),
  )
  const ops = reports.flatMap(({ node, problems }): Op[] => {
    const findings = problems.filter(({ text }) => hostReasonOf(text).code !== 'unchecked')
    // An engine that does not respond is listed while that lasts. A recorded finding would outlive the repair.
    if (findings.some(({ check, text }) => check === 'rights' && hostReasonOf(text).code === 'other')) return []
    const hasChanged = findings.length > 0 || (problems.length === 0 && store.view().hostCheck(node) !== undefined)
    return hasChanged ? [{ op: 'host.checked', node, findings }] : []
  })
  // The caller wants the reports, also if there is no quorum to record them.
  if (ops.length > 0) await store.submit(ops, { by: 'leader', deadlineMs: recordMs }).catch(() => undefined)
  return reports.map((report) => ({ ...report, problems: report.problems.map(presentProblem) }))
}

function presentProblem(problem: HostProblem): HostProblem {
  const reason = hostReasonOf(problem.text)
  return { ...problem, reason, text: describeHostReason(reason) }
}
