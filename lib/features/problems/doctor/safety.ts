/**
 * The core checks of `skein doctor`: can a peer safely be stopped now, for an upgrade or permanently? `next` is that peer, or
 * undefined for any one manager. Pure: returns one finding per check.
 *
 * A finding is `stop` (do not proceed) only if stopping would cause a problem or prevent its repair. Other issues are `watch` (a
 * warning). A worker's problem blocks stopping that worker, but no other peer.
 */

import { formatMemory } from '../../../base/text/size-text.js'
import { compareVersions } from '../../../base/version.js'
import { findLevel, softwareOf } from '../../../model/level.js'
import { portsOf } from '../../../model/nodes/dials.js'
import { formatRoundedDuration, type HostMeasure, hostMeasures, reachesThreshold } from '../../../model/nodes/host-measures.js'
import { lockedOutRemedy } from '../../../model/nodes/node.js'
import { remedyUnlessLagging } from '../../../model/nodes/overload.js'
import { describeStall, isStalled, stalledDiskRemedy } from '../../../model/nodes/stalled-disk.js'
import { describeQuorum } from '../../../model/reasons/finding.js'
import type { CertificateAuthority } from '../../../protocol/contract/authority.js'
import type { Finding } from '../../../protocol/contract/insight/doctor.js'
import type { Node, NodeLoad } from '../../../protocol/contract/nodes.js'
import { findAddresses, linkIssues, undiallableNodes } from './addresses.js'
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

export function findSafety(unsorted: DoctorContext): readonly Finding[] {
  // Unlike the manager's order, this one puts n2 before n10.
  const context = {
    ...unsorted,
    nodes: [...unsorted.nodes].sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true })),
  }
  return [
    findQuorum(context),
    findUnreadyNodes(context),
    findAddresses(context),
    findReleases(context),
    findCertificates(context),
    findClocks(context),
    findSyncs(context),
    findDatagrams(context),
    findDisks(context),
  ]
}

/** More than half of the voters must respond while the peer is away. */
function findQuorum(context: DoctorContext): Finding {
  const { status, nodes, isStale, next } = context
  const { voters } = status.quorum
  const isLed = !status.stale && !isStale
  // A stopping manager is recorded as down, but responds until its tasks have ended. Another stop must not rely on it.
  const down = isLed && !context.isHealthCheck ? nodes.filter((node) => isVoter(node) && node.state === 'down') : []
  const reachable = Math.max(0, Math.min(status.quorum.reachable, voters - down.length) - stalledVoters(context).length)
  const needed = Math.floor(voters / 2) + 1
  const stopping = nodes.find(({ id }) => id === next)
  // A sole voter that stops hands its vote to a running standby.
  const hasStandby =
    voters === 1 && nodes.some((node) => node.raft === 'learner' && node.state === 'ready' && !isStalled(node.load))
  const losesVoter =
    !context.isHealthCheck &&
    !hasStandby &&
    (stopping === undefined || (isVoter(stopping) && stopping.state !== 'down' && !isStalled(stopping.load)))
  if (!isLed || reachable - Number(losesVoter) < needed)
    return findingOf('quorum', '', [
      {
        // A single server has no other node that could make its stop safe.
        state: isLed && reachable === 1 && nodes.length === 1 && next === undefined ? 'watch' : 'stop',
        reason: { code: 'quorum-at-risk', reachable, voters, needed },
        remedy: quorumRemedy(context, isLed),
      },
    ])
  const text = describeQuorum({ reachable, voters, needed })
  const finding = findingOf('quorum', text, losesVoter ? linkIssues(context) : [])
  return finding.state === 'fine' ? finding : { ...finding, text: `${text}; ${finding.text}` }
}

function isVoter({ raft }: Node): boolean {
  return raft === 'leader' || raft === 'voter'
}

/** The voters that respond, but cannot commit. */
function stalledVoters({ nodes }: DoctorContext): readonly Node[] {
  return nodes.filter((node) => isVoter(node) && node.state === 'ready' && isStalled(node.load))
}

function quorumRemedy(context: DoctorContext, isLed: boolean): string {
  const { nodes, status } = context
  const stalled = stalledVoters(context)
  if (stalled.length > 0) return `${describeStall(nodeNames(stalled))}; repair or restart ${namesOf(stalled)} first`
  const areAllReachable = status.quorum.reachable === status.quorum.voters
  const away = nodes.filter(({ role, state }) => role === 'manager' && state !== 'ready')
  if (areAllReachable && !isLed && status.quorum.why === undefined)
    return `no leader is elected yet, so try again in a moment; if this persists, check the CPU load and network of ${namesOf(away) || 'the managers'}`
  if (away.length > 0) return `bring back ${namesOf(away)}`
  if (status.quorum.why !== undefined) return `${status.quorum.why}; see addresses`
  if (!areAllReachable) return 'bring the others back, or wait until they are found'
  const learners = nodes.filter(({ raft }) => raft === 'learner')
  if (learners.length > 0) return `wait until ${namesOf(learners)} may vote`
  return 'the cluster works, but cannot be changed while a manager is stopped; for failover, add or promote nodes until three managers vote (skein node promote); skein doctor --health checks only the present state'
}

