/**
 * Delivers a manager's store changes to watchers. A watch can resume from a version (a Raft index), has a bounded queue, and
 * sends periodic keep-alives ("marks"). A reader that has missed changes gets a `resync`, and must list the objects again. A
 * "window" is the buffer of one namespace's recent changes.
 */

import { BoundedQueue } from '../../../base/async/bounded-queue.js'
import { SharedIntervals } from '../../../base/async/shared-intervals.js'
import type { Clock } from '../../../base/clock.js'
import { canSee, type Visibility } from '../../../model/tenants/namespace.js'
import { defaultNetwork } from '../../../model/traffic/network.js'
import { Audience } from './audience.js'
import { ChangeWindows, commonWindow, valueBytes, watchBufferBytesMax, windowOf } from './change-windows.js'
import type { RecordChange, StoreChange, WatchedRowKind } from './changes.js'

export { retainedMax, watchBufferBytesMax } from './change-windows.js'
export type { StoreChange } from './changes.js'

export interface StoreWatchOptions {
  /** The kinds of objects to watch. Default: all. */
  readonly kinds?: readonly WatchedRowKind[]
  /** Leaves out the changes of keys that do not start with this text. */
  readonly prefix?: string | undefined
  /**
   * Leaves out the objects of namespaces that the caller may not see. Nodes belong to no namespace. The watch ends when its
   * namespace is removed.
   */
  readonly visibility?: Visibility
  /** Start after this version, taken from a list or from the last change received. Default: the current version. */
  readonly since?: number
  readonly signal?: AbortSignal
}

/** Changes one watcher may fall behind before it must list again. */
export const queuedMax = 10_000
/** Changes that all watchers together may fall behind. Past it, those with more than an equal share must list again. */
export const backlogMax = 2_000_000
/** The interval between keep-alive marks. */
export const markEveryMs = 10_000

interface Backlog {
  changes: number
  readonly watchers: { readonly size: number }
}

export class Watchers {
  readonly #marks: SharedIntervals
  /** Maps each watcher to the function that stops its marks and removes its abort listener. */
  readonly #watchers = new Map<Watcher, () => void>()
  readonly #audience = new Audience<Watcher>()
  readonly #backlog: Backlog = { changes: 0, watchers: this.#watchers }
  #retained: ChangeWindows
  #version: number
  #closed = false

  constructor(clock: Clock, version: number) {
    this.#marks = new SharedIntervals(clock, markEveryMs)
    this.#retained = new ChangeWindows(version)
    this.#version = version
  }

  /** All changes up to this version have been published. */
  get version(): number {
    return this.#version
  }

