/**
 * Keeps the fields of a node's description out of the store until the cluster's feature level supports them. Older managers would
 * drop them, and their tables would diverge.
 */

import { isDeepStrictEqual } from 'node:util'
import { legacyNodeText } from '../../model/legacy-text/nodes.js'
import { levelOf } from '../../model/level.js'
import { descriptionAtLevel } from '../../model/nodes/check-node.js'
import type { NodeDescription } from '../../model/nodes/node.js'
import type { Op } from '../../protocol/store/command.js'
import type { Store } from '../../protocol/store/store.js'
import type { WorkerSessions } from './sessions.js'

type RecordStatus = (status: Extract<Op, { op: 'node.status' }>) => Promise<void>

export class DeferredDescriptions {
  readonly #store: Pick<Store, 'view'>
  readonly #sessions: WorkerSessions
  readonly #record: RecordStatus
  /** By node, the full descriptions with fields that could not be stored at the feature level `level`. */
  readonly #deferred = new Map<
    string,
    { readonly session: string; readonly description: NodeDescription; readonly level: number }
  >()

  constructor(store: Pick<Store, 'view'>, sessions: WorkerSessions, record: RecordStatus) {
    this.#store = store
    this.#sessions = sessions
    this.#record = record
  }

  /** The part of the description that can be stored now. */
  recordable(node: string, session: string, description: NodeDescription): NodeDescription {
    const level = levelOf(this.#store.view().cluster)
    const known = descriptionAtLevel(description, level)
    if (isDeepStrictEqual(known, description)) this.#deferred.delete(node)
    else this.#deferred.set(node, { session, description, level })
    return known
  }

  recordIfLevelRose(): void {
    if (this.#deferred.size === 0) return
    const now = levelOf(this.#store.view().cluster)
    for (const [id, { session, description: fullDescription, level }] of this.#deferred) {
      if (now <= level) continue
      if (!this.#sessions.holds(id, session)) {
        this.#deferred.delete(id)
        continue
      }
      const description = this.recordable(id, session, fullDescription)
      // After a failure the node's next registration brings the fields. Until then the node rejects what it cannot run.
      this.#record({ op: 'node.status', id, state: 'ready', message: legacyNodeText.ready, description }).catch(() => {})
    }
  }
}
