import type { Clock } from '../../../base/clock.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import { DashboardFeed, type FeedScope } from './feed.js'
import type { TablePatch } from './protocol.js'

/**
 * A cluster client and its live data feed, for the dashboard sessions of one identity. All sessions from sign-in links share a
 * viewer, and each access key has its own.
 */
export class Viewer {
  readonly cluster: Cluster
  readonly #clock: Clock
  readonly #scope: () => FeedScope
  #feed: DashboardFeed | undefined
  #pages = 0

  constructor(cluster: Cluster, clock: Clock, scope: () => FeedScope) {
    this.#scope = scope
    this.cluster = cluster
    this.#clock = clock
  }

  /** The viewer's pages share one feed, which runs only while a page is open. */
  async *patches(signal: AbortSignal): AsyncGenerator<TablePatch> {
    const feed = this.#feed ?? new DashboardFeed(this.cluster, this.#clock)
    this.#feed = feed
    if (this.#pages++ === 0) feed.start(this.#scope())
    try {
      yield* feed.tables.patches(signal)
    } finally {
      if (--this.#pages === 0) {
        feed.stop()
        this.#feed = undefined
      }
    }
  }
}
