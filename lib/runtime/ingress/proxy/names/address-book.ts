/**
 * Allocates the virtual addresses of one Docker bridge: the IPs to which the names of services and tasks resolve inside its
 * containers. Pure.
 */
import { hashText, mixBits } from '../../../../base/hash.js'
import { formatIPv4, type Subnet } from '../../../../model/traffic/subnet.js'

/** An owner is a service's name or a task's id. The search starts at its hash, so a recreated service usually keeps its address. */
export class AddressBook {
  readonly #first: number
  readonly #count: number
  readonly #owners: Map<string, string>
  readonly #addresses: Map<string, string>

  /** @param owners By address, as an earlier proxy handed them out. Containers may still hold those addresses. */
  constructor(range: Subnet, owners: ReadonlyMap<string, string> = new Map()) {
    // Skip the first address, which is the source of connections that bypass the proxy, the second, which is the DNS server, and
    // the broadcast address.
    this.#first = range.first + 2
    this.#count = range.size - 3
    this.#owners = new Map(owners)
    this.#addresses = new Map([...owners].map(([address, owner]) => [owner, address]))
  }

  /** By address. */
  get owners(): ReadonlyMap<string, string> {
    return this.#owners
  }

  has(owner: string): boolean {
    return this.#addresses.has(owner)
  }

  /** Assigns an address on first use. Undefined if none is free. */
  addressOf(owner: string): string | undefined {
    const known = this.#addresses.get(owner)
    if (known !== undefined || this.#owners.size >= this.#count) return known
    for (let position = mixBits(hashText(owner)); ; position++) {
      const address = formatIPv4(this.#first + (position % this.#count))
      if (this.#owners.has(address)) continue
      this.#owners.set(address, owner)
      this.#addresses.set(owner, address)
      return address
    }
  }

  /** Assigns addresses in advance, but leaves half of the range for the owners that containers ask for. */
  reserve(owners: Iterable<string>): void {
    for (const owner of owners) if (this.#owners.size < this.#count / 2) this.addressOf(owner)
  }

  keepOnly(isRetained: (owner: string) => boolean): void {
    for (const [address, owner] of this.#owners) {
      if (isRetained(owner)) continue
      this.#owners.delete(address)
      this.#addresses.delete(owner)
    }
  }
}