  /** `unpublished` must hold all changes of each command in it, in the same order on every replica. */
  publish(unpublished: readonly RecordChange[], version: number): void {
    this.#version = version
    for (const change of withFractionalVersions(unpublished)) {
      const window = windowOf(change)
      const isOfNamespace = isNamespaceMarker(change)
      if (isOfNamespace && change.was === undefined) this.#retained.created(window)
      this.#retained.add(window, change)
      this.#audience.visit(window, change.kind, keyOf(change), (watcher) => watcher.push(change))
      if (!isOfNamespace || change.type === 'set') continue
      this.#retained.removed(window, change.version)
      for (const watcher of this.#watchers.keys()) if (watcher.windows?.includes(window)) watcher.endAt(change.version)
    }
  }

  /** Called after a snapshot has replaced the tables. Every watcher must resync. */
  reset(version: number): void {
    this.#version = version
    this.#retained = new ChangeWindows(version)
    for (const watcher of this.#watchers.keys()) watcher.lose()
  }

  /** Ends when the signal fires or the store closes. May be iterated once. */
  watch({ kinds, prefix = '', visibility, since = this.#version, signal }: StoreWatchOptions = {}): AsyncIterable<StoreChange> {
    return this.#follow(new Watcher(kinds, prefix, visibility, since, this.#backlog), since, signal)
  }

  close(): void {
    this.#closed = true
    for (const release of this.#watchers.values()) release()
  }

  async *#follow(watcher: Watcher, since: number, signal: AbortSignal | undefined): AsyncGenerator<StoreChange, void, void> {
    const missed = this.#retained.after(since, watcher.windows)
    if (missed === undefined) watcher.lose()
    else for (const change of missed) watcher.push(change)
    this.#audience.add(watcher)
    const stopMarks = this.#marks.add(() => watcher.owe(this.#version))
    // Release on abort too. A reader that abandons the iterator between two changes never reaches the `finally` block.
    const release = (): void => {
      signal?.removeEventListener('abort', release)
      stopMarks()
      if (this.#watchers.delete(watcher)) this.#audience.delete(watcher)
      watcher.lose()
    }
    this.#watchers.set(watcher, release)
    signal?.addEventListener('abort', release)
    try {
      while (!this.#closed && signal?.aborted !== true && !watcher.isOver) {
        const next = watcher.take(this.#version)
        if (next === undefined) await watcher.woken()
        else yield next
      }
    } finally {
      release()
    }
  }
}

/** One reader's state: its queued changes, whether it has missed changes, and whether a mark is due. */
class Watcher {
  /** Undefined for all windows. */
  readonly windows: readonly string[] | undefined
  readonly kinds: ReadonlySet<WatchedRowKind> | undefined
  readonly prefix: string
  readonly #backlog: Backlog
  readonly #visibility: Visibility | undefined
  /** The version that the reader claims to have. It may come from a replica that is ahead of this replica. */
  #since: number
  readonly #queue = new BoundedQueue<RecordChange>(queuedMax, 'refuse')
  #queuedBytes = 0
  #needsResync = false
  #isMarkDue = true
  #isEnding = false
  #waiting: PromiseWithResolvers<void> | undefined

  constructor(
    kinds: readonly WatchedRowKind[] | undefined,
    prefix: string,
    visibility: Visibility | undefined,
    since: number,
    backlog: Backlog,
  ) {
    this.#backlog = backlog
    this.#visibility = visibility
    this.prefix = prefix
    this.kinds = kinds && new Set(kinds)
    this.#since = since
    const wantsCommon = kinds?.some((kind) => kind === 'node' || kind === 'cluster') ?? true
    // A caller that sees only one namespace needs only that namespace's window, and the common one for nodes and the cluster
    // record.
    if (visibility !== undefined && visibility.seesAll === undefined && visibility.node === undefined)
      this.windows = wantsCommon ? [visibility.namespace, commonWindow] : [visibility.namespace]
  }

  push(change: RecordChange): void {
    // Queue nothing after an overflow. The reader lists all objects again when it receives the resync.
    if (this.#needsResync || this.#isEnding) return
    if (change.version <= this.#since || this.kinds?.has(change.kind) === false || !this.#wants(change)) return
    this.#queuedBytes += valueBytes(change)
    const { changes, watchers } = this.#backlog
    const isOverShare = changes >= backlogMax && this.#queue.size * watchers.size >= backlogMax
    if (this.#queuedBytes > watchBufferBytesMax || isOverShare || !this.#queue.push(change)) this.lose()
    else this.#backlog.changes++
    this.wake()
  }

  #wants(change: RecordChange): boolean {
    if (change.kind === 'node' || change.kind === 'cluster') return true
    if (keyOf(change)?.startsWith(this.prefix) === false) return false
    return this.#visibility === undefined || canSee(this.#visibility, change.type === 'set' ? change.object : change.was)
  }

  /**
   * Ends the watch, because its namespace was removed. A reader that is already past that version watches a later namespace with
   * the same name, and continues.
   */
  endAt(version: number): void {
    this.#isEnding ||= version > this.#since
    this.wake()
  }

  get isOver(): boolean {
    return this.#isEnding && this.#queue.peek() === undefined
  }

  /** Discards the queued changes, so that the reader gets a resync next. */
  lose(): void {
    this.#needsResync = true
    this.#backlog.changes -= this.#queue.size
    this.#queue.drain()
    this.#queuedBytes = 0
    this.wake()
  }

  /** Schedules a keep-alive mark. */
  owe(version: number): void {
    // If the reader is still ahead when a mark is due, assume that its version comes from another cluster or a discarded log.
    if (version < this.#since) this.lose()
    else this.#isMarkDue = true
    this.wake()
  }

  /** Returns the next event. A resync or mark reports `version`. */
  take(version: number): StoreChange | undefined {
    if (this.#needsResync) {
      this.#needsResync = false
      this.#isMarkDue = false
      this.#since = version
      return { type: 'resync', version }
    }
    const change = this.#queue.shift()
    if (change !== undefined) {
      this.#backlog.changes--
      this.#queuedBytes -= valueBytes(change)
      return this.#isMidway(change) ? change : { ...change, version: commandOf(change) }
    }
    if (!this.#isMarkDue) return undefined
    this.#isMarkDue = false
    return { type: 'mark', version: Math.max(version, this.#since) }
  }

  /** True if the queue holds another change from the same command. */
  #isMidway(change: RecordChange): boolean {
    const next = this.#queue.peek()
    return next !== undefined && commandOf(next) === commandOf(change)
  }

  woken(): Promise<void> {
    this.#waiting ??= Promise.withResolvers<void>()
    return this.#waiting.promise
  }

  wake(): void {
    this.#waiting?.resolve()
    this.#waiting = undefined
  }
}

/**
 * Gives each change a distinct version, so that a reader can resume in the middle of a command. The last change keeps the
 * command's version v. Earlier changes get fractions between v - 1 and v - 0.5, so a reader that rounds them sees duplicates but
 * misses nothing.
 */
function withFractionalVersions(changes: readonly RecordChange[]): readonly RecordChange[] {
  const placed: RecordChange[] = []
  for (let from = 0, to = 0; from < changes.length; from = to) {
    const { version } = changes[from] as RecordChange
    while (changes[to]?.version === version) to++
    const last = to - 1
    for (let at = from; at < last; at++) {
      const share = (at - from + 1) / (to - from)
      placed.push({ ...(changes[at] as RecordChange), version: version - 1 + share / 2 })
    }
    placed.push(changes[last] as RecordChange)
  }
  return placed
}

function keyOf(change: RecordChange): string | undefined {
  return change.kind === 'kv' ? (change.type === 'set' ? change.object : change.was).key : undefined
}

function commandOf({ version }: RecordChange): number {
  return Math.ceil(version)
}

/** A tenant's network `default` is created and removed with its namespace, whose own record reaches no watcher. */
function isNamespaceMarker(change: RecordChange): boolean {
  if (change.kind !== 'network') return false
  const { name, namespace } = change.type === 'set' ? change.object : change.was
  return namespace !== undefined && name === defaultNetwork.name
}
