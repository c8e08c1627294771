/**
 * Records that the webhook was alerted to a lost quorum. The cluster state cannot be written without a quorum, so the manager
 * that sent the alert keeps this record (a "notice") on its own disk.
 */

import { makeKey } from '../../../base/storage/keyspace.js'
import type { Storage } from '../../../base/storage/storage.js'
import type { SentAlert } from '../../../model/problem.js'
import type { NoticeStore } from './announcer.js'

const key = makeKey('webhook', 'quorum')

export class LocalNotices implements NoticeStore {
  readonly #storage: Storage
  readonly #receiver: string
  #notices: readonly SentAlert[] = []

  private constructor(storage: Storage, receiver: string) {
    this.#storage = storage
    this.#receiver = receiver
  }

  /** A record that cannot be read, or that is for another receiver, counts as none. */
  static async open(storage: Storage, receiver: string): Promise<LocalNotices> {
    const noticeStore = new LocalNotices(storage, receiver)
    const stored = await storage
      .get(key)
      .then((bytes) => bytes && (JSON.parse(Buffer.from(bytes).toString()) as { receiver: string; notices: SentAlert[] }))
      .catch(() => undefined)
    if (stored?.receiver === receiver) noticeStore.#notices = stored.notices
    return noticeStore
  }

  notices(): readonly SentAlert[] {
    return this.#notices
  }

  /** There is only one such problem, so a delivery either begins it or ends it. */
  async record(began: readonly SentAlert[]): Promise<void> {
    this.#notices = began
    const value = Buffer.from(JSON.stringify({ receiver: this.#receiver, notices: began }))
    // A hung or full disk must not hold up the next alert. Without the record, a restart repeats this one or omits its end.
    this.#storage
      .batch([began.length === 0 ? { type: 'delete', key } : { type: 'put', key, value }], { sync: true })
      .catch(() => {})
  }
}
