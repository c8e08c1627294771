/**
 * Keeps a listener and a firewall rule for each wanted port of a bridge. Listening on `VIRTUAL:80` itself would fail whenever the
 * host listens on port 80 of all addresses, as it does for a published port.
 */
import type { Socket as UdpSocket } from 'node:dgram'
import type { Server } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { hashText, mix } from '../../../base/hash.js'
import { dnsAddressOf, listenerPorts, type NetworkBridge } from '../../../drivers/container-names.js'
import { bindTcp, bindUdp, isTaken } from '../../bind.js'
import { claimRange, install } from './firewall.js'
import type { Match, Rules } from './rules.js'

export type Listener = Server | UdpSocket

export function keyOf(match: Match): string {
  return 'port' in match ? `${match.address}:${match.port}/${match.protocol}` : match.protocol
}

export class Redirects {
  readonly #bridge: NetworkBridge
  readonly #serve: (listener: Listener, match: Match) => void
  readonly #open = new Map<string, { readonly match: Match; readonly toPort: number; readonly listener: Listener }>()
  #installed: Rules | undefined
  #isClosed = false

  constructor(bridge: NetworkBridge, serve: (listener: Listener, match: Match) => void) {
    this.#bridge = bridge
    this.#serve = serve
  }

  /** Runs no program if nothing has changed. Calls must not overlap. */
  async set(matches: readonly Match[], owners: Rules['owners']): Promise<void> {
    if (this.#installed === undefined) await claimRange(this.#bridge)
    const wanted = new Map(matches.map((match) => [keyOf(match), match]))
    for (const [key, match] of wanted) if (!this.#open.has(key)) await this.#listen(match)
    if (this.#isClosed) return this.close()
    const redirects = [...this.#open].flatMap(([key, { match, toPort }]) => (wanted.has(key) ? { match, toPort } : []))
    const rules = { owners: new Map(owners), redirects }
    if (!isDeepStrictEqual(rules, this.#installed)) await install(this.#bridge, rules)
    this.#installed = rules
    this.#closeExcept(wanted)
  }

  /** Makes the next `set` install everything again. */
  forget(): void {
    this.#installed = undefined
  }

  /** Closes the listeners, and leaves the rules for the next proxy. */
  close(): void {
    this.#isClosed = true
    this.#closeExcept(new Map())
  }

  #closeExcept(kept: ReadonlyMap<string, Match>): void {
    for (const [key, { listener }] of this.#open) if (!kept.has(key) && this.#open.delete(key)) listener.close()
  }

  /** A port follows from its match, because the kernel keeps sending a UDP flow to the same port after the proxy has restarted. */
  async #listen(match: Match): Promise<void> {
    const start = mix(hashText(keyOf(match)))
    for (let step = 0; ; step++) {
      const toPort = listenerPorts.from + ((start + step) % listenerPorts.count)
      const claim = { protocol: match.protocol, address: dnsAddressOf(this.#bridge), port: toPort }
      try {
        const listener = await (match.protocol === 'tcp' ? bindTcp(claim) : bindUdp(claim))
        this.#open.set(keyOf(match), { match, toPort, listener })
        return this.#serve(listener, match)
      } catch (error) {
        if (!isTaken(error) || step === listenerPorts.count) throw error
      }
    }
  }
}
