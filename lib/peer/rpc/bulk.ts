/**
 * Transfers large data, such as blobs and volume contents, between nodes. A node offers a source under a ticket, and another node
 * uses that offer to read from it or write to it. The data takes a separate link (connection) to the offering node, or is relayed
 * through the leader if that node cannot be dialled.
 */
import { randomBytes } from 'node:crypto'
import * as v from 'valibot'
import type { Clock } from '../../base/clock.js'
import { messageOf, SkeinError } from '../../base/errors.js'
import { retryClassOf } from '../../base/retry.js'
import type { Link, LinkPool, RpcHandler } from '../../overlay/transport/index.js'
import { type BulkOffer, type BulkSource, type BulkTransport, offerSchema } from '../../protocol/contract/peers/bulk.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import { waitForLink } from './manager-calls.js'
import { readParameters } from './read-parameters.js'

export interface BulkDeps {
  readonly clock: Clock
  self(): ManagerAddress
  pool(): LinkPool
  managers(): readonly ManagerAddress[]
  /** Undefined on a worker. The leader has a link to every node. */
  manager(): { leaderNode(): string | undefined } | undefined
}

interface BorrowedLink {
  readonly link: Link
  release(): void
}

/** From a worker to its manager, on to the leader, and on to the node. */
const hopsMax = 3
const requestSchema = v.object({ offer: offerSchema, params: v.unknown(), hops: v.picklist([1, 2, 3]) })
/** How long an address is skipped after a failed dial. Each attempt may take the whole dial timeout. */
const redialAfterMs = 60_000
const itemBytesMax = 512 * 1024

export class PeerBulk implements BulkTransport {
  readonly #deps: BulkDeps
  readonly #offers = new Map<string, BulkSource>()
  readonly #failedAtMs = new Map<string, number>()

  constructor(deps: BulkDeps) {
    this.#deps = deps
  }

  offer(served: BulkSource, ticket = randomBytes(16).toString('hex')): BulkOffer & Disposable {
    this.#offers.set(ticket, served)
    return { ...this.#deps.self(), ticket, [Symbol.dispose]: () => void this.#offers.delete(ticket) }
  }

  async *read(offer: BulkOffer, params: unknown, signal: AbortSignal, hops = 0): AsyncGenerator<Uint8Array> {
    if (offer.node === this.#deps.self().node) {
      for await (const chunk of this.#handlerFor(offer, 'read')(params, signal))
        for (let at = 0; at < chunk.length; at += itemBytesMax) yield chunk.subarray(at, at + itemBytesMax)
      return
    }
    const { link, release } = await this.#routeTo(offer, hops, signal)
    try {
      for await (const item of link.stream('bulk.read', requestOf(offer, params, hops), { signal, itemValuesMax: 8 })) {
        if (!(item instanceof Uint8Array)) throw transferError('the node sent something else than bytes')
        yield item
      }
    } catch (error) {
      throw asTransferError(error)
    } finally {
      release()
    }
  }

  async write(offer: BulkOffer, params: unknown, input: Parameters<BulkTransport['write']>[2], signal: AbortSignal, hops = 0) {
    const chunks = (async function* () {
      yield* input
    })()
    if (offer.node === this.#deps.self().node) return await this.#handlerFor(offer, 'write')(params, chunks, signal)
    const { link, release } = await this.#routeTo(offer, hops, signal)
    try {
      return await link.streamUp('bulk.write', requestOf(offer, params, hops), chunks, { signal })
    } catch (error) {
      throw asTransferError(error)
    } finally {
      release()
    }
  }

  #handlerFor<Kind extends keyof BulkSource>({ ticket }: BulkOffer, kind: Kind): NonNullable<BulkSource[Kind]> {
    const served = this.#offers.get(ticket)
    const serve = served?.[kind]
    if (serve === undefined) throw transferError('the node has restarted, or has ended the transfer')
    return serve.bind(served) as NonNullable<BulkSource[Kind]>
  }

  async #routeTo(offer: BulkOffer, hops: number, signal: AbortSignal): Promise<BorrowedLink> {
    const { clock, pool, manager, managers, self } = this.#deps
    if (hops >= hopsMax || (hops > 0 && manager() === undefined)) throw transferError('no link leads to the node')
    const leader = manager()?.leaderNode()
    const isUndiallable = offer.address === '' || this.#failedAtMs.has(offer.address)
    if (leader === self().node && isUndiallable) await waitForLink(pool(), clock, offer.node, signal).catch(() => undefined) // a missing link is reported below
    const direct = await this.#linkTo(offer)
    if (direct !== undefined) return direct
    const relays = managers().filter(({ node }) => (manager() === undefined ? pool().link(node) !== undefined : node === leader))
    const relay = relays.find(({ node }) => node !== self().node && node !== offer.node)
    const way = relay && (await this.#linkTo(relay))
    if (way === undefined) throw transferError('no link leads to the node')
    return way
  }

  /** Prefers a separate bulk link. Falls back on the main link, which paces its calls so that they do not hold up heartbeats. */
  async #linkTo({ node, address }: ManagerAddress): Promise<BorrowedLink | undefined> {
    const { clock, pool } = this.#deps
    for (const [each, atMs] of this.#failedAtMs) if (clock.now() - atMs > redialAfterMs) this.#failedAtMs.delete(each)
    if (address !== '' && !this.#failedAtMs.has(address)) {
      const way = await pool()
        .borrowBulk(node, address)
        .catch(() => void this.#failedAtMs.set(address, clock.now()))
      if (way !== undefined) return way
    }
    const link = pool().link(node)
    return link && { link, release: () => undefined }
  }
}

export function installBulkHandlers(handlers: Map<string, RpcHandler>, bulk: PeerBulk): void {
  handlers.set('bulk.read', (value, { signal }) => {
    const { offer, params, hops } = readParameters(requestSchema, value)
    return bulk.read(offer, params, signal, hops)
  })
  handlers.set('bulk.write', async (value, { signal, chunks }) => {
    const { offer, params, hops } = readParameters(requestSchema, value)
    return (await bulk.write(offer, params, chunks, signal, hops)) ?? null
  })
}

function requestOf({ node, address, ticket }: BulkOffer, params: unknown, hops: number): object {
  return { offer: { node, address, ticket }, params: params ?? null, hops: hops + 1 }
}

/**
 * Converts a link's error into an interrupted transfer. If a handler rethrew it unchanged, its caller would look for another
 * leader.
 */
export function asTransferError(error: unknown): unknown {
  return retryClassOf(error) !== undefined ? transferError(messageOf(error), error) : error
}

function transferError(message: string, cause?: unknown): SkeinError {
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'transfer', reason: 'interrupted' }, { cause })
}