/** Finds nodes that are not ready, and nodes that report no health data for the other checks. */
function findUnreadyNodes({ nodes, isStale }: DoctorContext): Finding {
  const ready = nodes.filter(({ state }) => state === 'ready')
  return findingOf('nodes', `${nodes.length} of ${nodes.length} are ready`, [
    ...(isStale ? [unknownIssue({ code: 'no-leader' }, 'see quorum')] : []),
    ...nodeIssues(
      nodes.filter(({ state }) => state === 'down'),
      'nodes-down',
      'start what is down, or remove it (skein node rm); if it runs, check the firewalls (skein server add updates ufw)',
    ),
    ...nodeIssues(
      nodes.filter(({ state }) => state === 'degraded' || state === 'unknown'),
      'nodes-not-ready',
      'wait a moment',
    ),
    ...nodeIssues(
      ready.filter(({ load }) => load === undefined),
      'nodes-not-reporting',
      'try again in a moment',
      unknownIssue,
    ),
  ])
}

function findReleases({ status: { level = 1 }, nodes }: DoctorContext): Finding {
  const byVersion = new Map<string, Node[]>()
  for (const node of nodes) {
    const version = softwareOf(node)?.version
    if (version !== undefined) byVersion.set(version, [...(byVersion.get(version) ?? []), node])
  }
  const versions = [...byVersion].sort(([a], [b]) => compareVersions(a, b))
  const levelCheck = findLevel({ level }, nodes)
  // An operator may hold the feature level, so that a downgrade stays possible.
  const holders = levelCheck.type === 'stay' ? levelCheck.because.filter(({ why }) => why === 'held') : []
  const releases = versions.map(([version, its]) => ({ version, nodes: nodeNames(its) }))
  return findingOf('releases', `all run ${versions[0]?.[0] ?? 'the same'}, level ${level}`, [
    ...(versions.length < 2
      ? []
      : [watchIssue({ code: 'mixed-releases', releases }, 'upgrade the older ones too, managers first')]),
    ...nodeIssues(
      nodes.filter((node) => softwareOf(node) === undefined),
      'nodes-not-registered',
      'see nodes',
      unknownIssue,
    ),
    ...(holders.length === 0
      ? []
      : [watchIssue({ code: 'level-held', level }, 'skein level release, once you no longer need to downgrade')]),
  ])
}

function findCertificates(context: DoctorContext): Finding {
  const { authority, nodes, nowMs } = context
  const leftMs = ({ certificateEnds }: Node): number => (certificateEnds?.getTime() ?? Number.POSITIVE_INFINITY) - nowMs
  const expired = nodes.filter((node) => leftMs(node) < 0)
  const renewing = nodes.filter(({ id }) => authority.waitingFor.includes(id))
  return findMeasured(context, {
    check: 'certificates',
    fine: (least) =>
      `the first expires in ${formatRoundedDuration(nodes.reduce((first, node) => Math.min(first, leftMs(node)), least))}`,
    without: 'none is shown',
    more: [
      ...nodeIssues(expired, 'certificates-expired', lockedOutRemedy),
      ...nodeIssues(renewing, 'renewal-pending', 'wait for it (skein ca show)'),
      ...routeIssues(authority),
    ],
  })
}

function routeIssues({ routes = [] }: CertificateAuthority): readonly CheckIssue[] {
  const remedies = {
    acme: 'fix the cause, then order again with skein certificate renew',
    secret: 'name a new secret in the route',
  }
  return (['acme', 'secret'] as const).flatMap((source) => {
    const problems = routes.flatMap((each) => (each.source === source ? (each.problem ?? []) : []))
    return problems.length === 0 ? [] : [watchIssue({ code: 'route-certificates', details: problems }, remedies[source])]
  })
}

function findClocks(context: DoctorContext): Finding {
  const missing = context.nodes.filter(({ load }) => load !== undefined && hasHealthData(load) && load.clockAheadMs === undefined)
  return findMeasured(context, {
    check: 'clocks',
    fine: (most) => `within ${formatRoundedDuration(most)} of the leader's`,
    without: 'not compared yet',
    more: nodeIssues(missing, 'clocks-uncompared', 'try again in a minute', unknownIssue),
  })
}

