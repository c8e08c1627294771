/**
 * IP address management for routed networks, in which one subnet spans all nodes. Each node owns blocks of the subnet and its
 * tasks get addresses from them. Every manager runs this code while it applies the Raft log, so its results may change only with
 * a new feature level that all managers support.
 *
 * The upper half of the subnet holds each node's virtual addresses, to which service names resolve. The lower half is divided
 * into blocks. Block 0 is never routed: on each node it holds the gateway, and the containers that skein did not start.
 */
import { hashText, mixBits } from '../../base/hash.js'
import type { Subnet } from '../traffic/subnet.js'

/** A part of a subnet whose addresses only one node may use. */
export interface AddressBlock {
  readonly network: string
  /** The network's whole subnet. It stays reserved until the blocks of a removed network are gone. */
  readonly subnet: string
  readonly index: number
  readonly node: string
  /** The log index at which the node lost the block. Other nodes may still have routes to it. */
  readonly withdrawnAt?: number
}

/** An address that a task has or had. Its stop-first successors on the node share it. */
export interface AddressLease {
  readonly network: string
  readonly node: string
  /** An unsigned 32-bit integer. */
  readonly address: number
  readonly service: string
  readonly slot: number
  /** The log index at which its last task ended. Absent while the address is in use. */
  readonly releasedAt?: number
}

/** What allocation knows about one network. */
export interface AddressSpace {
  readonly subnet: Subnet
  readonly blocks: readonly AddressBlock[]
  /** All nodes have confirmed the withdrawals up to this log index. */
  readonly confirmedAt: number
  /** After a recovery from older state, a node may use blocks that the store has forgotten. No block changes owner until it reports. */
  readonly isFrozen: boolean
  leasesOf(node: string): readonly AddressLease[]
}

export interface AddressAllocation {
  readonly address: number
  /** The index of the block that the node must get first. */
  readonly newBlock?: number
}

/** Small subnets get small blocks, so that they still span several nodes. */
export function blockSizeOf({ size }: Subnet): number {
  return Math.min(32, Math.max(8, size / 128))
}

/** The number of blocks that nodes can own. Their indexes begin at 1. */
export function blockCountOf(subnet: Subnet): number {
  return subnet.size / 2 / blockSizeOf(subnet) - 1
}

export function blockRange(subnet: Subnet, index: number): Subnet {
  const size = blockSizeOf(subnet)
  return { first: subnet.first + index * size, size }
}

export function blockIndexOf(subnet: Subnet, address: number): number {
  return Math.floor((address - subnet.first) / blockSizeOf(subnet))
}

export function isActive({ withdrawnAt }: AddressBlock): boolean {
  return withdrawnAt === undefined
}

export function isInUse({ releasedAt }: AddressLease): boolean {
  return releasedAt === undefined
}

/**
 * A slot (one replica of a service) gets its last address on this node if that is free, because clustered servers remember each
 * other's addresses. Otherwise it gets the address that has been unused longest. Undefined if the node can get no address.
 */
export function allocateAddress(
  space: AddressSpace,
  node: string,
  task: Pick<AddressLease, 'service' | 'slot'>,
): AddressAllocation | undefined {
  const leases = new Map(space.leasesOf(node).map((lease) => [lease.address, lease]))
  const choose = (indexes: readonly number[]): number | undefined => {
    const releasedAt = (address: number): number => leases.get(address)?.releasedAt ?? 0
    const free = indexes
      .flatMap((index) => addressesIn(blockRange(space.subnet, index)))
      .filter((address) => !leases.has(address) || releasedAt(address) > 0)
      .sort((a, b) => releasedAt(a) - releasedAt(b) || a - b)
    const isOfSlot = (lease: AddressLease | undefined): boolean => lease?.service === task.service && lease.slot === task.slot
    return free.findLast((address) => isOfSlot(leases.get(address))) ?? free[0]
  }
  const address = choose(space.blocks.filter((block) => block.node === node && isActive(block)).map(({ index }) => index))
  if (address !== undefined) return { address }
  const newBlock = nextBlock(space, node)
  return newBlock === undefined ? undefined : { address: choose([newBlock]) as number, newBlock }
}

/** How many more addresses the node can get, if no other node takes a block first. */
export function capacityOf(space: AddressSpace, node: string): number {
  const { subnet, blocks, isFrozen } = space
  const unused = isFrozen ? 0 : blockCountOf(subnet) - blocks.length
  const available = blocks.filter((block) => (block.node === node && isActive(block)) || mayTake(space, node, block))
  return (unused + available.length) * blockSizeOf(subnet) - space.leasesOf(node).filter(isInUse).length
}

/** The empty blocks to take from their nodes. Nodes keep them until no spare block is left, so that routes seldom change. */
export function blocksToWithdraw({ subnet, blocks, leasesOf }: AddressSpace): readonly AddressBlock[] {
  if (blocks.filter(isActive).length < blockCountOf(subnet)) return []
  const leases = [...new Set(blocks.map(({ node }) => node))].flatMap((node) => leasesOf(node).filter(isInUse))
  const used = new Set(leases.map(({ address }) => blockIndexOf(subnet, address)))
  return blocks.filter(({ index }) => !used.has(index))
}

/** Another node's block is reused last, because a removed node that is partitioned may still run containers in it. */
function nextBlock(space: AddressSpace, node: string): number | undefined {
  const withdrawn = space.blocks
    .filter((block) => mayTake(space, node, block))
    .sort((a, b) => (a.withdrawnAt ?? 0) - (b.withdrawnAt ?? 0) || a.index - b.index)
  return withdrawn.find((block) => block.node === node)?.index ?? unusedBlock(space, node) ?? withdrawn[0]?.index
}

/** A node can always take its own block back, because any remaining route still leads to it. */
function mayTake({ confirmedAt, isFrozen }: AddressSpace, node: string, block: AddressBlock): boolean {
  return !isFrozen && block.withdrawnAt !== undefined && (block.node === node || block.withdrawnAt <= confirmedAt)
}

/** Each node searches from its own position. A manager that is put back to a VM snapshot then tends to repeat its choices. */
function unusedBlock({ subnet, blocks, isFrozen }: AddressSpace, node: string): number | undefined {
  const count = blockCountOf(subnet)
  if (isFrozen || blocks.length >= count) return undefined
  const taken = new Set(blocks.map(({ index }) => index))
  let index = (mixBits(hashText(node)) % count) + 1
  while (taken.has(index)) index = (index % count) + 1
  return index
}

function addressesIn({ first, size }: Subnet): readonly number[] {
  return Array.from({ length: size }, (_, offset) => first + offset)
}
