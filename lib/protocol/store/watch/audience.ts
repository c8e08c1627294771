/** Finds the watchers of a change without looking at the others, so that a write does not pay for thousands of idle watches. Pure. */
import type { WatchedRowKind } from './changes.js'

/** What a watcher wants. Undefined stands for all windows, or all kinds. The prefix applies only to keys. */
export interface Interest {
  readonly windows: readonly string[] | undefined
  readonly kinds: ReadonlySet<WatchedRowKind> | undefined
  readonly prefix: string
}

export class Audience<Watcher extends Interest> {
  /** By window, then by the label of a kind or a prefix. */
  readonly #groups = new Map<string | undefined, Map<string, Set<Watcher>>>()
  /** How many watchers of keys have a prefix of each length. */
  readonly #prefixLengths = new Map<number, number>()

  add(watcher: Watcher): void {
    this.#countPrefix(watcher, 1)
    for (const window of watcher.windows ?? [undefined]) {
      const groups = this.#groups.get(window) ?? new Map<string, Set<Watcher>>()
      this.#groups.set(window, groups)
      for (const label of labelsOf(watcher)) groups.set(label, (groups.get(label) ?? new Set<Watcher>()).add(watcher))
    }
  }

  /** Call once for each `add`. */
  delete(watcher: Watcher): void {
    this.#countPrefix(watcher, -1)
    for (const window of watcher.windows ?? [undefined]) {
      const groups = this.#groups.get(window)
      for (const label of labelsOf(watcher))
        if (groups?.get(label)?.delete(watcher) && groups.get(label)?.size === 0) groups.delete(label)
      if (groups?.size === 0) this.#groups.delete(window)
    }
  }

  /** Calls `visit` once for each watcher of the change. @param key Only for the kind `kv`. */
  visit(window: string, kind: WatchedRowKind, key: string | undefined, visit: (watcher: Watcher) => void): void {
    for (const groups of [this.#groups.get(window), this.#groups.get(undefined)]) {
      if (groups === undefined) continue
      if (key === undefined) for (const label of [kind, anyKind]) groups.get(label)?.forEach(visit)
      else
        for (const length of this.#prefixLengths.keys())
          if (length <= key.length) groups.get(`/${key.slice(0, length)}`)?.forEach(visit)
    }
  }

  #countPrefix({ kinds, prefix: { length } }: Watcher, change: 1 | -1): void {
    if (kinds?.has('kv') === false) return
    const count = (this.#prefixLengths.get(length) ?? 0) + change
    if (count === 0) this.#prefixLengths.delete(length)
    else this.#prefixLengths.set(length, count)
  }
}

/** Any kind but keys. */
const anyKind = '*'

function labelsOf({ kinds, prefix }: Interest): readonly string[] {
  return Array.from(kinds ?? [anyKind, 'kv'], (kind) => (kind === 'kv' ? `/${prefix}` : kind))
}
