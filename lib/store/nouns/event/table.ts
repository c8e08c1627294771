/** The kept events. They are written in the order of their ids. Pure. */
import { type EventGroup, eventsKept, groupOf, type StoredEvent } from '../../../model/event.js'
import type { RowOf } from '../../noun.js'

export class EventTable {
  readonly #byKey = new Map<string, StoredEvent>()
  readonly #groups: Readonly<Record<EventGroup, Set<string>>> = {
    changes: new Set(),
    nodes: new Set(),
    tasks: new Set(),
    runs: new Set(),
    missedRuns: new Set(),
  }
  #newest = 0

  /** The id of the newest event, or 0. */
  get newest(): number {
    return this.#newest
  }

  get(key: string): StoredEvent | undefined {
    return this.#byKey.get(key)
  }

  /** Oldest first. */
  values(): Iterable<StoredEvent> {
    return this.#byKey.values()
  }

  /** Drops the oldest event of a full group. */
  put(key: string, event: StoredEvent | undefined): void {
    if (event === undefined) {
      this.#delete(key)
      return
    }
    const group = groupOf(event)
    const keys = this.#groups[group].add(key)
    this.#byKey.set(key, event)
    this.#newest = event.id
    if (keys.size > eventsKept[group]) this.#delete(keys.values().next().value as string)
  }

  rows(kind: 'event'): Iterable<RowOf<'event', string, StoredEvent>> {
    return Array.from(this.#byKey, ([key, record]) => ({ kind, key, record }))
  }

  #delete(key: string): void {
    this.#byKey.delete(key)
    for (const keys of Object.values(this.#groups)) keys.delete(key)
  }
}
