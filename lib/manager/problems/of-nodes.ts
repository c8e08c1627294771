/** Finds the problems of the quorum, of nodes and of their hosts. Pure. */

import { driverTroubles } from '../../model/driver-status.js'
import { type HostMeasure, hostMeasures, isPast, listOf, span } from '../../model/host-measures.js'
import { findLevel, softwareOf } from '../../model/level.js'
import { isEphemeralWorker, type Node } from '../../model/node.js'
import { type Facts, type Found, joined, nodeProblemId } from './facts.js'

/** A new leader needs a moment to hear from every node. */
const newLeaderMs = 3_000

/** By node id, the nodes that do not answer or cannot run all tasks. */
export function findNodes(facts: Facts): ReadonlyMap<string, Found> {
  const found = new Map<string, Found>()
  for (const node of facts.view.nodes()) {
    const problem = ofNode(facts, node)
    if (problem !== undefined) found.set(node.id, problem)
  }
  return found
}

function ofNode(facts: Facts, node: Node): Found | undefined {
  const { id, name, state, message, stateAtMs } = node
  const isManager = node.role === 'manager'
  const common = { id: nodeProblemId(id), kind: 'node', severity: 'warning', node: id } as const
  const subject = `${isManager ? 'Manager' : 'Node'} ${name}`
  const isSilent = facts.isSilent(node)
  const isUnheard = state === 'unknown' && facts.nowMs - stateAtMs < newLeaderMs
  if ((state === 'ready' || isUnheard) && !isSilent) {
    const detail = driverTroubles(node)
    const remedy = `mend that on ${name}; skein doctor --host ${name} checks it again`
    const isWarning = Object.values(node.description?.driverStatus ?? {}).some(({ warning }) => warning === detail)
    const title = `${subject} ${isWarning ? 'cannot look after its tasks' : 'cannot run containers properly'}`
    return detail === undefined ? undefined : { ...common, title, detail, remedy }
  }
  const { voters, reachable } = facts.quorum
  const isLast = isManager && facts.leaderlessSinceMs === undefined && reachable < voters && 2 * (reachable - 1) <= voters
  const hasRecord = state !== 'ready' && !isUnheard
  return {
    ...common,
    ...(isLast && { severity: 'critical' }),
    title: `${subject} ${state === 'down' ? 'is down' : 'does not answer'}`,
    detail: joined(hasRecord && message, isLast && 'the loss of one more manager stops all changes'),
    remedy:
      state === 'down'
        ? `start the peer on ${name} again; if the host is gone for good, run skein node rm ${name}`
        : `check the peer, the host and the network of ${name}`,
    ...(hasRecord ? { sinceMs: stateAtMs } : { graceMs: facts.leaderlessSinceMs === undefined ? newLeaderMs : 0 }),
    ...(isManager && isSilent && { causes: ['quorum'] }),
    // A drained worker was stopped on purpose, and an ephemeral one is not expected back.
    isOnlyCause: state === 'down' && !isManager && (node.availability === 'drain' || isEphemeralWorker(node)),
    isLive: isSilent,
  }
}

export function findQuorum(facts: Facts): readonly Found[] {
  const { view, self, leaderlessSinceMs: sinceMs, quorum } = facts
  if (sinceMs === undefined) return []
  const silent = [...view.nodes()].filter((node) => node.role === 'manager' && facts.isSilent(node)).map(({ name }) => name)
  const names = silent.sort().join(', ')
  const needed = Math.floor(quorum.voters / 2) + 1
  const isLost = quorum.reachable < needed
  const own = view.node(self)?.name ?? self
  const hasSleepers = [...view.services()].some(({ autoscaled }) => autoscaled?.replicas === 0)
  const who = silent.length === 0 ? '' : `: ${names} ${silent.length === 1 ? 'does' : 'do'} not answer`
  return [
    {
      id: 'quorum',
      kind: 'quorum',
      severity: 'critical',
      title: `${isLost ? 'The cluster has no quorum' : 'The cluster has no leader'}${who}`,
      detail: `${own} reaches ${quorum.reachable} of ${quorum.voters} managers, and needs ${needed}; running tasks go on, but nothing can be changed or replaced${hasSleepers ? ', and sleeping services cannot wake' : ''}`,
      remedy: isLost
        ? `bring back ${names || 'the other managers'}, or mend the network of ${own}; if they are lost for good, see skein raft recover`
        : "if no election succeeds within seconds, check the managers' network, disks and logs",
      sinceMs,
      isLive: true,
    },
  ]
}

