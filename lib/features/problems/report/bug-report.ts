/** The public `bugReport`. Each section is collected separately, so that a broken cluster yields whatever it still can. */

import { isOneOf, isSkeinError, SkeinError } from '../../../base/errors.js'
import type { ClientDeps } from '../../../control/client/calls.js'
import { callerIn } from '../../../control/client/namespaces.js'
import { Workflow } from '../../../control/client/workflow.js'
import { allNamespaces } from '../../../model/tenants/namespace.js'
import { headOf } from '../../../protocol/contract/call-options.js'
import type { BugReport, BugReportOptions, PeerReport } from '../../../protocol/contract/insight/bug-report.js'
import type { ClusterEvent } from '../../../protocol/contract/insight/events.js'
import type { Node } from '../../../protocol/contract/nodes.js'
import { allowedFields } from './allowed-fields.js'
import { processInfo } from './process-info.js'

/** These keep the file small enough to attach. */
const [itemsMax, peersMax] = [1_000, 32]
const rejectionCodes = ['ERR_SKEIN_FORBIDDEN', 'ERR_SKEIN_BAD_ACCESS_KEY'] as const

export async function collectBugReport(deps: ClientDeps, o: BugReportOptions | undefined): Promise<BugReport> {
  headOf('bugReport', o, ['node'])
  const flow = new Workflow(deps, 'bugReport', o, ['node'])
  const gaps = new ReportGaps()
  const first = await fetchFirstReport(flow, o?.node, gaps)
  const { call } = flow
  const all = flow.cluster.namespace(allNamespaces)
  const listed = gaps.list('nodes', all.nodes.list(call))
  // Run the calls concurrently: without a leader, each of them waits for an election.
  const [status, diagnosis, problems, nodes, services, tasks, events, peers] = await Promise.all([
    gaps.attempt('status', all.clusterStatus(call)),
    gaps.attempt('doctor', all.doctor(call)),
    gaps.list('problems', all.problems(call)),
    listed,
    gaps.list('services', all.services.list({}, call)),
    gaps.list('tasks', all.tasks.list({}, call)),
    gaps.list('events', readEvents(deps, flow)),
    listed.then((items) =>
      fetchPeerReports(
        flow,
        items.filter(({ name }) => name !== (first?.name ?? o?.node)),
        gaps,
      ),
    ),
  ])
  const sections = {
    client: processInfo(),
    status: status && allowedFields.status(status),
    doctor: diagnosis?.findings.map(allowedFields.finding),
    problems: problems.map(allowedFields.problem),
    nodes: gaps.limit('nodes', nodes.toSorted(byInterest)).map(allowedFields.node),
    services: gaps.limit('services', services.toSorted(newestFirst)).map(allowedFields.service),
    tasks: gaps.limit('tasks', tasks.toSorted(newestFirst)).map(allowedFields.task),
    events: gaps.limit('events', events.toReversed()).map(allowedFields.event),
    peers: [first, ...peers].filter((peer) => peer !== undefined),
  }
  return {
    createdAt: new Date(flow.clock.wallMs()),
    missing: gaps.missing.sort((a, b) => a.what.localeCompare(b.what)),
    sections,
  }
}

/** Proves that the caller is the admin before anything else is read. */
async function fetchFirstReport(
  { calls, call }: Workflow,
  ref: string | undefined,
  gaps: ReportGaps,
): Promise<PeerReport | undefined> {
  try {
    return await calls.call('nodes.report', ref === undefined ? {} : { ref }, call)
  } catch (error) {
    if (isOneOf(error, ['ERR_SKEIN_NOT_FOUND', 'ERR_SKEIN_INVALID_OPTION', ...rejectionCodes])) throw error
    gaps.failed(`log of ${ref ?? 'the connected manager'}`, error)
    return undefined
  }
}

function readEvents({ caller }: ClientDeps, { call }: Workflow): Promise<{ readonly items: readonly ClusterEvent[] }> {
  return callerIn(allNamespaces, caller).call('events.list', { after: 0, sinceMs: 0 }, headOf('bugReport', call))
}

function fetchPeerReports({ calls, call }: Workflow, nodes: readonly Node[], gaps: ReportGaps) {
  const targets = gaps.limit('peer logs', nodes.toSorted(byInterest), peersMax)
  return Promise.all(targets.map(({ id, name }) => gaps.attempt(`log of ${name}`, calls.call('nodes.report', { ref: id }, call))))
}

/** Managers come first, and then workers in trouble. Nodes that are down probably do not respond. */
function byInterest(a: Node, b: Node): number {
  const rank = ({ role, state }: Node) => (state === 'down' ? 3 : role === 'manager' ? 0 : state === 'ready' ? 2 : 1)
  return rank(a) - rank(b)
}

function newestFirst(a: { readonly updatedAt: Date }, b: { readonly updatedAt: Date }): number {
  return b.updatedAt.getTime() - a.updatedAt.getTime()
}

/** Records what the report lacks. */
class ReportGaps {
  readonly missing: BugReport['missing'][number][] = []

  /** Only the error's code is kept, because its message may quote anything. */
  failed(what: string, error: unknown): undefined {
    if (isSkeinError(error, 'ERR_SKEIN_ABORTED')) throw error
    this.missing.push({ what, why: error instanceof SkeinError ? error.code : 'an unexpected error' })
  }

  attempt<T>(what: string, work: Promise<T>): Promise<T | undefined> {
    return work.catch((error: unknown) => this.failed(what, error))
  }

  async list<T>(what: string, work: Promise<{ readonly items: readonly T[]; readonly stale?: boolean }>): Promise<readonly T[]> {
    const list = await this.attempt(what, work)
    if (list?.stale) this.missing.push({ what: `current ${what}`, why: 'there is no leader, so these may be out of date' })
    return list?.items ?? []
  }

  limit<T>(what: string, items: readonly T[], countMax = itemsMax): readonly T[] {
    if (items.length > countMax)
      this.missing.push({ what: `${items.length - countMax} more ${what}`, why: `the limit is ${countMax}` })
    return items.slice(0, countMax)
  }
}
