import type { Clock } from '../../base/clock.js'
import { messageOf } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import { readTrustUpdate, type TrustUpdate } from '../../protocol/contract/peers/join.js'

export interface TrustFollowerDeps {
  readonly pool: LinkPool
  readonly clock: Clock
  readonly logger: Logger
  learn(update: TrustUpdate): void
}

/** The stream of trust updates from each linked manager. It lasts as long as the link, but does not keep the link open. */
export const trustCall = 'join.trust'

/** Delay before reopening a stream that has ended or failed. */
const retryMs = 1_000

/** Receives the cluster's trusted root CAs and its removed nodes from every connected manager. */
export class TrustFollower {
  readonly #deps: TrustFollowerDeps
  readonly #stopping = new AbortController()
  readonly #following = new Map<string, Promise<void>>()
  #unobserve: (() => void) | undefined

  constructor(deps: TrustFollowerDeps) {
    this.#deps = deps
  }

  /** @param known managers that may already be linked, since they dial as soon as this peer listens */
  start(known: readonly string[]): void {
    this.#unobserve = this.#deps.pool.observe((event) => {
      if (event.type === 'up' && event.identity.role === 'manager') this.#follow(event.node)
    })
    for (const node of known) if (this.#deps.pool.link(node)?.identity.role === 'manager') this.#follow(node)
  }

  async stop(): Promise<void> {
    this.#unobserve?.()
    this.#stopping.abort()
    await Promise.all(this.#following.values())
  }

  #follow(node: string): void {
    if (this.#following.has(node)) return
    this.#following.set(
      node,
      this.#listen(node).finally(() => this.#following.delete(node)),
    )
  }

  /** Never rejects; ends when that node is not linked as a manager any more. */
  async #listen(node: string): Promise<void> {
    const { pool, clock, logger, learn } = this.#deps
    const { signal } = this.#stopping
    // A demoted manager soon reconnects as a worker, and trust data must not come from a worker.
    while (!signal.aborted && pool.link(node)?.identity.role === 'manager') {
      try {
        for await (const update of pool.stream(node, trustCall, null, { signal })) learn(readTrustUpdate(update))
      } catch (error) {
        logger.debug({ node, error: messageOf(error) }, 'the stream of trust updates failed')
      }
      await pause(clock, retryMs, signal)
    }
  }
}
