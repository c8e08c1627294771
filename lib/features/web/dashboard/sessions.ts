/**
 * Manages the dashboard's sessions. A user signs in either with a single-use link, and then acts with the server's own
 * credentials, or with an access key, and then acts as that key.
 */
import type { Clock } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { labelOfKey } from '../../../model/tenants/access-key.js'
import type { AccessKey } from '../../../protocol/contract/access.js'
import type { Cluster } from '../../../protocol/contract/cluster.js'
import { scopeOfKey } from './feed.js'
import { accessTokenIn, type ConnectWithKey, KeySessions, type SignedInKey } from './key-sessions.js'
import { LinkKeyAuth } from './link-key-auth.js'
import type { SessionAccess, SessionIdentity } from './protocol.js'
import { Viewer } from './viewer.js'

export interface SessionsDeps {
  /** The client that sessions from links use. */
  readonly cluster: Cluster
  readonly clock: Clock
  readonly connect: ConnectWithKey
  /** No session may change anything, whatever its key. */
  readonly isReadOnly?: boolean | undefined
  /** Called when a link was opened, in time or too late. */
  readonly onLinkSpent?: (() => void) | undefined
  /** Restricts sessions from links to this namespace, and forbids them to change nodes. */
  readonly namespace?: string | undefined
}

export interface DashboardSession {
  /** Empty for a visitor whom an app's own login has admitted. */
  readonly token: string
  readonly access: SessionAccess
  /** The cluster client and the live data feed that the session uses. */
  readonly viewer: Viewer
  /** Absent for the session of a link. */
  readonly signedIn?: SignedInKey
}

/** One key must not take all of the server's connections. */
const streamsPerKeyMax = 64

export class DashboardSessions {
  readonly #deps: SessionsDeps
  readonly #links: LinkKeyAuth
  readonly #linkViewer: Viewer
  readonly #keys: KeySessions
  /** The open streams and terminals, with the tokens of their sessions. */
  readonly #open = new Map<AbortController, string>()
  /** The access key with which the server itself runs, if it has one. */
  #ownKey: AccessKey | undefined

  constructor(deps: SessionsDeps) {
    this.#deps = deps
    this.#links = new LinkKeyAuth(deps.clock)
    this.#linkViewer = new Viewer(deps.cluster, deps.clock, () => scopeOfKey(this.#ownKey))
    this.#keys = new KeySessions(deps)
  }

  newLinkKey(access: SessionAccess): string {
    return this.#links.newKey(access)
  }

  /**
   * Returns the token of a new session, or undefined if the secret is neither an unused link nor an access key.
   * @param isPrivate The request came over TLS or loopback.
   */
  async begin(secret: string, isPrivate: boolean): Promise<string | undefined> {
    const accessToken = accessTokenIn(secret)
    if (accessToken !== undefined) {
      if (isPrivate) return await this.#keys.signIn(accessToken)
      throw forbidden('an access key is accepted only over TLS or on loopback; this key was sent unencrypted, so revoke it')
    }
    const outcome = this.#links.redeem(secret)
    if (outcome !== 'unknown') this.#deps.onLinkSpent?.()
    return typeof outcome === 'object' ? outcome.token : undefined
  }

  find(token: string, isPrivate: boolean): DashboardSession | undefined {
    const access = this.#links.accessOf(token)
    if (access !== undefined) return { token, access: this.#deps.isReadOnly ? 'read' : access, viewer: this.#linkViewer }
    const signedIn = isPrivate ? this.#keys.find(token) : undefined
    if (signedIn === undefined) return undefined
    const isReader = this.#deps.isReadOnly || signedIn.key.role === 'viewer'
    return { token, access: isReader ? 'read' : 'operate', viewer: signedIn.viewer, signedIn }
  }

  /** The session of a visitor whom an app's own login has admitted. Ending it closes the streams of all such visitors. */
  ofApp(access: SessionAccess): DashboardSession {
    return { token: '', access, viewer: this.#linkViewer }
  }

  /** The result only decides which buttons are shown. The cluster authorises each change. */
  async identityOf({ access, signedIn }: DashboardSession, isPrivate: boolean): Promise<SessionIdentity> {
    const mayOperate = access === 'operate'
    const key = signedIn?.key ?? (await this.#readOwnKey())
    const isConfined = signedIn === undefined && this.#deps.namespace !== undefined
    const seesOnlyQueues = scopeOfKey(key) === 'queues'
    const linkName = mayOperate ? 'operator' : 'read-only'
    return {
      name: signedIn ? `${labelOfKey(signedIn.key)} · ${signedIn.key.role}` : linkName,
      mayOperate,
      mayDrain: mayOperate && !isConfined && (key === undefined || key.reach === 'cluster'),
      mayOpenTerminal: mayOperate && isPrivate && !seesOnlyQueues,
      mayReadJobs: (signedIn !== undefined || mayOperate) && key?.role !== 'viewer',
      seesOnlyQueues,
    }
  }

  /** Runs a stream or a terminal. `stop` aborts when the session ends. @throws {SkeinError} ERR_SKEIN_BUSY */
  async whileOpen({ token, signedIn }: DashboardSession, stop: AbortController, work: () => Promise<void>): Promise<void> {
    if (signedIn !== undefined && signedIn.streams >= streamsPerKeyMax) {
      const message = `this key has ${streamsPerKeyMax} streams and terminals open; close some pages`
      throw new SkeinError('ERR_SKEIN_BUSY', message, { limit: 'streams' })
    }
    const abort = (): void => stop.abort()
    this.#open.set(stop, token)
    signedIn?.ended.signal.addEventListener('abort', abort)
    if (signedIn) signedIn.streams++
    try {
      await work()
    } finally {
      if (signedIn) signedIn.streams--
      signedIn?.ended.signal.removeEventListener('abort', abort)
      this.#open.delete(stop)
    }
  }

  end({ token }: DashboardSession): void {
    this.#links.end(token)
    this.#keys.signOut(token)
    for (const [stop, owner] of this.#open) if (owner === token) stop.abort()
  }

  stop(): Promise<void> {
    return this.#keys.stop()
  }

  async #readOwnKey(): Promise<AccessKey | undefined> {
    this.#ownKey ??= await this.#deps.cluster.access.self({ deadlineMs: 1_000 }).catch(() => undefined)
    return this.#ownKey
  }
}

export function forbidden(message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role: 'session', verb: 'dashboard' })
}
