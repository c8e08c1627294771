/**
 * Implements `doctor` in the client: reports whether a peer can safely be stopped or, with `health`, whether the cluster is
 * healthy now. It fetches the state, and the other files in this folder evaluate it. Any finding in the state `stop` makes the
 * result unsafe.
 */

import { isSkeinError, messageOf } from '../../../base/errors.js'
import { byFilter, type ClientDeps, callsOver } from '../../../control/client/calls.js'
import { callerIn } from '../../../control/client/namespaces.js'
import { tasksOver } from '../../../control/client/tasks.js'
import { rejectNonBooleans, Workflow } from '../../../control/client/workflow.js'
import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import { uncheckedHost } from '../../../model/nodes/host-problem.js'
import { allNamespaces } from '../../../model/tenants/namespace.js'
import { headOf, invalidOption } from '../../../protocol/contract/call-options.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import type { Diagnosis, DoctorOptions, Finding } from '../../../protocol/contract/insight/doctor.js'
import type { HostReport, Node } from '../../../protocol/contract/nodes.js'
import { problemsIfKnown } from '../service-health.js'
import { findCopies, findFailedCopies, findMissedSchedules, findUnsaved } from './copies.js'
import { type DoctorContext, listedWarning } from './findings.js'
import { findHosts } from './hosts.js'
import { findLostQuorum, findScope, withOutages } from './outages.js'
import { findOverload } from './overload.js'
import { findPlatform } from './platform.js'
import { findSafety } from './safety.js'
import { findServices, type ServiceReads } from './services.js'

/** Read calls that span every namespace that the caller may access. */
type AllNamespaceReads = ServiceReads & Pick<Cluster['volumes'], 'transfers'> & Pick<Cluster, 'problems'>

export async function diagnose(
  deps: ClientDeps,
  o: DoctorOptions | undefined,
  everywhere = allNamespaceReads(deps),
): Promise<Diagnosis> {
  const own = ['node', 'only', 'health']
  headOf('doctor', o, own)
  const { node, only, health = false } = o ?? {}
  rejectNonBooleans('doctor', { health })
  if (health && (node ?? only) !== undefined)
    throw invalidOption('health', 'doctor: health checks the whole cluster, so it takes neither a node nor only', health)
  if (only !== undefined && only !== 'hosts') throw invalidOption('only', 'doctor: only: expected hosts', only)
  const flow = new Workflow(deps, 'doctor', o, own)
  const findings = only === 'hosts' ? findHosts(await checkHosts(flow, node)) : await findAll(flow, everywhere, { node, health })
  return { safe: findings.every(({ state }) => state !== 'stop'), findings }
}

function allNamespaceReads({ caller, clock, warnings }: ClientDeps): AllNamespaceReads {
  const calls = callsOver(callerIn(allNamespaces, caller), clock, warnings)
  return {
    services: { list: (filter = {}, o) => calls.call('services.list', ...byFilter('services.list', filter, o)) },
    tasks: tasksOver(calls),
    problems: (o) => calls.call('problems.list', {}, o),
    transfers: (o) => calls.call('volumes.transfers', {}, o),
  }
}

async function findAll(
  flow: Workflow,
  everywhere: AllNamespaceReads,
  { node: ref, health }: DoctorOptions,
): Promise<readonly Finding[]> {
  const { cluster, calls, call } = flow
  const list = everywhere.problems(call)
  // A namespace's key may not ask about the hosts or the certificate authority.
  const limited = health ? await list.catch(() => undefined) : undefined
  if (limited?.limitedTo !== undefined) {
    const services = await findServices(everywhere, Promise.resolve(limited.items), call)
    // Ask again, because those reads may have waited for a leader in vain, and the first list may predate its loss.
    const latest = await everywhere.problems(call)
    return [...findLostQuorum(latest), ...withOutages(services, latest.items), ...findScope(limited)]
  }
  // A health check fails without the list, because it would otherwise pass during an outage.
  const listed = health ? list.then(({ items }) => items) : problemsIfKnown(list)
  // Run the calls concurrently: without a leader, each of them waits for an election.
  const [next, { items, stale }, authority, services, problems, dials] = await Promise.all([
    ref === undefined ? undefined : cluster.nodes.get(ref, call),
    cluster.nodes.list(call),
    cluster.ca.show(call),
    findServices(everywhere, listed, call),
    listed,
    calls.call('nodes.dials', {}, call).catch(withoutDials),
  ])
  const hosts = findHosts(await hostReports(flow, next === undefined ? items : [next], stale, next?.id), items)
  const copies = stale
    ? []
    : (
        await Promise.all([
          findCopies({ checkBlobs: (o) => calls.call('blobs.check', {}, o) }, call),
          findFailedCopies(everywhere, call),
          findMissedSchedules({ problems: () => list }, call),
          findUnsaved({ status: (o) => calls.call('backups.status', {}, o) }, call),
        ])
      ).flat()
  // Ask for the status last. It never waits, and counts the managers that are reachable by now.
  const status = await cluster.clusterStatus(call)
  const nodes = items.map((node) => (node.id === next?.id ? next : node)) // a very long list omits some details of each node
  const nowMs = flow.clock.wallMs()
  const findings = [
    ...findSafety({ status, nodes, isStale: stale, authority, dials, next: next?.id, isHealthCheck: health === true, nowMs }),
    ...findOverload(nodes, problems),
    ...hosts,
    ...problems.filter(({ id }) => id.startsWith('tunnel/')).map((problem) => listedWarning('networks', problem)),
    ...findPlatform(nodes, nowMs),
    ...services,
    ...copies,
  ]
  return health ? withOutages(findings, problems) : findings
}

function withoutDials(error: unknown): DoctorContext['dials'] {
  const isLasting = isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')
  return { why: messageOf(error), remedy: isLasting ? "connect to a manager as the cluster's admin" : 'try again', isLasting }
}

/** A host that cannot be checked is only a warning, like its other findings. */
async function hostReports(
  flow: Workflow,
  nodes: readonly Node[],
  isStale: boolean,
  node?: string,
): Promise<readonly HostReport[]> {
  const hosts = nodes.filter((each) => each.state === 'ready' && engineDriverOf(each) !== undefined)
  const unchecked = (reason: string, remedy: string): readonly HostReport[] =>
    hosts.map(({ id, name }) => ({ node: id, nodeName: name, problems: uncheckedHost(reason, remedy) }))
  if (hosts.length === 0 || isStale) return unchecked('the cluster has no quorum', 'try again')
  return await checkHosts(flow, node).catch((error: unknown) => unchecked(messageOf(error), 'try again'))
}

function checkHosts({ cluster, call }: Workflow, node: string | undefined): Promise<readonly HostReport[]> {
  return cluster.nodes.checkHosts({ ...call, ...(node && { node }) })
}
