/**
 * Plans `skein server rm`: the steps for each leaving server, and the errors that block the removal, such as a volume whose data
 * is on (bound to) that server. The context is the cluster's saved credential and list of SSH targets. Pure.
 */

import { messageOf } from '../../base/errors.js'
import { parseHostPort } from '../../base/host-port.js'
import { commandText } from '../../base/text/command-text.js'
import { isSlotVolumeDisplayName } from '../../model/data/slot-volume.js'
import { clusterLabel, isPath, sourceOf } from '../../model/data/volume.js'
import type { SpareCopy } from '../../protocol/contract/data/transfers.js'
import type { Volume } from '../../protocol/contract/data/volumes.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { ServerPlan } from './fleet.js'
import type { ServerInfo } from './inspect.js'
import type { ServerRecord } from './records.js'
import { serverError } from './ssh.js'

/** A server that does not respond has a `failure` in place of `info`. One that is not in the cluster has no `node`. */
export interface LeavingServer extends ServerRecord {
  readonly failure: unknown
  /** Whether the context names it. */
  readonly isKnown: boolean
}

export interface ServerRemoval {
  readonly leavers: readonly LeavingServer[]
  /** Undefined if there is no cluster to ask. */
  readonly cluster: string | undefined
  readonly staying: readonly Node[]
  readonly volumes: readonly Pick<Volume, 'name' | 'namespace' | 'node' | 'isUnchanged' | 'binding' | 'copies'>[]
  /** The cluster's volume snapshots. */
  readonly copies: readonly Pick<SpareCopy, 'nodeName' | 'volumes'>[]
  readonly purge: boolean
  readonly force: boolean
}

export function removalBlockers(removal: ServerRemoval): unknown[] {
  return removal.leavers.flatMap((leaver) => {
    const { target, info, failure, node, isKnown } = leaver
    if (info === undefined && node === undefined && !isKnown) return [failure]
    const reason = messageOf(failure).replace(`${target}: `, '').replace(`${target} `, 'it ')
    if (info === undefined && !removal.force)
      return [serverError(target, 'unreachable', `${reason}; if the server is permanently lost, add --force`)]
    const other = info && otherClusterOf(info, removal.cluster, isKnown)
    if (other) return [serverError(target, 'other-cluster', `it is a node of the cluster ${other}; use that cluster's context`)]
    const message = 'its cluster cannot be asked which data --purge would delete; start the managers, or add --force'
    return isBlindPurge(removal) ? [serverError(target, 'data', message)] : boundDataBlockers(leaver, removal)
  })
}

/**
 * Whether `--purge` would delete data without the cluster being available to list it. A disabled unit is taken as a sign of an
 * interrupted removal, which has already passed the data check.
 */
function isBlindPurge({ cluster, leavers, purge, force }: ServerRemoval): boolean {
  return purge && !force && cluster === undefined && leavers.every(({ info, isKnown }) => isKnown && info?.unit?.isEnabled)
}

/** The directory that a removal has left behind may be deleted from any context. */
function otherClusterOf(
  { identity, unit, listeners }: ServerInfo,
  cluster: string | undefined,
  isKnown: boolean,
): string | undefined {
  const isRunning = unit?.isActive || listeners.some(({ port }) => port === parseHostPort(identity?.address ?? '')?.port)
  const isForeign =
    cluster === undefined ? isRunning && !isKnown : identity?.cluster !== cluster && (isRunning || unit !== undefined)
  return isForeign ? identity?.cluster : undefined
}

function boundDataBlockers({ target, node }: LeavingServer, { volumes, staying, force }: ServerRemoval): unknown[] {
  if (node === undefined || (force && (staying.length === 0 || node.state === 'down'))) return []
  // Among several nodes, only the user knows which one the service's constraints and other members allow.
  const [only, ...others] = staying.filter(({ state, availability }) => state === 'ready' && availability === 'active')
  const to = others.length === 0 ? only : undefined
  const hintOf = ({ name, namespace }: ServerRemoval['volumes'][number]): string => {
    const command = (...args: string[]) =>
      commandText(['skein', 'volume', ...args, ...(namespace ? ['--namespace', namespace] : [])])
    if (node.state === 'down') return `restore it from a snapshot with ${command('restore', name)}, or add --force`
    if (staying.length === 0)
      return `no server is left for it; add --force, which keeps the data unless you add --purge, or delete it with ${command('rm', name)}`
    return `move it first: ${command('move', name, '--to', to?.name ?? 'NODE')}`
  }
  // `binding` is set only for a volume that skein has bound by itself, such as a database in an image's VOLUME. That moves with
  // the drain, and blocks no removal.
  return boundTo(node, volumes)
    .filter(({ binding }) => binding === undefined)
    .map((each) => serverError(target, 'data', `${each.name} has its data there; ${hintOf(each)}`))
}

