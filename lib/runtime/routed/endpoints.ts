/** Resolves the hosts of WireGuard's peers in the background. `wg` would block on a name that does not resolve. */

import { lookup } from 'node:dns/promises'
import { isIP } from 'node:net'
import { formatHostPort } from '../../base/host-port.js'
import type { PlannedPeer } from '../../model/routed/plan.js'

export class EndpointResolver {
  readonly #addresses = new Map<string, string>()
  readonly #pending = new Set<string>()

  /**
   * The peer's `address:port`, or undefined until its name is resolved.
   * @param isSilent The peer is unresponsive, so its name is looked up again in case its address has changed.
   */
  of({ host, port }: PlannedPeer, isSilent: boolean): string | undefined {
    // A single IPv6 zone that this host lacks, as in `fe80::1%eth9`, would make `wg` reject the settings of all peers.
    if (host === undefined || host.includes('%')) return undefined
    if (isIP(host) !== 0) return formatHostPort({ host, port })
    const address = this.#addresses.get(host)
    if (address === undefined || isSilent) void this.#lookUp(host)
    return address && formatHostPort({ host: address, port })
  }

  async #lookUp(host: string): Promise<void> {
    if (this.#pending.has(host)) return
    this.#pending.add(host)
    // A name that does not resolve is reported as an unreachable node.
    const found = await lookup(host).catch(() => undefined)
    if (found !== undefined) this.#addresses.set(host, found.address)
    this.#pending.delete(host)
  }
}
