import type { NodeId } from '../../base/ids.js'
import { addressOf } from './member.js'
import type { SwimState } from './shared-state.js'

/**
 * Tracks for the SWIM failure detector which members accept incoming connections. Only for those does a refused connection
 * indicate a dead process. A peer behind NAT or a firewall may always refuse, so each member's address is tested once while we
 * have a link (an established connection) to it.
 */
export class Dialability {
  readonly #local: SwimState
  /** The address at which each member accepted a connection. */
  readonly #acceptedAt = new Map<NodeId, string>()
  /** The address tested during each member's current link. */
  readonly #tried = new Map<NodeId, string>()

  constructor(local: SwimState) {
    this.#local = local
  }

  /** Whether the member's current address is known to accept connections. */
  isDialable(id: NodeId): boolean {
    const address = this.#acceptedAt.get(id)
    return address !== undefined && address === this.#addressOf(id)
  }

  /** Tests whether a linked member can be dialled, once per link and address. */
  check(id: NodeId): void {
    const { links, table } = this.#local
    const member = links.has(id) ? table.get(id) : undefined
    const address = member && addressOf(member)
    if (member === undefined || address === undefined) return
    if (this.#acceptedAt.get(id) === address || this.#tried.get(id) === address) return
    this.#tried.set(id, address)
    // Opens a test connection. `accepted` is called if it succeeds.
    this.#local.triage(member)
  }

  /** Records an accepted connection. A seed accepts before its advertised address is known. */
  accepted(id: NodeId, address = this.#addressOf(id)): void {
    if (address !== undefined) this.#acceptedAt.set(id, address)
  }

  linkEnded(id: NodeId): void {
    this.#tried.delete(id)
  }

  /** The member is alive although our connection was refused, so its address does not currently lead to it. */
  refuted(id: NodeId): void {
    this.#acceptedAt.delete(id)
  }

  prune(): void {
    const { table } = this.#local
    for (const known of [this.#acceptedAt, this.#tried])
      for (const id of known.keys()) if (table.get(id) === undefined) known.delete(id)
  }

  #addressOf(id: NodeId): string | undefined {
    const member = this.#local.table.get(id)
    return member && addressOf(member)
  }
}