/** The volumes whose data is on the node, except copies of uploaded files that no task has changed. */
function boundTo(node: Node | undefined, volumes: ServerRemoval['volumes']): ServerRemoval['volumes'] {
  return volumes.filter((volume) => node !== undefined && volume.node === node.id && !volume.isUnchanged)
}

/** In a context that lacks its node's id, a dead server under an ssh alias cannot be matched. Its node then keeps its vote. */
export function warningsOf({ leavers, staying }: ServerRemoval): string[] {
  const unmatched = leavers.filter(({ node, info }) => node === undefined && info?.identity === undefined)
  const targets = unmatched.map(({ target }) => target).join(' or ')
  const dead = targets === '' ? [] : staying.filter(({ state }) => state === 'down')
  return [
    ...leavers.flatMap(({ target, info }) => (info === undefined ? `${target} still has skein and its data` : [])),
    ...dead.map(({ name }) => `node ${name} is down, and stays in the cluster; if it was ${targets}, run skein node rm ${name}`),
  ]
}

/** The workers that replace leaving managers: up to three managers, or one in a cluster of fewer servers. */
export function successorsOf({ leavers, staying }: ServerRemoval): readonly Node[] {
  const managers = staying.filter(({ role }) => role === 'manager').length
  const workers = staying.filter(({ role, state, address }) => role === 'worker' && state === 'ready' && address !== '')
  const wanted = managers + workers.length >= 3 ? 3 : 1
  return leavers.some(({ node }) => node?.role === 'manager') ? workers.slice(0, Math.max(0, wanted - managers)) : []
}

/** @param notes What the cluster's own checks have found. */
export function removalPlan(removal: ServerRemoval, notes: readonly string[] = []): ServerPlan {
  const { leavers, cluster, staying, copies } = removal
  const successors = successorsOf(removal).map(({ name }) => ({ target: name, steps: ['become a manager'] }))
  const managers = staying.filter(({ role }) => role === 'manager').length + successors.length
  const copied = copies
    .filter(({ nodeName }) => leavers.some(({ node }) => node?.name === nodeName))
    .flatMap(({ volumes }) => volumes)
  const ending = cluster === undefined ? 'uninstall skein' : `delete the cluster ${cluster}, with all its services`
  return {
    summary: staying.length > 0 ? `leave the cluster ${cluster}` : ending,
    servers: [...successors, ...leavers.map((leaver) => ({ target: leaver.target, steps: [...stepsOf(leaver, removal)] }))],
    notes: [
      ...notes,
      ...(managers === 2 ? ['two managers are left, and writes need both; add a server, or demote one'] : []),
      ...[...new Set(copied)].map(
        (name) => `the cluster loses a snapshot of ${name}; skein volume snapshot create takes another`,
      ),
    ],
  }
}

function* stepsOf({ info, node }: LeavingServer, { cluster, staying, purge, volumes }: ServerRemoval): Generator<string> {
  const moving = node?.state === 'down' ? '' : `move its tasks (${node?.tasks}) and stored images away, and `
  if (node && staying.length > 0) yield `${moving}remove the ${node.role} ${node.name}`
  for (const { name, copies, binding } of boundTo(node, volumes)) {
    if (binding !== undefined && moving !== '' && staying.length > 0) {
      yield `move the data of ${name} to another server`
      continue
    }
    // A purge spares the volumes that Compose or an earlier cluster created.
    const isAdopted = copies.some((each) => each.node === node?.id && each.labels[clusterLabel] !== cluster)
    const isDeleted =
      purge &&
      info !== undefined &&
      (isPath(sourceOf(name)) && !isSlotVolumeDisplayName(name) ? name.startsWith(`${info.dir}/`) : !isAdopted)
    yield `${isDeleted ? 'DELETE' : 'LEAVE BEHIND'} the data of ${name}`
  }
  if (info === undefined) return yield 'forget it; it is not responding'
  yield 'stop the peer, and uninstall skein with its ufw rules; Docker stays'
  yield `${purge ? 'DELETE' : 'keep'} ${info.dir}, /etc/skein.env, and the cluster's volumes on this server`
}
