/** IPv4 subnets as ranges of numbers. Pure. */
import { isIPv4 } from 'node:net'
import { assert } from '../../base/assert.js'
import { hashText, mixBits } from '../../base/hash.js'

/** A range of IPv4 addresses. */
export interface Subnet {
  /** The first address, as an unsigned 32-bit integer. */
  readonly first: number
  /** The number of addresses, a power of two. */
  readonly size: number
}

/** Parses `10.0.0.0/24`, ignoring host bits. Returns undefined for anything else, including IPv6. */
export function parseSubnet(text: string): Subnet | undefined {
  const [, address = '', prefix] = /^(.{7,15})\/(\d\d?)$/.exec(text) ?? []
  if (!isIPv4(address) || Number(prefix) > 32) return undefined
  const size = 2 ** (32 - Number(prefix))
  const number = address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0)
  return { first: number - (number % size), size }
}

/** Like `parseSubnet`, for text that has already been validated. */
export function subnetOf(text: string): Subnet {
  const subnet = parseSubnet(text)
  assert(subnet !== undefined, 'a stored subnet is valid')
  return subnet
}

export function formatIPv4(address: number): string {
  return [24, 16, 8, 0].map((shift) => (address >>> shift) & 255).join('.')
}

export function formatSubnet({ first, size }: Subnet): string {
  return `${formatIPv4(first)}/${32 - Math.log2(size)}`
}

export function subnetsOverlap(a: Subnet, b: Subnet): boolean {
  return a.first < b.first + b.size && b.first < a.first + a.size
}

/** The first free subnet from a position that depends on `name`, so that a network usually gets the same subnet again. */
export function freeSubnet(pools: readonly Subnet[], taken: readonly Subnet[], name: string, size: number): Subnet | undefined {
  const start = mixBits(hashText(name))
  for (const pool of pools) {
    const count = pool.size / size
    for (let step = 0; step < count; step++) {
      const subnet = { first: pool.first + ((start + step) % count) * size, size }
      if (!taken.some((other) => subnetsOverlap(subnet, other))) return subnet
    }
  }
  return undefined
}
