/**
 * Dashboard sessions of users who sign in with an access key. Each key gets its own cluster client, so the managers authorise and
 * audit every call as that key. Such a session never uses the server's own credentials.
 */
import { setMaxListeners } from 'node:events'
import { type Clock, dayMs } from '../../../base/clock.js'
import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { allNamespaces } from '../../../model/tenants/namespace.js'
import type { AccessKey } from '../../../protocol/contract/access.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import { scopeOfKey } from './feed.js'
import { digestOf, issueSecret } from './link-key-auth.js'
import { groupBy } from './summary.js'
import { Viewer } from './viewer.js'

export type ConnectWithKey = (
  url: string,
  o: { readonly signal: AbortSignal; readonly discover: boolean },
) => Promise<Cluster & AsyncDisposable>

export interface SignedInKey {
  readonly key: AccessKey
  readonly viewer: Viewer
  /** Aborts when the key's sessions end. */
  readonly ended: AbortController
  /** The open streams and terminals. */
  streams: number
  usedMs: number
}

/** How often a key is checked. The cluster disconnects a revoked key at once, and its sessions end at the next check. */
const checkEveryMs = 500
/** The idle timeout of a session. Long enough that a phone that slept overnight is still signed in. */
export const idleMs = dayMs
/**
 * Each key needs a connection to a manager. Beyond this number, the namespace with the most keys loses its least recently used
 * one.
 */
const keysMax = 200
/** Limits concurrent sign-ins, because anybody can submit invented keys, and each attempt costs the managers a handshake. */
const attemptsMax = 8
const attemptMs = 15_000
const sessionsPerKeyMax = 100

/** Returns the secret part of an access key, or undefined for other text. */
export function accessTokenIn(text: string): string | undefined {
  return /^["']?(?:skein:\/\/)?(SKN-A1-[0-9a-z-]{1,200})(?:@|["']?$)/i.exec(text)?.[1]
}

export class KeySessions {
  readonly #deps: { readonly cluster: Cluster; readonly clock: Clock; readonly connect: ConnectWithKey }
  /** By the key's id. `sessions` holds the digests of tokens. */
  readonly #keys = new Map<string, SignedInKey & { readonly sessions: Map<string, true> }>()
  readonly #stopping = new AbortController()
  readonly #watches = new Set<Promise<void>>()
  #attempts = 0

  constructor(deps: { readonly cluster: Cluster; readonly clock: Clock; readonly connect: ConnectWithKey }) {
    this.#deps = deps
  }

  /** Returns the session's token. @throws {SkeinError} ERR_SKEIN_BUSY, ERR_SKEIN_FORBIDDEN, and the errors of `connect` */
  async signIn(accessToken: string): Promise<string> {
    if (this.#attempts >= attemptsMax)
      throw new SkeinError('ERR_SKEIN_BUSY', 'too many sign-ins are in progress; try again', { limit: 'sign-ins' })
    const ended = new AbortController()
    const cancel = this.#deps.clock.after(attemptMs, () => ended.abort())
    let client: (Cluster & AsyncDisposable) | undefined
    this.#attempts++
    try {
      const signal = AbortSignal.any([ended.signal, this.#stopping.signal])
      client = await this.#connect(accessToken, signal)
      const key = await client.access.self({ signal })
      if (key === undefined)
        throw new SkeinError('ERR_SKEIN_FORBIDDEN', 'the cluster does not know this access key', {
          role: 'session',
          verb: 'dashboard',
        })
      signal.throwIfAborted()
      let known = this.#keys.get(key.id)
      if (known === undefined) {
        known = this.#keep(key, client, ended)
        client = undefined
      }
      known.usedMs = this.#deps.clock.now()
      return issueSecret(known.sessions, true, sessionsPerKeyMax)
    } finally {
      this.#attempts--
      cancel()
      await client?.[Symbol.asyncDispose]()
    }
  }

  find(token: string): SignedInKey | undefined {
    const digest = digestOf(token)
    const found = [...this.#keys.values()].find(({ sessions }) => sessions.has(digest))
    if (found !== undefined) found.usedMs = this.#deps.clock.now()
    return found
  }

  signOut(token: string): void {
    const digest = digestOf(token)
    for (const { sessions, ended } of this.#keys.values()) if (sessions.delete(digest) && sessions.size === 0) ended.abort()
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    for (const { ended } of this.#keys.values()) ended.abort()
    await Promise.all(this.#watches)
  }

  /** The addresses in a key's text are ignored. Otherwise any visitor could make this host connect to any other. */
  async #connect(accessToken: string, signal: AbortSignal): Promise<Cluster & AsyncDisposable> {
    const { items } = await this.#deps.cluster.nodes.list({ signal })
    const managers = items.filter(({ role, address }) => role === 'manager' && address !== '')
    const readyFirst = managers.sort((a, b) => Number(b.state === 'ready') - Number(a.state === 'ready'))
    const url = `skein://${accessToken}@${readyFirst.map(({ address }) => address).join(',')}`
    return await this.#deps.connect(url, { signal, discover: true })
  }

  #keep(key: AccessKey, client: Cluster & AsyncDisposable, ended: AbortController) {
    if (this.#keys.size >= keysMax) {
      const groups = [...groupBy([...this.#keys.values()], (each) => each.key.namespace).values()]
      const [largest] = groups.sort((a, b) => b.length - a.length)
      largest?.sort((a, b) => a.usedMs - b.usedMs)[0].ended.abort()
    }
    const viewer = new Viewer(client.namespace(allNamespaces), this.#deps.clock, () => scopeOfKey(key))
    const signedIn = { key, viewer, ended, streams: 0, usedMs: this.#deps.clock.now(), sessions: new Map<string, true>() }
    this.#keys.set(key.id, signedIn)
    setMaxListeners(0, ended.signal)
    ended.signal.addEventListener('abort', () => this.#keys.delete(key.id))
    const watch = this.#watch(signedIn, client).finally(() => this.#watches.delete(watch))
    this.#watches.add(watch)
    return signedIn
  }

  /** Ends the key's sessions once it is revoked, expired or idle. They survive while no manager is reachable. Never rejects. */
  async #watch(signedIn: SignedInKey, client: Cluster & AsyncDisposable): Promise<void> {
    const { clock } = this.#deps
    const { signal } = signedIn.ended
    while (!signal.aborted) {
      const isRejected = await client.access.self({ signal, deadlineMs: 2_000 }).then(
        (key) => key === undefined,
        (error: unknown) => isSkeinError(error, 'ERR_SKEIN_BAD_ACCESS_KEY'),
      )
      if (signedIn.streams > 0) signedIn.usedMs = clock.now()
      const hasExpired = clock.wallMs() >= (signedIn.key.expiresAt?.getTime() ?? Number.POSITIVE_INFINITY)
      if (isRejected || hasExpired || clock.now() > signedIn.usedMs + idleMs) signedIn.ended.abort()
      await pause(clock, checkEveryMs, signal)
    }
    await client[Symbol.asyncDispose]()
  }
}
