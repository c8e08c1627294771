/**
 * The keys under one prefix of the cluster's key-value store, as used by a session or rate-limit store. It derives safe key
 * names, tracks deadlines, and serialises the operations on each key.
 */

import { createHash } from 'node:crypto'
import { type Clock, clockKey } from '../../base/clock.js'
import { systemClock } from '../../base/system.js'
import { transactionItemsMax } from '../../model/apps/kv.js'
import type { KeyEntry, KV } from '../../protocol/contract/apps/kv.js'
import type { CountingKV } from '../../protocol/contract/apps/kv-count.js'

/** Returns the options for the next call, with the time that is left. */
export type RemainingDeadline = () => { readonly deadlineMs: number }

export class KeySpace {
  readonly kv: KV & Partial<CountingKV>
  readonly prefix: string
  readonly #clock: Clock
  readonly #deadlineMs: number
  readonly #queueTails = new Map<string, Promise<unknown>>()

  constructor(kv: KV & { readonly [clockKey]?: Clock }, prefix: string, deadlineMs = 10_000) {
    this.kv = kv
    this.#clock = kv[clockKey] ?? systemClock
    this.prefix = prefix
    this.#deadlineMs = deadlineMs
  }

  /**
   * The key for a session id or client identifier. The input is untrusted, so unusual or long text is replaced by its digest. No
   * key has a slash after the prefix, so it cannot reach a store under a longer prefix such as `session/admin/`.
   */
  keyOf(input: unknown): string {
    const text = String(input)
    if (/^[\w.:@=+-]{1,128}$/.test(text)) return this.prefix + text
    return `${this.prefix}#${createHash('sha256').update(text, 'utf16le').digest('base64url')}`
  }

  /** Starts the time limit of one operation. */
  begin(): RemainingDeadline {
    const endMs = this.#clock.now() + this.#deadlineMs
    return () => ({ deadlineMs: Math.max(1, Math.floor(endMs - this.#clock.now())) })
  }

  /** Runs the operations on one key in order, so that they do not conflict. Waiting counts against the time limit. */
  serially<T>(key: string, work: (remaining: RemainingDeadline) => Promise<T>): Promise<T> {
    const remaining = this.begin()
    const result = (this.#queueTails.get(key) ?? Promise.resolve()).then(() => work(remaining))
    const forget = (): void => {
      if (this.#queueTails.get(key) === queued) this.#queueTails.delete(key)
    }
    const queued = result.then(forget, forget)
    this.#queueTails.set(key, queued)
    return result
  }

  async *entries(): AsyncGenerator<KeyEntry> {
    for await (const entry of this.kv.list(this.prefix, { deadlineMs: this.#deadlineMs }))
      if (!entry.key.includes('/', this.prefix.length)) yield entry
  }

  async clear(): Promise<void> {
    const writes: { readonly key: string; readonly delete: true }[] = []
    const flush = () => this.kv.transaction([], writes.splice(0), { deadlineMs: this.#deadlineMs })
    for await (const { key } of this.entries()) if (writes.push({ key, delete: true }) === transactionItemsMax) await flush()
    if (writes.length > 0) await flush()
  }
}
