/** IPv4 subnets as ranges of numbers. Pure. */
import { isIPv4 } from 'node:net'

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

export function formatIPv4(address: number): string {
  return [24, 16, 8, 0].map((shift) => (address >>> shift) & 255).join('.')
}

export function formatSubnet({ first, size }: Subnet): string {
  return `${formatIPv4(first)}/${32 - Math.log2(size)}`
}

export function overlaps(a: Subnet, b: Subnet): boolean {
  return a.first < b.first + b.size && b.first < a.first + a.size
}
