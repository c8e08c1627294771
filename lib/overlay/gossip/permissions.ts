/**
 * Decides which gossip rows a process may send and accept in one scope (a separately replicated set of rows). A row's owner is
 * the node that writes it. A higher epoch replaces all of an owner's rows, which is also how another node retracts them.
 */

/**
 * The role of a process in a scope.
 * - `holder` stores all rows and relays them.
 * - `reader` stores all rows and sends only its own, to holders.
 * - `author` stores only its own rows and sends them to holders.
 */
export type GossipRole = 'holder' | 'reader' | 'author'

export interface GossipPermissionsOptions {
  /** Own node id. */
  readonly self: string
  readonly part: GossipRole
  /** Whether `from` may send rows of this owner. A worker may send only its own. */
  readonly accepts: (from: string, owner: string) => boolean
  /** Whether `to` may receive rows of this owner. Defaults to `accepts`. */
  readonly tells?: (to: string, owner: string) => boolean
}

/** The highest epoch that an owner may claim. Leaves ample room for the epochs that retractions start. */
export const claimedEpochMax = 2 ** 52

/**
 * The highest epoch that a holder retracts on a reader's claim alone. If the claim is false, the owner still has room to move
 * above the retraction as often as needed.
 */
export const claimedForOthersMax = 2 ** 51

export class GossipPermissions {
  part: GossipRole
  readonly #o: GossipPermissionsOptions

  constructor(options: GossipPermissionsOptions) {
    this.part = options.part
    this.#o = options
  }

  /** Whether the owner's rows may be sent to the node `to`. */
  maySendTo(to: string, owner: string): boolean {
    return (this.part === 'holder' || owner === this.#o.self) && this.#tells(to, owner)
  }

  /** Whether the node `to` may learn that the owner exists. */
  mayName(to: string, owner: string): boolean {
    return owner === this.#o.self || this.#tells(to, owner)
  }

  /** Whether `from` may report this epoch of an owner other than the local node. */
  mayHear(from: string, { owner, epoch }: { readonly owner: string; readonly epoch: number }): boolean {
    const { self, accepts } = this.#o
    if (this.part === 'author' || owner === self) return false
    return (from !== owner || epoch <= claimedEpochMax) && accepts(from, owner)
  }

  /** Whether `from` may report epochs of the local node. */
  mayHearOfSelf(from: string): boolean {
    return this.#o.accepts(from, this.#o.self)
  }

  #tells(to: string, owner: string): boolean {
    const { accepts, tells = accepts } = this.#o
    return tells(to, owner)
  }
}