function findSyncs(context: DoctorContext): Finding {
  return findMeasured(context, {
    check: 'log',
    fine: (most) => `written and synced within ${formatRoundedDuration(most)}`,
    without: 'nothing was written yet',
    more: nodeIssues(
      context.nodes.filter(({ load }) => isStalled(load)),
      'disks-stalled',
      stalledDiskRemedy,
    ),
  })
}

/** Blocked datagrams never prevent a stop. Peers fall back to their links and detect failures a little later. */
function findDatagrams(context: DoctorContext): Finding {
  const { nodes } = context
  const blocked = nodes.filter(({ load }) => load?.datagrams === false)
  const closed = undiallableNodes(context)
  const remedy = remedyUnlessLagging(blocked, (others) => {
    const [withoutTcp, withTcp] = [
      others.filter((each) => closed.includes(each)),
      others.filter((each) => !closed.includes(each)),
    ]
    const isAll = (some: typeof blocked): boolean => some.length === blocked.length
    return [
      withTcp.length > 0 && `open UDP port ${portsOf(withTcp)} ${isAll(withTcp) ? 'there' : `on ${namesOf(withTcp)}`}`,
      withoutTcp.length > 0 && `TCP is closed too${isAll(withoutTcp) ? '' : ` on ${namesOf(withoutTcp)}`}; see addresses`,
    ]
      .filter(Boolean)
      .join('; ')
  })
  if (blocked.length > 0) return findingOf('datagrams', '', nodeIssues(blocked, 'datagrams-blocked', remedy))
  const isUsed = nodes.some(({ load }) => load?.datagrams !== undefined)
  return findingOf('datagrams', isUsed ? 'they pass' : 'not used', unreportedIssues(nodes))
}

function findDisks(context: DoctorContext): Finding {
  return findMeasured(context, {
    check: 'disks',
    fine: (least) => `at least ${formatMemory(least)} free`,
    without: 'no node reports its free disk space',
  })
}

interface Measure {
  readonly check: keyof typeof hostMeasures
  /** Describes the worst value when all values are acceptable. */
  fine(worst: number): string
  /** The text used when nodes report health data, but none reports this value. */
  readonly without: string
  readonly more?: readonly CheckIssue[]
}

/** Compares one metric of every node with its `watch` and `stop` thresholds. `badness` says whether high or low values are bad. */
function findMeasured({ nodes, next, nowMs }: DoctorContext, { check, fine, without, more = [] }: Measure): Finding {
  const measure: HostMeasure = hostMeasures[check]
  const { badness, value, describe } = measure
  const sign = badness === 'high' ? 1 : -1
  const measured = nodes
    .flatMap((node) => {
      const its = node.load && value(node.load, nowMs)
      return node.load === undefined || its === undefined ? [] : [{ node, load: node.load, value: its }]
    })
    .sort((a, b) => sign * (b.value - a.value))
  const bad = measured.filter((each) => reachesThreshold(measure, each.value, 'watch'))
  // A peer needs no space on the engine's disk to start again.
  const ownValue = (each: (typeof bad)[number]) => (check === 'disks' ? (each.load.diskFreeBytes ?? Infinity) : each.value)
  const isStop = bad.some(
    (each) => reachesThreshold(measure, ownValue(each), 'stop') && (each.node.role === 'manager' || each.node.id === next),
  )
  const details = bad.map((each) => `${each.node.name} ${describe(each.value, each.load)}`)
  const reason = { code: 'limit-exceeded', nodes: bad.map(({ node }) => node.name), details } as const
  const advise = (some: readonly Node[]) =>
    some.length === bad.length ? measure.remedy : `for ${namesOf(some)}, ${measure.remedy}`
  const affected = bad.map(({ node }) => node)
  const remedy = check === 'log' ? remedyUnlessLagging(affected, advise) : measure.remedy
  const issues: CheckIssue[] = bad.length === 0 ? [] : [{ state: isStop ? 'stop' : 'watch', reason, remedy }]
  const [worst] = measured
  const concerned = check === 'log' ? nodes.filter(({ role }) => role === 'manager') : nodes
  return findingOf(check, worst === undefined ? without : fine(worst.value), [...issues, ...unreportedIssues(concerned), ...more])
}

/** Nodes that are down are skipped, because the `nodes` check reports them. */
function unreportedIssues(nodes: readonly Node[]): readonly CheckIssue[] {
  const up = nodes.filter(({ state }) => state !== 'down')
  const unreported = up.filter(({ load }) => load === undefined || !hasHealthData(load))
  if (unreported.length === up.length) return [unknownIssue({ code: 'no-measurements' }, 'see nodes')]
  return nodeIssues(unreported, 'nodes-unmeasured', 'see nodes', unknownIssue)
}

/** Whether the load includes health data, which always has the certificate's expiry. Very long node lists omit it for workers. */
function hasHealthData({ certificateEnds }: NodeLoad): boolean {
  return certificateEnds !== undefined
}
