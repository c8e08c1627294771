/**
 * Allocates the addresses of routed networks, in which containers on different nodes reach each other through WireGuard. Every
 * manager applies these changes. Pure.
 *
 * A network's subnet is divided into blocks, each owned by one node. When a block is withdrawn, nodes may still have routes to it
 * until they report a `confirmed` store version at or after the withdrawal.
 */

import { assert } from '../../../../base/assert.js'
import { SkeinError } from '../../../../base/errors.js'
import { natural, string } from '../../../../base/wire/decode.js'
import {
  type AddressBlock,
  allocateAddress,
  blockIndexOf,
  blocksToWithdraw,
  isActive,
} from '../../../../model/routed/allocate.js'
import type { RoutedNode } from '../../../../model/routed/plan.js'
import { isTerminal, type Task } from '../../../../model/tasks/task.js'
import type { RoutedNetwork } from '../../../../model/traffic/network.js'
import { formatIPv4, subnetOf } from '../../../../model/traffic/subnet.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { effectiveOrderOf } from '../service/update-order.js'
import { addressSpaceOf, routedNetworksOf, unconfirmedNodes } from './queries.js'
import { blockKey, leaseKey, routedReport } from './rows.js'
import { brokenTunnelsOf } from './tunnels.js'

export const routedOps = {
  /** Sets the range from which new networks get their subnets. Existing networks keep theirs. */
  'routed.pool': operation({ fields: { routedPool: string } }, (draft, { routedPool }) => {
    const { cluster } = draft.tables
    if (cluster !== undefined)
      draft.write({ kind: 'cluster', key: '', record: { ...cluster, routedPool, version: draft.version } })
  }),
  /** Stores a node's WireGuard status: its key, the nodes that it cannot reach, and the store version that it has confirmed. */
  'routed.report': operation({ isAnonymous: true, fields: { node: string, report: routedReport } }, (draft, { node, report }) => {
    const { tables } = draft
    if (tables.node(node) === undefined) return
    rejectDuplicateKey(draft, node, report.publicKey)
    recordOutages(draft, node)
    const was = tables.routedNode(node)
    // Workers are not trusted. One must not confirm a withdrawal that has yet to happen.
    writeNode(draft, { ...was, node, report: { ...report, confirmed: Math.min(report.confirmed, draft.version) } })
    forgetRemovedNetworks(draft)
  }),
  /** Skips a network that is not routed. */
  'routed.mtu': operation({ fields: { id: string, mtu: natural } }, (draft, { id, mtu }) => {
    const { tables, atMs, version } = draft
    const network = tables.routedNetwork(id)
    if (network !== undefined)
      draft.write({ kind: 'network', key: id, record: { ...network, routedMtu: mtu, updatedAtMs: atMs, version } })
  }),
}

/** False if the node lacks an address on one of the task's routed networks. */
export function canClaimAddresses({ tables }: StoreDraft, task: Task, node: string): boolean {
  return networksOfTask(tables, task).every(
    (network) =>
      inheritedAddress(tables, task, node, network) !== undefined ||
      allocateAddress(addressSpaceOf(tables, network), node, task) !== undefined,
  )
}

/** Returns the task with its addresses. Call `canClaimAddresses` first. */
export function claimAddresses(draft: StoreDraft, task: Task, node: string): Task {
  const networks = networksOfTask(draft.tables, task)
  if (networks.length === 0) return task
  const addresses: Record<string, string> = {}
  for (const network of networks)
    addresses[network.id] = inheritedAddress(draft.tables, task, node, network) ?? leaseAddress(draft, task, node, network)
  return { ...task, addresses }
}

/**
 * Call once, after the task's end or deletion was written. Its container may outlive it, but only the same node can get the
 * address again, and that node starts no container until the address is free.
 */
export function releaseAddresses(draft: StoreDraft, task: Task): void {
  const { node = '', service, slot, addresses = {} } = task
  const others = liveTasksInSlot(draft.tables, task, node)
  for (const [id, address] of Object.entries(addresses)) {
    const network = draft.tables.routedNetwork(id)
    if (network === undefined || others.some((other) => other.addresses?.[id] === address)) continue
    const record = { network: id, node, address: subnetOf(`${address}/32`).first, service, slot, releasedAt: draft.version }
    draft.write({ kind: 'routedAddress', key: leaseKey(record), record })
    withdrawEmptyBlocks(draft, network)
  }
}

/** Call after a routed network's record was deleted. */
export function withdrawNetwork(draft: StoreDraft, network: string): void {
  withdrawAll(draft, draft.tables.routedBlocks(network))
}

/** Call after a node's record was deleted. The other nodes then drop its WireGuard key. */
export function withdrawNode(draft: StoreDraft, node: string): void {
  if (draft.tables.routedNode(node) !== undefined) draft.write({ kind: 'routedNode', key: node, record: undefined })
  withdrawAll(
    draft,
    draft.tables.routedBlocks().filter((block) => block.node === node),
  )
}

/**
 * Called when the cluster is recovered from one manager, which may lack the last allocations. No block changes its owner until
 * every node has confirmed this version.
 */
export function freezeBlocks(draft: StoreDraft): void {
  for (const record of draft.tables.routedNodes()) writeNode(draft, { ...record, recoveredAt: draft.version })
}

/**
 * A stop-first successor is assigned before its predecessor has ended. On the same node they share the address, because clustered
 * servers remember each other by it. The node starts the successor only once the older container has exited.
 */
