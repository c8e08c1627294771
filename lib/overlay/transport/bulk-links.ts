import type { Clock } from '../../base/clock.js'
import type { Link } from './link.js'

export interface BulkWorld {
  readonly clock: Clock
  /** A new link to this peer, for bulk only. */
  dial(node: string): Promise<Link>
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
  readonly #world: BulkWorld
  readonly #held = new Map<string, Held>()

  constructor(world: BulkWorld) {
    this.#world = world
  }

  /** Runs `use` with the bulk link to this peer. Rejects if the dial or `use` fails. */
  async with<T>(node: string, use: (link: Link) => Promise<T>): Promise<T> {
    const held = this.#held.get(node) ?? this.#begin(node)
    held.users++
    held.cancelIdle()
    try {
      return await use(await held.link)
    } finally {
      held.users--
      const isIdle = held.users === 0 && this.#held.get(node) === held
      if (isIdle) held.cancelIdle = this.#world.clock.after(idleMs, () => this.close(node, 'not in use'))
    }
  }

  close(node: string, reason: string): void {
    const held = this.#held.get(node)
    if (held === undefined) return
    this.#held.delete(node)
    held.cancelIdle()
    held.link.then((link) => link.close(reason), ignore)
  }

  closeAll(reason: string): void {
    for (const node of [...this.#held.keys()]) this.close(node, reason)
  }

  #begin(node: string): Held {
    const held: Held = { link: this.#world.dial(node), users: 0, cancelIdle: () => undefined }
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
