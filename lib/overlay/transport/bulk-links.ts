import type { Clock } from '../../base/clock.js'
import type { Link } from './link.js'

export interface BulkLinksDeps {
  readonly clock: Clock
  /** Opens a new bulk link to this peer. */
  dial(node: string, address: string | undefined): Promise<Link>
}

interface PooledLink {
  readonly link: Promise<Link>
  users: number
  /** Cancels the idle timer. */
  cancelIdle: () => void
}

/** How long a link that nobody uses stays. */
const idleMs = 30_000

/**
 * A pool of secondary connections (links) to peers, for large transfers that are not urgent. They are opened on demand and closed
 * when idle.
 */
export class BulkLinks {
  readonly #deps: BulkLinksDeps
  readonly #links = new Map<string, PooledLink>()

  constructor(deps: BulkLinksDeps) {
    this.#deps = deps
  }

  /** Runs `use` with the bulk link to this peer. Rejects if the dial or `use` fails. */
  async with<T>(node: string, use: (link: Link) => Promise<T>): Promise<T> {
    const { link, release } = await this.borrow(node)
    return await use(link).finally(release)
  }

  /**
   * Keeps the link open until `release` is called.
   * @param address Default: the address registered for the peer's main link.
   */
  async borrow(node: string, address?: string): Promise<{ readonly link: Link; release(): void }> {
    const pooled = this.#links.get(node) ?? this.#begin(node, address)
    pooled.users++
    pooled.cancelIdle()
    const release = (): void => {
      pooled.users--
      const isIdle = pooled.users === 0 && this.#links.get(node) === pooled
      if (isIdle) pooled.cancelIdle = this.#deps.clock.after(idleMs, () => this.close(node, 'not in use'))
    }
    // A failed dial needs no `release`, because it removes its pool entry.
    return { link: await pooled.link, release }
  }

  close(node: string, reason: string): void {
    const pooled = this.#links.get(node)
    if (pooled === undefined) return
    this.#links.delete(node)
    pooled.cancelIdle()
    pooled.link.then((link) => link.close(reason), ignore)
  }

  /** A link in use stays until it is idle. */
  closeIdle(node: string, reason: string): void {
    if (this.#links.get(node)?.users === 0) this.close(node, reason)
  }

  closeAll(reason: string): void {
    for (const node of [...this.#links.keys()]) this.close(node, reason)
  }

  #begin(node: string, address: string | undefined): PooledLink {
    const pooled: PooledLink = { link: this.#deps.dial(node, address), users: 0, cancelIdle: () => undefined }
    this.#links.set(node, pooled)
    const gone = (): void => {
      pooled.cancelIdle()
      if (this.#links.get(node) === pooled) this.#links.delete(node)
    }
    pooled.link.then((link) => link.ended.then(gone), gone)
    return pooled
  }
}

/** Callers that await the link already receive the dial's error. */
function ignore(): void {}