/** A busy moment of the host raises the average time of a sync, and only later writes lower it again. */
const slowLogMs = { watch: 300_000, stop: 30_000 } as const

const measureTitles = {
  certificates: (name: string) => `The certificate of ${name} is not renewed`,
  clocks: (name: string) => `The clock of ${name} is wrong`,
  log: (name: string) => `The disk of ${name} is slow`,
  disks: (name: string) => `The disk of ${name} is nearly full`,
} as const

/** What `doctor` finds: the figures that nodes report, and the last check of each host. */
export function* findHosts(facts: Facts, troubled: ReadonlyMap<string, Found>): Generator<Found> {
  for (const node of facts.view.nodes()) {
    if (node.state === 'down' || facts.isSilent(node)) continue
    const { id, name, address } = node
    const about = (check: string) => ({ id: `host/${id}/${check}`, kind: 'host', severity: 'warning', node: id }) as const
    const load = facts.load(id)
    for (const check of Object.keys(hostMeasures) as (keyof typeof hostMeasures)[]) {
      const measure: HostMeasure = hostMeasures[check]
      const value = load && measure.value(load, facts.wallMs)
      if (load === undefined || value === undefined || !isPast(measure, value, 'watch')) continue
      yield {
        ...about(check),
        ...(isPast(measure, value, 'stop') && { severity: 'critical' }),
        title: measureTitles[check](name),
        detail: `${name} ${measure.words(value, load)}`,
        remedy: measure.remedy,
        ...(check === 'log' && { graceMs: slowLogMs[isPast(measure, value, 'stop') ? 'stop' : 'watch'] }),
        isLive: true,
      }
    }
    // A node whose neighbours are all silent cannot tell them from a firewall.
    if (load?.datagrams === false && troubled.size === 0)
      yield {
        ...about('datagrams'),
        title: `Datagrams are blocked at ${name}`,
        detail: 'failures are detected a little later',
        remedy: `open UDP port ${address.slice(address.lastIndexOf(':') + 1)} there, as TCP is`,
      }
    const last = facts.view.hostCheck(id)
    if (last === undefined) continue
    yield {
      ...about('check'),
      title: `The host of ${name} fails the check of ${[...new Set(last.findings.map(({ check }) => check))].join(' and ')}`,
      detail: joined(
        ...last.findings.map(({ text }) => text),
        `checked ${span(Math.max(1_000, facts.nowMs - last.checkedAtMs))} ago`,
      ),
      remedy: joined(...last.findings.map(({ remedy }) => remedy)),
      sinceMs: last.sinceMs,
      checkedAt: new Date(last.checkedAtMs),
      causes: [nodeProblemId(id)],
    }
  }
}

export function findReleases({ view }: Facts): readonly Found[] {
  const byVersion = new Map<string, string[]>()
  for (const node of view.nodes()) {
    const version = node.state === 'down' ? undefined : softwareOf(node)?.version
    if (version !== undefined && !byVersion.get(version)?.push(node.name)) byVersion.set(version, [node.name])
  }
  const common = { id: 'releases', kind: 'releases', severity: 'warning' } as const
  if (byVersion.size > 1) {
    const detail = joined(...[...byVersion].map(([version, names]) => `${version} on ${listOf(names.sort())}`).sort())
    return [
      { ...common, title: 'The nodes run different releases', detail, remedy: 'upgrade the older ones too, managers first' },
    ]
  }
  const level = findLevel(view.cluster, view.nodes())
  if (level.type !== 'stay' || !level.because.some(({ why }) => why === 'held')) return []
  const remedy = 'run skein level release, when no older release is to return'
  return [{ ...common, title: `Level ${level.level} is held`, detail: 'newer features are refused', remedy }]
}
