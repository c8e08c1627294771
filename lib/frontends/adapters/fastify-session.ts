/**
 * skein/fastify-session: keeps the sessions of `@fastify/session` in the cluster.
 * @module
 */

import type { SessionStore } from '@fastify/session'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { emitAdapterWarning } from './options.js'
import type { SessionStoreOptions } from './session-options.js'
import { type SessionRecord, sessionOf } from './session-record.js'
import { callBack, StoredSessions } from './sessions.js'

type Session = Parameters<SessionStore['set']>[1]

/**
 * Makes a store for `@fastify/session`. Without a quorum, its calls fail after `deadlineMs`.
 * @throws ERR_SKEIN_INVALID_OPTION
 * @example
 * import cookie from '@fastify/cookie'
 * import session from '@fastify/session'
 * import fastify from 'fastify'
 * import { sessionStore } from 'skein/fastify-session'
 *
 * await fastify().register(cookie).register(session, { store: sessionStore(cluster), secret: 'change me, to 32 characters or more' })
 */
export function sessionStore(cluster: Pick<Cluster, 'kv'>, options: SessionStoreOptions = {}): SessionStore {
  const sessions = new StoredSessions(cluster, options)
  let isWarned = false
  return {
    get(id, callback) {
      callBack(async () => {
        const record = await sessions.get(id)
        return record === undefined ? null : (sessionOf(record) as unknown as Session)
      }, callback)
    },
    set(id, session, callback) {
      callBack(async () => {
        const incoming = sessions.recordOf(id, session)
        if (!isWarned && 'isModified' in session && !('__fastifySessionMetadata' in incoming.data)) {
          isWarned = true
          emitAdapterWarning(
            'sessionStore',
            'with this release of @fastify/session, a request in flight can undo a logout; upgrade to 11.2.2',
          )
        }
        await sessions.save(id, () => incoming)
      }, callback)
    },
    // Called for every request of a rolling session, even one that changed nothing.
    compareAndSet(id, generation, session, callback) {
      callBack(async () => {
        const incoming = sessions.recordOf(id, session)
        const isRenewal =
          generationOf(incoming) === generation && (session as { isModified?(): boolean }).isModified?.() === false
        // The callback gets the stored session, and returns what to save. Undefined refuses the save.
        const isSaved = await sessions.save(id, (stored) => {
          if (stored === undefined || generationOf(stored) !== generation) return undefined
          return isRenewal ? { ...incoming, data: stored.data } : incoming
        })
        // The plugin knows this code, and clears the cookie.
        if (!isSaved) throw Object.assign(new Error('the session has ended, or was regenerated'), { code: 'ENOENT' })
      }, callback)
    },
    destroy(id, callback) {
      callBack(() => sessions.destroy(id), callback)
    },
  }
}

/** A regenerated session keeps its id in the store, and gets a new generation. */
function generationOf({ id, data }: SessionRecord): string {
  const { __fastifySessionMetadata: metadata } = data as { readonly __fastifySessionMetadata?: { readonly generation?: string } }
  return metadata?.generation ?? id
}
