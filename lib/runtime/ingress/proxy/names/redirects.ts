/**
 * Keeps a listener and a firewall rule for each wanted port of a bridge. Listening on `VIRTUAL:80` itself would fail whenever the
 * host listens on port 80 of all addresses, as it does for a published port.
 */
import type { Socket as UdpSocket } from 'node:dgram'
import type { AddressInfo, Server } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { hashText, mixBits } from '../../../../base/hash.js'
import { dnsAddressOf, listenerPorts, type NetworkBridge } from '../../../drivers/container-names.js'
import { isTaken } from '../../bind.js'
import type { Sockets } from '../sockets.js'
import { claimRange, install } from './firewall.js'
import type { Match, Rules } from './rules.js'

export type Listener = Server | UdpSocket

export function keyOf(match: Match): string {
  return 'port' in match ? `${match.address}:${match.port}/${match.protocol}` : match.protocol
}

export class Redirects {
  readonly #bridge: NetworkBridge
  readonly #sockets: Sockets
  readonly #serve: (listener: Listener, match: Match) => void
  readonly #open = new Map<string, { readonly match: Match; readonly toPort: number; readonly listener: Listener }>()
  #installed: Rules | undefined
  #isClosed = false

  constructor(bridge: NetworkBridge, sockets: Sockets, serve: (listener: Listener, match: Match) => void) {
    this.#bridge = bridge
    this.#sockets = sockets
    this.#serve = serve
  }

  get isInstalled(): boolean {
    return this.#installed !== undefined
  }

  /** Runs no program if nothing has changed. Calls must not overlap. */
  async set(
    matches: readonly Match[],
    owners: Rules['owners'],
    direct: Rules['direct'],
    admitted?: Rules['admitted'],
  ): Promise<void> {
    if (this.#installed === undefined) await claimRange(this.#bridge)
    const wanted = new Map(matches.map((match) => [keyOf(match), match]))
    for (const [key, match] of wanted) if (!this.#open.has(key)) await this.#listen(match)
    if (this.#isClosed) return this.close()
    const redirects = [...this.#open].flatMap(([key, { match, toPort }]) => (wanted.has(key) ? { match, toPort } : []))
    const rules = { owners: new Map(owners), redirects, direct, admitted }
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

  #closeExcept(retained: ReadonlyMap<string, Match>): void {
    for (const [key, { listener }] of this.#open) if (!retained.has(key) && this.#open.delete(key)) listener.close()
  }

  /** A port follows from its match, because the kernel keeps sending a UDP flow to the same port after the proxy has restarted. */
  async #listen(match: Match): Promise<void> {
    const start = mixBits(hashText(keyOf(match)))
    for (let step = 0; ; step++) {
      const port = listenerPorts.from + ((start + step) % listenerPorts.count)
      const claim = { protocol: match.protocol, address: dnsAddressOf(this.#bridge), port }
      try {
        const listener = await this.#sockets.open(claim, `${claim.address} ${keyOf(match)}`)
        this.#open.set(keyOf(match), { match, toPort: (listener.address() as AddressInfo).port, listener })
        return this.#serve(listener, match)
      } catch (error) {
        if (!isTaken(error) || step === listenerPorts.count) throw error
      }
    }
  }
}
