/**
 * skein/express-session: keeps the sessions of express-session in the cluster.
 * @module
 */

import expressSession, { type SessionData, type Store } from 'express-session'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { HeldResponses } from './held-responses.js'
import type { SessionStoreOptions } from './session-options.js'
import { hasSameData, nextRecord, type SessionRecord, sessionOf } from './session-record.js'
import { callBack, StoredSessions } from './sessions.js'

type Callback<T = void> = (error: unknown, result?: T) => void

/**
 * Makes a store for express-session, with `touch`, `all`, `length` and `clear`. A response waits until its session is saved or
 * destroyed. Without a quorum, its calls fail after `deadlineMs`.
 * @throws ERR_SKEIN_INVALID_OPTION
 * @example
 * import express from 'express'
 * import session from 'express-session'
 * import { sessionStore } from 'skein/express-session'
 *
 * express().use(session({ store: sessionStore(cluster), secret: 'change me', resave: false, saveUninitialized: false }))
 */
export function sessionStore(
  cluster: Pick<Cluster, 'kv'>,
  options: SessionStoreOptions = {},
): Store & Required<Pick<Store, 'touch' | 'all' | 'length' | 'clear'>> {
  return new SkeinSessionStore(new StoredSessions(cluster, options))
}

class SkeinSessionStore extends expressSession.Store {
  readonly #sessions: StoredSessions
  /** What each session object held when it was loaded or last saved. A session without an entry is new. */
  readonly #known = new WeakMap<object, SessionRecord>()
  /** Delays HTTP responses until their session's write has finished, so that the browser's next request sees it. */
  readonly #responses = new HeldResponses()

  constructor(sessions: StoredSessions) {
    super()
    this.#sessions = sessions
  }

  get(id: string, callback: Callback<SessionData | null>): void {
    callBack(async () => {
      const record = await this.#sessions.get(id)
      if (record === undefined) return null
      const session = sessionOf(record)
      this.#known.set(session, record)
      return session as unknown as SessionData
    }, callback)
  }

  override createSession(...[request, loaded]: Parameters<Store['createSession']>): ReturnType<Store['createSession']> {
    const [session, record] = [super.createSession(request, loaded), this.#known.get(loaded)]
    if (record !== undefined) this.#known.set(session, record)
    this.#responses.track(session.id, request)
    return session
  }

  set(id: string, session: SessionData, callback?: Callback): void {
    callBack(async () => {
      const [incoming, known] = [this.#sessions.recordOf(id, session), this.#knownAs(id, session)]
      // With `resave`, express-session saves unchanged sessions too.
      if (known !== undefined && hasSameData(known, incoming)) return await this.#renew(incoming, known)
      // A request that was in flight during a logout must not bring the session back.
      const saving = this.#sessions.save(id, (stored) => (stored === undefined && known !== undefined ? undefined : incoming))
      await this.#responses.holdOwn(id, (session as { readonly req?: object }).req, saving)
      if (session instanceof expressSession.Session) this.#known.set(session, incoming)
    }, callback)
  }

  override touch(id: string, session: SessionData, callback?: Callback): void {
    // A renewal keeps the stored data, so only the cookie is encoded.
    callBack(
      async () => await this.#renew(this.#sessions.recordOf(id, { cookie: session.cookie }), this.#knownAs(id, session)),
      callback,
    )
  }

  destroy(id: string, callback?: Callback): void {
    callBack(() => this.#responses.holdAll(id, this.#sessions.destroy(id)), callback)
  }

  override all(callback: Callback<Record<string, SessionData>>): void {
    callBack(async () => {
      const pairs: [string, unknown][] = []
      for await (const record of this.#sessions.all()) pairs.push([record.id, sessionOf(record)])
      return Object.fromEntries(pairs) as Record<string, SessionData>
    }, callback)
  }

  override length(callback: Callback<number>): void {
    callBack(async () => {
      let count = 0
      for await (const _record of this.#sessions.all()) count++
      return count
    }, callback)
  }

  override clear(callback?: Callback): void {
    callBack(() => this.#sessions.clear(), callback)
  }

  /**
   * Extends the expiry, and keeps the stored data, which another request may have changed. Most requests need no call to the
   * cluster.
   */
  async #renew(incoming: SessionRecord, known: SessionRecord | undefined): Promise<void> {
    // `nextRecord` returns undefined if only the expiry has moved, by less than a tenth of the lifetime.
    if (known !== undefined && nextRecord(known, { ...incoming, data: known.data }) === undefined) return
    await this.#sessions.save(incoming.id, (stored) => stored && { ...incoming, data: stored.data })
  }

  #knownAs(id: string, session: object): SessionRecord | undefined {
    const known = this.#known.get(session)
    return known?.id === id ? known : undefined
  }
}
