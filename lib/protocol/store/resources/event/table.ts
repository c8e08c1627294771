/**
 * The in-memory table of recent events on each manager. Each namespace has its own window of events, divided into groups that
 * each have a size limit. Tenants, the namespaces other than `default`, also share a limit on their total lines. Events must be
 * written in the order of their ids.
 */
import { fairCap } from '../../../../base/fair-cap.js'
import { type EventGroup, eventsRetained, groupOf, type StoredEvent, tenantsEventLinesMax } from '../../../../model/event.js'
import { defaultNamespace, namespaceOf } from '../../../../model/tenants/namespace.js'
import { NamespaceCounter } from '../../collections/namespace-counter.js'
import type { RowOf } from '../../resource.js'

/** A trim frees this part of the limit, so that trims are rare. */
const trimmedPart = 0.1

/** By key, oldest first. */
type Group = Map<string, StoredEvent>

export class EventTable {
  readonly #byKey = new Map<string, StoredEvent>()
  /** By namespace. No window and no group is empty. */
  readonly #windows = new Map<string, Map<EventGroup, Group>>()
  readonly #lines = new NamespaceCounter()
  #newest = 0

  /** The id of the newest event, or 0. */
  get newest(): number {
    return this.#newest
  }

  get(key: string): StoredEvent | undefined {
    return this.#byKey.get(key)
  }

  /** Of all namespaces, oldest first. */
  values(): Iterable<StoredEvent> {
    return this.#byKey.values()
  }

  /** Oldest first. */
  valuesIn(namespace: string): readonly StoredEvent[] {
    const groups = [...(this.#windows.get(namespace)?.values() ?? [])]
    return groups.flatMap((group) => [...group.values()]).sort((a, b) => a.id - b.id)
  }

  /** One group of the cluster's own events, oldest first. */
  valuesOf(group: EventGroup): Iterable<StoredEvent> {
    return this.#windows.get(defaultNamespace)?.get(group)?.values() ?? []
  }

  /** Drops the oldest event of a full group. */
  put(key: string, event: StoredEvent | undefined): void {
    this.#delete(key)
    if (event === undefined) return
    // Trim first, so that the rows of a snapshot never cause a trim when they are restored.
    if (event.namespace !== undefined && this.#lines.ofTenants > tenantsEventLinesMax) this.#trim()
    const [namespace, name] = [namespaceOf(event), groupOf(event)]
    const window = this.#windows.get(namespace) ?? new Map<EventGroup, Group>()
    const group: Group = window.get(name) ?? new Map()
    this.#windows.set(namespace, window.set(name, group.set(key, event)))
    this.#byKey.set(key, event)
    this.#lines.add(event.namespace, linesOf(event))
    this.#newest = event.id
    if (group.size > eventsRetained[name]) this.#delete(oldestOf(group))
  }

  rows(kind: 'event'): Iterable<RowOf<'event', string, StoredEvent>> {
    return Array.from(this.#byKey, ([key, record]) => ({ kind, key, record }))
  }

  /** The tenants with the most lines lose the oldest events of their largest groups. */
  #trim(): void {
    const tenants = [...this.#windows].filter(([namespace]) => namespace !== defaultNamespace)
    const lines = tenants.map(([namespace]) => this.#lines.of(namespace))
    // A cap on each tenant's lines that brings the total down to the target.
    const cap = fairCap(lines, tenantsEventLinesMax * (1 - trimmedPart))
    for (const [namespace, window] of tenants) {
      // Sorted, because the order of the map differs on a replica that was restored from a snapshot.
      const groups = [...window].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, group]) => group)
      while (this.#lines.of(namespace) > cap) this.#delete(oldestOf(groups.reduce((a, b) => (b.size > a.size ? b : a))))
    }
  }

  #delete(key: string): void {
    const event = this.#byKey.get(key)
    if (event === undefined) return
    const [namespace, name] = [namespaceOf(event), groupOf(event)]
    const window = this.#windows.get(namespace)
    window?.get(name)?.delete(key)
    if (window?.get(name)?.size === 0) window.delete(name)
    if (window?.size === 0) this.#windows.delete(namespace)
    this.#byKey.delete(key)
    this.#lines.add(event.namespace, -linesOf(event))
  }
}

function oldestOf(group: Group): string {
  return group.keys().next().value as string
}

function linesOf({ lines }: StoredEvent): number {
  return 1 + (lines?.length ?? 0)
}