function inheritedAddress(tables: StoreDraft['tables'], task: Task, node: string, { id }: RoutedNetwork): string | undefined {
  const holders = liveTasksInSlot(tables, task, node).filter(({ addresses }) => addresses?.[id] !== undefined)
  const incumbent = holders.find(({ desired }) => desired === 'running')
  if (holders.length === 0 || (incumbent !== undefined && task.desired === 'running')) return undefined
  const service = tables.service(task.service)
  const spec = service && tables.spec(service.id, service.specVersion)
  // With start-first, even a task that waits may later run beside a canary, or beside a task that drains its connections.
  if (service === undefined || spec === undefined || effectiveOrderOf(tables, service, spec) === 'start-first') return undefined
  return (incumbent ?? holders.at(-1))?.addresses?.[id]
}

function liveTasksInSlot(tables: StoreDraft['tables'], { service, slot }: Task, node: string): readonly Task[] {
  return [...tables.tasksOfSlot(service, slot)].filter((task) => task.node === node && !isTerminal(task.observed))
}

function leaseAddress(draft: StoreDraft, task: Task, node: string, network: RoutedNetwork): string {
  const allocation = allocateAddress(addressSpaceOf(draft.tables, network), node, task)
  assert(allocation !== undefined, 'an address is claimed only where one is free')
  const { address, newBlock } = allocation
  if (newBlock !== undefined) grant(draft, { network: network.id, subnet: network.routedSubnet, index: newBlock, node })
  const record = { network: network.id, node, address, service: task.service, slot: task.slot }
  draft.write({ kind: 'routedAddress', key: leaseKey(record), record })
  withdrawEmptyBlocks(draft, network)
  return formatIPv4(address)
}

function networksOfTask(tables: StoreDraft['tables'], { service, specVersion }: Task): readonly RoutedNetwork[] {
  return routedNetworksOf(tables, tables.hasRoutedNetworks ? tables.spec(service, specVersion)?.task : undefined)
}

/** WireGuard identifies a peer by its key, so a second node with that key would take over the first node's traffic. */
function rejectDuplicateKey({ tables }: StoreDraft, node: string, publicKey: string): void {
  const owner = tables.routedNodes().find((other) => other.node !== node && other.report.publicKey === publicKey)
  if (owner === undefined) return
  const name = tables.node(owner.node)?.name ?? owner.node
  const message = `node ${name} already has this WireGuard key; join this node again with an empty directory`
  throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'node', name })
}

/** Call before the node's report changes. If that ends an outage, both of its nodes then have the time of its end. */
function recordOutages(draft: StoreDraft, node: string): void {
  const { tables, atMs } = draft
  for (const { id: network } of tables.routedNetworks()) {
    const pairs = brokenTunnelsOf(tables, network).map(({ nodes }) => nodes.map(({ id }) => id))
    for (const id of new Set(pairs.filter((pair) => pair.includes(node)).flat())) {
      const record = tables.routedNode(id)
      if (record !== undefined) writeNode(draft, { ...record, reconnectedAtMs: { ...record.reconnectedAtMs, [network]: atMs } })
    }
  }
}

function writeNode(draft: StoreDraft, record: RoutedNode): void {
  draft.write({ kind: 'routedNode', key: record.node, record })
}

function grant(draft: StoreDraft, block: AddressBlock): void {
  const was = draft.tables.routedBlocks(block.network).find(({ index }) => index === block.index)
  if (was !== undefined && was.node !== block.node) forgetAddresses(draft, was)
  draft.write({ kind: 'routedBlock', key: blockKey(block), record: block })
}

/** Takes empty blocks back from their nodes, but only once the subnet has no spare block left. */
function withdrawEmptyBlocks(draft: StoreDraft, network: RoutedNetwork): void {
  for (const block of blocksToWithdraw(addressSpaceOf(draft.tables, network))) withdraw(draft, block)
}

function withdrawAll(draft: StoreDraft, blocks: readonly AddressBlock[]): void {
  for (const block of blocks) {
    forgetAddresses(draft, block)
    if (isActive(block)) withdraw(draft, block)
  }
  forgetRemovedNetworks(draft)
}

function withdraw(draft: StoreDraft, block: AddressBlock): void {
  draft.write({ kind: 'routedBlock', key: blockKey(block), record: { ...block, withdrawnAt: draft.version } })
}

function forgetAddresses(draft: StoreDraft, { network, subnet, node, index }: AddressBlock): void {
  for (const lease of draft.tables.routedAddresses(network, node))
    if (blockIndexOf(subnetOf(subnet), lease.address) === index)
      draft.write({ kind: 'routedAddress', key: leaseKey(lease), record: undefined })
}

/**
 * Frees the subnet of a removed network once its nodes have confirmed. After the last routed network, the nodes' reports are
 * deleted too.
 */
function forgetRemovedNetworks(draft: StoreDraft): void {
  const { tables } = draft
  for (const network of new Set(tables.routedBlocks().map((block) => block.network))) {
    const blocks = tables.network(network) === undefined ? tables.routedBlocks(network) : []
    if (unconfirmedNodes(tables, blocks).length > 0) continue
    for (const block of blocks) draft.write({ kind: 'routedBlock', key: blockKey(block), record: undefined })
  }
  if (tables.hasRoutedNetworks || tables.routedBlocks().length > 0) return
  for (const { node } of tables.routedNodes()) draft.write({ kind: 'routedNode', key: node, record: undefined })
}
