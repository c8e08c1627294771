/**
 * Remembers the load balancers that have recently forwarded requests to this node but are not listed in `trustedProxies`, one for
 * each service, so that they can be reported. Pure.
 */
import { type UntrustedProxy, untrustedProxiesMax } from '../../../model/traffic/untrusted-proxy.js'

/** Covers a night without visitors. Trusting a proxy restarts the peer, which forgets them at once. */
const retentionMs = 86_400_000

export class UntrustedProxies {
  /** By service, the latest last. */
  readonly #seen = new Map<string, { readonly address: string; readonly atMs: number }>()

  take({ service, address }: UntrustedProxy, nowMs: number): void {
    this.#seen.delete(service)
    this.#seen.set(service, { address, atMs: nowMs })
    for (const oldest of [...this.#seen.keys()].slice(0, -untrustedProxiesMax)) this.#seen.delete(oldest)
  }

  read(nowMs: number): readonly UntrustedProxy[] {
    return [...this.#seen].flatMap(([service, { address, atMs }]) => (nowMs - atMs < retentionMs ? { service, address } : []))
  }
}
