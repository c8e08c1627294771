/**
 * The decisions of `skein server upgrade`: the order of the servers, whether a node can safely restart now, and which tasks
 * restart with it. A "hold" is a node label that stops the cluster's feature level from rising, so that servers can still return
 * to the old version. Pure.
 */
import { holdLabel } from '../../model/level.js'
import { type DialResult, evaluatePairs, failureTolerance } from '../../model/nodes/dials.js'
import { type LoadSignals, overloadRemedy } from '../../model/nodes/overload.js'
import { isStalled } from '../../model/nodes/stalled-disk.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import type { Finding } from '../../protocol/contract/insight/doctor.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { Service } from '../../protocol/contract/service-state.js'
import type { Status } from '../../protocol/contract/status.js'
import type { Task } from '../../protocol/contract/tasks.js'

type Member = Pick<Node, 'id' | 'name' | 'role' | 'raft' | 'state'> & { readonly load?: LoadSignals | undefined }

export interface UpgradeCheckInput {
  /** The node that is to restart. */
  readonly next: Member
  readonly nodes: readonly Member[]
  readonly status: Pick<Status, 'quorum' | 'stale'>
  readonly findings: readonly Finding[]
  /** The results of connection tests, run over SSH, from each server to the managers that stay up. */
  readonly dials: readonly DialResult[]
}

/**
 * The `doctor` checks that matter for the peer to rejoin, and for the other managers to keep working meanwhile. Containers and
 * backups are not affected by a restart.
 */
const restartChecks: readonly Finding['check'][] = ['quorum', 'nodes', 'addresses', 'certificates', 'clocks', 'log', 'disks']

/**
 * Why the node must not restart now. A check that `doctor` could not make on this node or on a manager is a blocker, unless
 * `dials` replace it.
 */
export function restartBlockers({ next, nodes, status: { quorum, stale }, findings, dials }: UpgradeCheckInput): string[] {
  // With fewer than three voters, restarting one always pauses writes, and the plan has said so. That is accepted if all are up.
  const isPauseAgreed = quorum.voters < 3 && quorum.reachable === quorum.voters && !stale
  const isBystander = (name: string) => name !== next.name && nodes.some((node) => node.name === name && node.role === 'worker')
  // Whether a `doctor` finding blocks the restart. The state `stop` means unsafe, and `unknown` that the check was incomplete.
  const blocksRestart = ({ check, state, unknown, reasons }: Finding): boolean => {
    // A slow log endangers only an election between several voters.
    if (!restartChecks.includes(check) || (check === 'log' && (!isVoter(next) || quorum.voters === 1))) return false
    if (state === 'stop') return !(check === 'quorum' && isPauseAgreed)
    if (!unknown || check === 'quorum' || check === 'addresses') return false
    return !reasons?.every((reason) => 'nodes' in reason && reason.nodes.every(isBystander))
  }
  const found = findings.filter(blocksRestart).map(({ check, text, remedy }) => `${check}: ${text}: ${remedy}`)
  if (!isVoter(next) || quorum.voters < 3) return found
  const nameOf = (id: string) => nodes.find((node) => node.id === id)?.name
  const staying = nodes
    .filter((node) => node.id !== next.id && isVoter(node) && node.state === 'ready' && !isStalled(node.load))
    .map(({ id }) => id)
  // The pairs of remaining voters with no working connection. Despite them, enough voters must be able to form a quorum.
  const pairs = Object.values(evaluatePairs(staying, dials)).flat()
  const cut = pairs.map((pair) => pair.map(nameOf).join(' and ')).join(', ')
  const hint = overloadRemedy(nodes.filter(({ id }) => pairs.flat().includes(id))) ?? "open the peers' port there"
  if (failureTolerance(quorum.voters, staying, pairs) < 0)
    found.push(cut === '' ? 'too few other managers are ready' : `no connection succeeds between ${cut}; ${hint}`)
  for (const { id, name } of nodes.filter(({ role }) => role === 'worker')) {
    const own = dials.filter(({ from }) => from === id)
    if (own.length > 0 && own.every(({ fault }) => fault !== undefined))
      found.push(`${name} can reach no manager but ${next.name}`)
  }
  return found
}

export function isVoter({ raft }: Pick<Node, 'raft'>): boolean {
  return raft === 'voter' || raft === 'leader'
}

/** Lower ranks come first: a step that was begun, a peer that is down, the followers, the workers, and then the leader. */
export function upgradeRank({ role, raft, state }: Member, isBegun: boolean): number {
  return [isBegun, state === 'down', role === 'manager' && raft !== 'leader', role === 'worker', true].indexOf(true)
}

/**
 * The hold label's value when an upgrade sets it. Every release reads `5.0` as a hold at feature level 5, while
 * `skein level hold` writes plain `5`. A later upgrade can therefore tell its own hold from the user's by the label alone.
 */
export function ownHold(level: number): string {
  return `${level}.0`
}

export function holderOf({ labels }: Pick<Node, 'labels'>): 'upgrade' | 'user' | undefined {
  return labels[holdLabel] === undefined ? undefined : /^\d+\.0$/.test(labels[holdLabel]) ? 'upgrade' : 'user'
}

/** A line for each task of the node that ends with its peer. */
export function restartedTasks(
  node: string,
  keepsTasks: boolean,
  tasks: readonly Task[],
  services: readonly Service[],
): string[] {
  return tasks.flatMap((task) => {
    const reason = task.node === node && restartReasonOf(task, keepsTasks, services)
    return reason ? `RESTART the task ${qualifiedName(task, task.name)}: ${reason}` : []
  })
}

/** Why the task ends with its peer, if it does. */
export function restartReasonOf(task: Task, keepsTasks: boolean, services: readonly Service[]): string | false {
  if (task.desired !== 'running' || !['starting', 'running'].includes(task.observed)) return false
  const isFenced = services.find(({ id }) => id === task.service)?.spec.task.selfFenceAfterMs !== undefined
  return task.image === undefined
    ? 'it is a process'
    : isFenced
      ? 'it fences itself'
      : !keepsTasks && 'the unit lacks --keep-tasks'
}

/** The services that serve with fewer tasks than before a step. The next step could take their last ones. */
export function degradedServices(before: readonly Service[], now: readonly Service[]): string[] {
  const serving = ({ running, ready = running }: Service) => ready
  return now.flatMap((service) => {
    const earlier = before.find(({ id, job }) => id === service.id && job === undefined)
    const wanted = Math.min(service.desired, earlier === undefined ? 0 : serving(earlier))
    return serving(service) < wanted ? `${qualifiedName(service, service.name)} has ${serving(service)} of ${wanted} tasks` : []
  })
}
