import { SkeinError } from '../../base/errors.js'
import { type Identity, isClient } from '../../protocol/security/index.js'

/** One node or client gets at most `linksMax / holdersMin` links. */
const holdersMin = 8

/**
 * Limits the connections (links) per node and per client certificate, so that none can take all of a peer's capacity. A join
 * token yields any number of certificates, so clients (apps and operators) also have a quota per role.
 */
export class LinkQuotas {
  readonly #limit: number
  readonly #roleMax: number
  readonly #countByHolder = new Map<string, number>()

  /** @param linksMax the limit for all links together */
  constructor(linksMax: number) {
    this.#limit = Math.ceil(linksMax / holdersMin)
    this.#roleMax = Math.ceil(linksMax / 2)
  }

  /** Counts a link against the quotas until it ends. */
  take({ identity, ended }: { readonly identity: Identity; readonly ended: Promise<unknown> }): void {
    this.#hold(holderOf(identity), ended)
    if (isClient(identity)) this.#hold(identity.role, ended)
  }

  #hold(holder: string, ended: Promise<unknown>): void {
    this.#countByHolder.set(holder, (this.#countByHolder.get(holder) ?? 0) + 1)
    void ended.then(() => {
      const left = (this.#countByHolder.get(holder) ?? 0) - 1
      if (left > 0) this.#countByHolder.set(holder, left)
      else this.#countByHolder.delete(holder)
    })
  }

  /** Returns an error if the identity has reached a quota. */
  rejection(identity: Identity): SkeinError | undefined {
    const { role } = identity
    if (role === 'manager' || role === 'newcomer') return undefined // newcomers have their own limit
    if (isClient(identity) && (this.#countByHolder.get(role) ?? 0) >= this.#roleMax) {
      return new SkeinError('ERR_SKEIN_BUSY', `this peer holds ${this.#roleMax} links of ${role}s already`, {
        limit: `links of ${role}s`,
      })
    }
    const count = this.#countByHolder.get(holderOf(identity)) ?? 0
    if (count < this.#limit) return undefined
    const limit = `links of one ${identity.namespace ? 'namespace' : isClient(identity) ? 'certificate' : 'node'}`
    return new SkeinError('ERR_SKEIN_BUSY', `this peer holds ${count} ${limit} already`, { limit })
  }
}

/**
 * Nodes are counted by id, and clients with a namespace's access key by that namespace, because both can get many new keys. Other
 * clients are counted by their key.
 */
function holderOf({ node, key, namespace }: Identity): string {
  return namespace === undefined ? node || key : `namespace ${namespace}`
}
