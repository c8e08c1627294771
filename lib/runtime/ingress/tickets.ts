/**
 * One-time tickets that authenticate a tunnel, the direct connection between two nodes' proxies. A peer fetches a ticket from the
 * other peer over their authenticated link. Its proxy then connects to that peer's port and sends the ticket's id, upon which
 * that peer hands the socket to its own proxy.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { boolean, bytes, object, optional } from '../../base/wire/decode.js'
import type { LinkPool } from '../../overlay/transport/index.js'

export interface TunnelTicket {
  /** The first bytes that the dialler sends. Valid once. */
  readonly id: Uint8Array
  /** The key of the tunnel. Absent if both nodes trust the network. */
  readonly key?: Uint8Array | undefined
}

export interface TicketsDeps {
  readonly pool: LinkPool
  readonly clock: Clock
  readonly trustedNetwork: boolean
  /** Takes over the socket of a node that has shown its ticket. */
  admit(node: string, ticket: TunnelTicket, socket: Socket): void
}

const idBytes = 16
const validMs = 10_000
const deadlineMs = 5_000

const readRequest = object({ trustedNetwork: boolean })
const readTicket = object({ id: bytes, key: optional(bytes) })

export class TunnelTickets {
  readonly #deps: TicketsDeps
  /** At most one for each node. */
  readonly #issued = new Map<string, TunnelTicket & { readonly untilMs: number }>()

  constructor(deps: TicketsDeps) {
    this.#deps = deps
  }

  /** Asks another node for a ticket. @throws {SkeinError} as `LinkPool.dial` and `Link.call` */
  async fetch(node: string, address: string): Promise<TunnelTicket> {
    const { pool, trustedNetwork } = this.#deps
    pool.rejectForeign(address)
    const existing = pool.link(node)
    const link = existing ?? (await pool.dial(address, { deadlineMs, purpose: 'bulk' }))
    const unusable = (reason: string): SkeinError => new SkeinError('ERR_SKEIN_UNREACHABLE', `${address} ${reason}`, { address })
    try {
      if (link.identity.node !== node) throw unusable(`is not node ${node} any more`)
      const ticket = readTicket(await link.call('ingress.ticket', { trustedNetwork }, { deadlineMs }), 'ticket')
      if (ticket.key === undefined && !trustedNetwork) throw unusable('offers no encryption')
      return ticket
    } finally {
      if (link !== existing) link.close('not in use')
    }
  }

  /** Answers `fetch`. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
  issue(node: string, request: unknown): TunnelTicket {
    const { pool, clock, trustedNetwork } = this.#deps
    const isPlain = readRequest(request, 'request').trustedNetwork && trustedNetwork
    const ticket = { id: randomBytes(idBytes), ...(!isPlain && { key: randomBytes(32) }) }
    this.#issued.set(node, { ...ticket, untilMs: clock.now() + validMs })
    // While tickets are outstanding, the peer's listener shows `#redeem` the first bytes of each new connection.
    pool.divert((first, socket) => this.#redeem(first, socket))
    return ticket
  }

  revoke(node: string): void {
    this.#issued.delete(node)
    if (this.#issued.size === 0) this.#deps.pool.divert(undefined)
  }

  /** If `first` is the id of a valid ticket, uses the ticket up, hands the socket to the proxy and returns true. */
  #redeem(first: Buffer, socket: Socket): boolean {
    for (const [node, { untilMs, ...ticket }] of this.#issued) {
      if (untilMs < this.#deps.clock.now()) this.revoke(node)
      else if (first.length === idBytes && timingSafeEqual(first, ticket.id)) {
        this.revoke(node)
        this.#deps.admit(node, ticket, socket)
        return true
      }
    }
    return false
  }
}
