import { randomBytes } from 'node:crypto'
import type { Clock } from '../../../base/clock.js'
import { sha256Hex } from '../../../base/values/sha256.js'
import type { SessionAccess } from './protocol.js'

/** Long enough to open a tunnel first, and short enough that a link in an old log is worthless. */
export const linkLifetimeMs = 15 * 60_000
/** The limit on unused links, and on sessions. Beyond it the oldest is dropped. */
const retainedMax = 1_000

/**
 * Authenticates the dashboard's sign-in links, by exchanging the single-use key in a link for a session token. Both are stored as
 * digests, so that the timing of a lookup reveals nothing.
 */
export class LinkKeyAuth {
  readonly #clock: Pick<Clock, 'now'>
  readonly #links = new Map<string, { readonly access: SessionAccess; readonly untilMs: number }>()
  readonly #sessions = new Map<string, SessionAccess>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  newKey(access: SessionAccess): string {
    return issueSecret(this.#links, { access, untilMs: this.#clock.now() + linkLifetimeMs })
  }

  redeem(key: string): { readonly token: string; readonly access: SessionAccess } | 'expired' | 'unknown' {
    const link = this.#links.get(digestOf(key))
    if (link === undefined) return 'unknown'
    this.#links.delete(digestOf(key))
    return this.#clock.now() > link.untilMs ? 'expired' : { token: issueSecret(this.#sessions, link.access), access: link.access }
  }

  accessOf(token: string): SessionAccess | undefined {
    return this.#sessions.get(digestOf(token))
  }

  end(token: string): void {
    this.#sessions.delete(digestOf(token))
  }
}

/** Stores the value under a new secret, and returns the secret. */
export function issueSecret<T>(entries: Map<string, T>, value: T, countMax = retainedMax): string {
  const secret = randomBytes(24).toString('base64url')
  entries.set(digestOf(secret), value)
  const [oldest = ''] = entries.keys()
  if (entries.size > countMax) entries.delete(oldest)
  return secret
}

export function digestOf(secret: string): string {
  return sha256Hex(secret)
}
