import type { Clock } from '../../base/clock.js'
import type { Link } from './link.js'

export interface BulkLinksDeps {
  readonly clock: Clock
  /** A new link to this peer, for bulk only. */
  dial(node: string, address: string | undefined): Promise<Link>
}

interface Held {
  readonly link: Promise<Link>
  users: number
  /** Cancels the idle timer. */
  cancelIdle: () => void
}

/** How long a link that nobody uses stays. */
const idleMs = 30_000

/** Secondary links for large transfers that are not urgent. They are dialled on demand and closed when idle. */
export class BulkLinks {
  readonly #deps: BulkLinksDeps
  readonly #held = new Map<string, Held>()

  constructor(deps: BulkLinksDeps) {
    this.#deps = deps
  }

  /** Runs `use` with the bulk link to this peer. Rejects if the dial or `use` fails. */
  async with<T>(node: string, use: (link: Link) => Promise<T>): Promise<T> {
    const { link, release } = await this.borrow(node)
    return await use(link).finally(release)
  }

  /** The link stays until `release`. @param address Default: where the peer is kept. */
  async borrow(node: string, address?: string): Promise<{ readonly link: Link; release(): void }> {
    const held = this.#held.get(node) ?? this.#begin(node, address)
    held.users++
    held.cancelIdle()
    const release = (): void => {
      held.users--
      const isIdle = held.users === 0 && this.#held.get(node) === held
      if (isIdle) held.cancelIdle = this.#deps.clock.after(idleMs, () => this.close(node, 'not in use'))
    }
    // A failed dial is forgotten with its users.
    return { link: await held.link, release }
  }

  close(node: string, reason: string): void {
    const held = this.#held.get(node)
    if (held === undefined) return
    this.#held.delete(node)
    held.cancelIdle()
    held.link.then((link) => link.close(reason), ignore)
  }

  /** A link in use stays until it is idle. */
  closeIdle(node: string, reason: string): void {
    if (this.#held.get(node)?.users === 0) this.close(node, reason)
  }

  closeAll(reason: string): void {
    for (const node of [...this.#held.keys()]) this.close(node, reason)
  }

  #begin(node: string, address: string | undefined): Held {
    const held: Held = { link: this.#deps.dial(node, address), users: 0, cancelIdle: () => undefined }
    this.#held.set(node, held)
    const gone = (): void => {
      held.cancelIdle()
      if (this.#held.get(node) === held) this.#held.delete(node)
    }
    held.link.then((link) => link.ended.then(gone), gone)
    return held
  }
}

/** Callers that await the link already receive the dial's error. */
function ignore(): void {}
