/**
 * Plans the next batch of deletions in a purge, which removes a namespace with everything in it, and decides which nodes' data
 * the purge must wait for. Pure.
 */

import { dayMs } from '../../base/clock.js'
import { nameKey } from '../../model/apps/lease.js'
import { jobStates } from '../../model/apps/queue.js'
import { loginScopeOf } from '../../model/data/image.js'
import { isActive } from '../../model/data/transfer.js'
import { engineDriverOf } from '../../model/nodes/driver-status.js'
import type { Node } from '../../model/nodes/node.js'
import { defaultNetwork } from '../../model/traffic/network.js'
import type { Op } from '../../protocol/store/command.js'
import { isInUse, nodeOfCopy } from '../../protocol/store/resources/transfer/queries.js'
import { namespaceOfData } from '../../protocol/store/resources/volume/queries.js'
import type { RowKind } from '../../protocol/store/rows.js'
import type { StoreView } from '../../protocol/store/view.js'
import { retireOp } from '../volumes/slots/plan.js'

/** A larger command would hold the event loop of every manager for more than a few milliseconds. */
const rowsPerCommand = 500

/** Returns no operation once its rows are gone. */
type Step = (view: StoreView, namespace: string, wallMs: number) => readonly Op[] | 'wait'

/**
 * What a purge does with each kind of row, in order. A new kind does not compile without a line here.
 * - `follows`: the row goes with a row of another kind, or with `namespace.remove`.
 * - `cluster`: the row belongs to no namespace, or outlives it.
 */
const handlingByKind: Readonly<Record<RowKind, Step | 'follows' | 'cluster'>> = {
  service: (view, namespace) => first(view.servicesIn(namespace)).map(({ id }) => ({ op: 'service.retire', id })),
  /** Moves, restores and snapshots of volumes. */
  transfer: (view, namespace) =>
    first([...view.transfers()].filter((each) => each.namespace === namespace)).map((each) =>
      isActive(each)
        ? { op: 'transfer.abandon', id: each.id, as: 'cancelled', reason: 'its namespace is removed' }
        : { op: 'transfer.forget', id: each.id },
    ),
  // One lease may have thousands of keys and jobs.
  lease: (view, namespace, wallMs) =>
    first(view.leases.ofTenant(namespace), 1).map(({ id }) => ({ op: 'lease.end', lease: id, namespace, wallMs })),
  tenantKey: (view, namespace) =>
    first(view.keys('', undefined, namespace)).map(({ key }) => ({ op: 'kv.delete', key, namespace })),
  queueSchedule: (view, namespace) =>
    first(view.queues.schedules.ofTenant(namespace)).map(({ queue, id }) => ({
      op: 'queue.unschedule',
      queue: view.queues.record(queue)?.name ?? queue,
      ids: [id],
      namespace,
    })),
  queueJob: (view, namespace) =>
    first(
      [...view.queues.allIn(namespace)].filter((queue) => view.queues.index(nameKey(queue)).size > 0),
      1,
    ).map(({ name }) => ({ op: 'queue.purge', queue: name, states: [...jobStates], count: rowsPerCommand, namespace })),
  machine: (view, namespace) => first(view.machines.allIn(namespace), 1).map(({ name }) => ({ op: 'machine.remove', name })),
  registry: (view, namespace) =>
    first([...view.registries()].filter((login) => loginScopeOf(login).namespace === namespace)).map(({ id }) => ({
      op: 'registry.logout',
      id,
    })),
  imageTag: (view, namespace) => first(view.imageTagsIn(namespace)).map(({ name }) => ({ op: 'image.untag', name, namespace })),
  // Each of these removals searches all services.
  secret: (view, namespace) => first(view.secretsIn(namespace), 20).map(({ id }) => ({ op: 'secret.remove', id })),
  config: (view, namespace) => first(view.configsIn(namespace), 20).map(({ id }) => ({ op: 'config.remove', id })),
  /** Volume snapshots, and other copies of data that no task uses. */
  spare: (view, namespace) =>
    first([...view.dataCopies()].filter((each) => each.namespace === namespace && !each.isDropped && !isInUse(view, each))).map(
      ({ id, kind }) => ({ op: 'spare.drop', id, kind }),
    ),
  task: (view, namespace) => (first(view.servicesOfTasksIn(namespace), 1).length > 0 ? 'wait' : []),
  network: (view, namespace) =>
    first(
      [...view.networksIn(namespace)].filter(({ name }) => name !== defaultNetwork.name),
      20,
    ).map(({ id }) => ({ op: 'network.remove', id })),
  // Retiring turns these volumes into snapshot records, which the `spare` step above then deletes. The controller has the nodes
  // delete all other volumes.
  volume: (view, namespace) =>
    first([...view.automaticVolumes()].filter(({ name }) => namespaceOfData(view, name) === namespace)).map((binding) =>
      retireOp(view, binding, { expires: true }),
    ),
  spec: 'follows',
  slot: 'follows',
  claim: 'follows',
  duty: 'follows',
  queue: 'follows',
  piece: 'follows',
  page: 'follows',
  blob: 'follows',
  release: 'follows',
  releasedSpec: 'follows',
  keptService: 'follows',
  stackFence: 'follows',
  stackNode: 'follows',
  accessKey: 'follows',
  event: 'follows',
  notice: 'follows',
  namespace: 'follows',
  cluster: 'cluster',
  counters: 'cluster',
  request: 'cluster',
  node: 'cluster',
  kv: 'cluster',
  audit: 'cluster',
  revokedKey: 'cluster',
  keyAnchor: 'cluster',
  webhook: 'cluster',
  hostCheck: 'cluster',
  disk: 'cluster',
  backupSchedule: 'cluster',
  routedNode: 'cluster',
  routedBlock: 'cluster',
  routedAddress: 'cluster',
  backupHistory: 'cluster',
}

