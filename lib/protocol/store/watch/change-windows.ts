/**
 * Buffers a manager's recent store changes, so that a watcher can resume from an earlier version. Each namespace has its own
 * buffer ("window"), so that a flood of changes in one does not evict those of the others. A tenant is any namespace but
 * `default`. Pure.
 */
import { fairCap } from '../../../base/fair-cap.js'
import { defaultNamespace, namespaceOf } from '../../../model/tenants/namespace.js'
import type { RecordChange } from './changes.js'

/** The number of changes retained in one window. */
export const retainedMax = 10_000
/** The limit on value bytes in each watcher's queue and in one window. A single value can be 1 MiB. */
export const watchBufferBytesMax = 16 * 1024 * 1024
/** The limit on the windows of all tenants together. Beyond it, the largest windows shrink. */
export const tenantWindowsBytesMax = 64 * 1024 * 1024
/** A window is trimmed only this far beyond its limit, which amortises the cost of copying. */
const slack = 1.05

/** About what a retained change costs besides its values. */
const changeBytes = 512

/** The window of the nodes and the cluster's record, which belong to no namespace. */
export const commonWindow = ''

interface Window {
  changes: RecordChange[]
  valueBytes: number
  /** Changes up to this version are no longer retained. */
  forgotten: number
}

export class ChangeWindows {
  readonly #windows = new Map<string, Window>()
  /** No window reaches back beyond this version. */
  readonly #start: number
  /** The version at which a namespace was last removed. */
  #removed = 0
  #tenantsBytes = 0

  constructor(version: number) {
    this.#start = version
  }

  add(name: string, change: RecordChange): void {
    const window = this.#windows.get(name) ?? this.#open(name, this.#start)
    window.changes.push(change)
    window.valueBytes += valueBytes(change)
    if (isTenant(name)) this.#tenantsBytes += valueBytes(change) + changeBytes
    if (window.changes.length > slack * retainedMax || window.valueBytes > slack * watchBufferBytesMax) this.#trim(name, window)
    if (this.#tenantsBytes > slack * tenantWindowsBytesMax) this.#trimTenants()
  }

  /**
   * Opens the window of a new namespace. It does not reach back before the last namespace removal, because a reader with an older
   * version may have watched an earlier namespace with the same name.
   */
  created(namespace: string): void {
    this.#open(namespace, Math.max(this.#start, this.#removed))
  }

  removed(namespace: string, version: number): void {
    const window = this.#windows.get(namespace)
    if (window !== undefined) this.#tenantsBytes -= bytesOf(window)
    this.#windows.delete(namespace)
    this.#removed = version
  }

  /**
   * The changes after a version, in order. Undefined if some are no longer retained.
   * @param names Default: all windows.
   */
  after(since: number, names: readonly string[] | undefined): readonly RecordChange[] | undefined {
    const windows = names?.flatMap((name) => this.#windows.get(name) ?? []) ?? [...this.#windows.values()]
    if (since < this.#start || (names === undefined && since < this.#removed)) return undefined
    if (windows.some(({ forgotten }) => since < forgotten)) return undefined
    const later = ({ changes }: Window) => changes.slice(changes.findLastIndex(({ version }) => version <= since) + 1)
    return windows.flatMap(later).sort((a, b) => a.version - b.version)
  }

  #open(name: string, forgotten: number): Window {
    const window = { changes: [], valueBytes: 0, forgotten }
    this.#windows.set(name, window)
    return window
  }

  #trimTenants(): void {
    const tenants = [...this.#windows].filter(([name]) => isTenant(name))
    const sizes = tenants.map(([, window]) => bytesOf(window))
    const cap = fairCap(sizes, tenantWindowsBytesMax)
    for (const [name, window] of tenants) if (bytesOf(window) > cap) this.#trim(name, window, cap)
  }

  /** Drops the oldest changes until the rest is within the limits. */
  #trim(name: string, window: Window, bytesMax = Number.POSITIVE_INFINITY): void {
    const { changes } = window
    const before = bytesOf(window)
    const isOver = (count: number): boolean =>
      count > retainedMax || window.valueBytes > watchBufferBytesMax || window.valueBytes + count * changeBytes > bytesMax
    let cut = 0
    for (; isOver(changes.length - cut); cut++) window.valueBytes -= valueBytes(changes[cut] as RecordChange)
    window.forgotten = (changes[cut - 1] as RecordChange).version
    window.changes = changes.slice(cut)
    if (isTenant(name)) this.#tenantsBytes -= before - bytesOf(window)
  }
}

export function windowOf(change: RecordChange): string {
  if (change.kind === 'node' || change.kind === 'cluster') return commonWindow
  return namespaceOf(change.type === 'set' ? change.object : change.was)
}

/** The size of a key's old and new values. Other records are small and count as 0. */
export function valueBytes(change: RecordChange): number {
  if (change.kind !== 'kv') return 0
  return (change.was?.value.length ?? 0) + (change.type === 'set' ? change.object.value.length : 0)
}

function isTenant(name: string): boolean {
  return name !== commonWindow && name !== defaultNamespace
}

function bytesOf({ changes, valueBytes }: Window): number {
  return valueBytes + changes.length * changeBytes
}
