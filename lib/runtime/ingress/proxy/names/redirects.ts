/**
 * Receives the traffic for one bridge's virtual addresses, the IPs to which service names resolve. For each wanted address and
 * port, it keeps a listener on another port, and an iptables DNAT rule that redirects to it. Listening on `VIRTUAL:80` itself
 * would fail whenever the host listens on port 80 of all addresses, as it does for a published port.
 */
import type { Socket as UdpSocket } from 'node:dgram'
import type { AddressInfo, Server } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { hashText, mixBits } from '../../../../base/hash.js'
import { dnsAddressOf, listenerPorts, type NetworkBridge } from '../../../drivers/container-names.js'
import { isTaken } from '../../bind.js'
import type { ListeningSockets } from '../sockets.js'
import { claimRange, installBridgeRules } from './firewall.js'
import type { BridgeRules, PortMatch } from './rules.js'

export type RedirectListener = Server | UdpSocket

export function keyOf(match: PortMatch): string {
  return 'port' in match ? `${match.address}:${match.port}/${match.protocol}` : match.protocol
}

export class PortRedirects {
  readonly #bridge: NetworkBridge
  readonly #sockets: ListeningSockets
  readonly #serve: (listener: RedirectListener, match: PortMatch) => void
  readonly #open = new Map<string, { readonly match: PortMatch; readonly toPort: number; readonly listener: RedirectListener }>()
  #installed: BridgeRules | undefined
  #isClosed = false

  constructor(bridge: NetworkBridge, sockets: ListeningSockets, serve: (listener: RedirectListener, match: PortMatch) => void) {
    this.#bridge = bridge
    this.#sockets = sockets
    this.#serve = serve
  }

  get isInstalled(): boolean {
    return this.#installed !== undefined
  }

  /**
   * Opens the listeners for `matches`, installs the bridge's rules, and closes all other listeners. Skips iptables if nothing has
   * changed. Calls must not overlap.
   * @param matches Each is one address and port, or only a protocol, which catches all its other ports.
   * @param owners The service or task behind each address. They are stored as rule comments for the next proxy.
   * @param direct The ports that the kernel forwards straight to a container.
   * @param admitted Other bridges whose containers may use the addresses.
   */
  async set(
    matches: readonly PortMatch[],
    owners: BridgeRules['owners'],
    direct: BridgeRules['direct'],
    admitted?: BridgeRules['admitted'],
  ): Promise<void> {
    // Add the route that makes the host accept packets for the virtual addresses.
    if (this.#installed === undefined) await claimRange(this.#bridge)
    const wanted = new Map(matches.map((match) => [keyOf(match), match]))
    for (const [key, match] of wanted) if (!this.#open.has(key)) await this.#listen(match)
    if (this.#isClosed) return this.close()
    const redirects = [...this.#open].flatMap(([key, { match, toPort }]) => (wanted.has(key) ? { match, toPort } : []))
    const rules = { owners: new Map(owners), redirects, direct, admitted }
    if (!isDeepStrictEqual(rules, this.#installed)) await installBridgeRules(this.#bridge, rules)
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

  #closeExcept(retained: ReadonlyMap<string, PortMatch>): void {
    for (const [key, { listener }] of this.#open) if (!retained.has(key) && this.#open.delete(key)) listener.close()
  }

  /**
   * The listener's port is derived from a hash of the match, because the kernel keeps sending a UDP flow to the same port after
   * the proxy has restarted.
   */
  async #listen(match: PortMatch): Promise<void> {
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