/** Empty when only volumes can be left. `wait`: tasks are still stopping. */
export function nextPurgeOps(view: StoreView, namespace: string, wallMs: number): ReturnType<Step> {
  for (const handling of Object.values(handlingByKind)) {
    const ops = typeof handling === 'function' ? handling(view, namespace, wallMs) : []
    if (ops === 'wait' || ops.length > 0) return ops
  }
  return []
}

/** How long a purge waits for data on a node that is down. The cluster waits equally long for that node's tasks. */
const dataAwaitedMs = dayMs

/** True if a purge forgets the data on this node, because no engine will delete it. */
export function isDataAbandoned(view: StoreView, id: string, nowMs: number): boolean {
  const node = view.node(id)
  if (node === undefined) return true
  return node.state === 'down'
    ? nowMs - node.stateAtMs >= dataAwaitedMs
    : node.state === 'ready' && engineDriverOf(node) === undefined
}

/**
 * The nodes that still have data which no list of volumes shows: snapshots that are being deleted, and the last measured volumes
 * on a node that is not ready. A snapshot on a node that is down is not awaited, because its record outlasts the namespace.
 */
export function awaitedNodes(view: StoreView, namespace: string, nowMs: number): readonly Node[] {
  const isOwn = (name: string): boolean => namespaceOfData(view, name) === namespace
  const deleting = [...view.dataCopies()]
    .flatMap((copy) => (copy.isDropped && copy.names.some(isOwn) && nodeOfCopy(view, copy)) || [])
    .filter(({ state }) => state === 'ready')
  const away = volumeHolders(view, namespace, nowMs).filter(({ state }) => state !== 'ready')
  return [...new Set([...deleting, ...away])].filter(({ id }) => !isDataAbandoned(view, id, nowMs))
}

/** The nodes on which volumes of the namespace were measured, unless their data is given up. */
export function volumeHolders(view: StoreView, namespace: string, nowMs: number): readonly Node[] {
  return [...view.disks()]
    .filter(
      ({ node, sizes }) =>
        !isDataAbandoned(view, node, nowMs) && sizes.some(({ name }) => namespaceOfData(view, name) === namespace),
    )
    .flatMap(({ node }) => view.node(node) ?? [])
}

function first<Item>(items: Iterable<Item>, count = rowsPerCommand): readonly Item[] {
  const some: Item[] = []
  for (const item of items) if (some.push(item) === count) break
  return some
}
