/**
 * Keeps a peer from dialling a loopback address that a peer on another host advertises. Such a connection would reach an
 * unrelated program on this host, or be refused, which looks like the other peer's death.
 */
import { isIP } from 'node:net'
import { isLoopbackAddress, parseHostPort } from '../../base/host-port.js'
import type { InterfaceAddress } from '../../overlay/transport/index.js'

export interface LoopbackDeps {
  interfaces(): readonly InterfaceAddress[]
  /** The addresses that the user gave, and this peer's own. */
  given(): readonly string[]
  /** The nodes that advertise this address. `isOnThisHost` is true if the node's own record says so. */
  advertisers(address: string): readonly { readonly node: string; readonly isOnThisHost?: boolean }[]
}

/** The oldest node is forgotten beyond this number, and is then known by its own record. */
const nodesMax = 4_096

export class ForeignLoopback {
  readonly #deps: LoopbackDeps
  /** The nodes whose last link stayed on this host. */
  readonly #local = new Set<string>()
  #spansHosts = false

  constructor(deps: LoopbackDeps) {
    this.#deps = deps
  }

  /** Records the other end of a link. `node` is '' for a peer that is still joining. A host name shows nothing. */
  linked(node: string, remote: string): void {
    const host = parseHostPort(remote)?.host.replace(/^::ffff:/i, '') ?? ''
    if (isIP(host) === 0) return
    this.#local.delete(node)
    if (isLoopbackAddress(remote) || this.#deps.interfaces().some(({ address }) => address === host)) this.#local.add(node)
    else this.#spansHosts = true
    if (this.#local.size > nodesMax) this.#local.delete(this.#local.values().next().value as string)
  }

  /** Once the cluster has several hosts, a loopback address is dialled only if it is known to belong to this host. */
  isForeign(address: string): boolean {
    if (!this.#spansHosts || !isLoopbackAddress(address) || this.#deps.given().includes(address)) return false
    return !this.#deps.advertisers(address).some(({ node, isOnThisHost }) => isOnThisHost || this.#local.has(node))
  }
}
