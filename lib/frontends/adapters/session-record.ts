/** The stored form of an Express or Fastify session, and the rule that skips a write if only its expiry has moved slightly. */

import { isDeepStrictEqual } from 'node:util'
import { copyResult } from '../../base/copy.js'
import { ttlMsMax } from '../../model/apps/kv.js'

type Fields = Readonly<Record<string, unknown>>

export interface SessionRecord {
  readonly id: string
  /** The expiry time, by the wall clock of the process that wrote the record. */
  readonly endMs: number
  readonly lifetimeMs: number
  readonly cookie: Fields | undefined
  /** The session without its cookie. */
  readonly data: Fields
}

/** @param ttlMs The lifetime of a session whose cookie has no expiry. */
export function recordOf(id: string, session: unknown, ttlMs: number, nowMs: number): SessionRecord {
  const { cookie, ...data } = JSON.parse(JSON.stringify(session)) as Fields & { readonly cookie?: Fields }
  const maxAgeMs = [cookie?.originalMaxAge, cookie?.maxAge].find((each) => typeof each === 'number')
  const expiresMs = typeof cookie?.expires === 'string' ? Date.parse(cookie.expires) : Number.NaN
  const endMs = Math.min(Number.isNaN(expiresMs) ? nowMs + (maxAgeMs ?? ttlMs) : expiresMs, nowMs + ttlMsMax)
  return { id, endMs, lifetimeMs: Math.min(maxAgeMs ?? endMs - nowMs, ttlMsMax), cookie, data }
}

/** A copy that the caller may change. */
export function sessionOf({ cookie, data }: SessionRecord): Record<string, unknown> {
  return copyResult({ cookie, ...data })
}

export function hasSameData(a: SessionRecord, b: SessionRecord): boolean {
  return isDeepStrictEqual(a.data, b.data)
}

/** The record that replaces `stored`, or undefined if only the expiry has moved, by less than a tenth of the lifetime. */
export function nextRecord(stored: SessionRecord, incoming: SessionRecord): SessionRecord | undefined {
  // express-session derives the lifetime from two readings of the clock, so it is not compared exactly.
  const isShortened = incoming.lifetimeMs < 0.9 * stored.lifetimeMs && incoming.endMs < stored.endMs
  if (isShortened || incoming.endMs - stored.endMs >= incoming.lifetimeMs / 10) return incoming
  if (hasSameData(stored, incoming) && isDeepStrictEqual(settingsOf(stored), settingsOf(incoming))) return undefined
  if (incoming.endMs >= stored.endMs) return incoming
  // A slow request must not undo the renewal by a later request.
  return { ...incoming, endMs: stored.endMs, cookie: incoming.cookie && { ...incoming.cookie, expires: stored.cookie?.expires } }
}

function settingsOf({ cookie }: SessionRecord): Fields {
  const times = ['expires', 'originalExpires', 'maxAge', 'originalMaxAge']
  return Object.fromEntries(Object.entries(cookie ?? {}).filter(([name]) => !times.includes(name)))
}
