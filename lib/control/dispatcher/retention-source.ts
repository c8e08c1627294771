/**
 * Tracks on the leader which containers the nodes must keep for reuse after their tasks end (each service's retention), and gives
 * each worker the changes since its last update.
 */

import { isDeepStrictEqual } from 'node:util'
import type { ContainerRetention, RetentionUpdate } from '../../model/stacks/container-reuse.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { RecordChange } from '../../protocol/store/watch/changes.js'
import { retentionOf } from './retention.js'

/**
 * How many removed entries are remembered. A node that has missed an older removal keeps the stopped containers, and reports
 * them.
 */
const droppedMax = 1_000

export class RetentionSource {
  readonly #entries = new Map<string, ContainerRetention>()
  /** Oldest first. */
  #dropped: readonly string[] = []
  #revision = 0

  begin(view: StoreView): void {
    for (const { id } of view.services()) this.#refresh(view, id)
  }

  /** Returns whether the workers need an update. */
  apply(view: StoreView, changes: readonly RecordChange[]): boolean {
    const before = this.#revision
    for (const id of this.#servicesIn(changes)) this.#refresh(view, id)
    return this.#revision !== before
  }

  /**
   * Returns a function for one worker. Its first call returns every entry, and later calls return the changes. It returns
   * undefined if there is nothing to send.
   */
  reader(view: StoreView, node: string): () => RetentionUpdate | undefined {
    // A removed service's tasks stay until their node reports, so they prove a removal under an earlier leader.
    const removed = Array.from(view.sharesOfNode(node), ({ service }) => service).filter((id) => !view.service(id))
    let sent = new Map<string, ContainerRetention | undefined>([...this.#dropped, ...removed].map((id) => [id, undefined]))
    let revision: number | undefined
    return () => {
      if (revision === this.#revision) return undefined
      const set = [...this.#entries.values()].filter((entry) => sent.get(entry.service) !== entry)
      const drop = [...sent.keys()].filter((id) => !this.#entries.has(id))
      revision = this.#revision
      sent = new Map(this.#entries)
      return set.length + drop.length === 0 ? undefined : { set, drop }
    }
  }

  #servicesIn(changes: readonly RecordChange[]): ReadonlySet<string> {
    const services = new Set<string>()
    for (const change of changes) {
      if (change.kind === 'service') services.add((change.type === 'set' ? change.object : change.was).id)
      if (change.kind !== 'task') continue
      const { service } = change.type === 'set' ? change.object : change.was
      if (this.#entries.has(service)) services.add(service)
    }
    return services
  }

  #refresh(view: StoreView, id: string): void {
    const service = view.service(id)
    const entry = service && retentionOf(view, service)
    if (isDeepStrictEqual(entry, this.#entries.get(id))) return
    this.#revision++
    if (entry !== undefined) this.#entries.set(id, entry)
    else {
      this.#entries.delete(id)
      this.#dropped = [...this.#dropped, id].slice(-droppedMax)
    }
  }
}
