/**
 * Connects a client, which is a program outside the cluster, to a manager. It tries each known address in turn until it has a
 * link (an authenticated connection). The client's URL holds the addresses and one credential: a join token, which is first
 * exchanged for a certificate, an access key, or a ready-made certificate and private key (a key string).
 */
import { abortable } from '../../../base/async/abort.js'
import type { Clock } from '../../../base/clock.js'
import { isOneOf, isSkeinError, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { isDisconnect } from '../../../base/retry.js'
import { systemLookup, systemRandom } from '../../../base/system.js'
import { invokeCallback, kindOf, warnAbout } from '../../../base/user-code.js'
import { type DialOptions, evidenceOf, type Link, type LinkPool, type Transport } from '../../../overlay/transport/index.js'
import {
  Credentials,
  credentialsOfKey,
  isAccessString,
  isKeyString,
  type JoinToken,
  makeKeyPair,
  parseAccessString,
  parseJoinString,
  parseKeyString,
  trustOfToken,
} from '../../../protocol/security/index.js'
import { clientPool } from './client-pool.js'
import { fetchManagerAddresses, requestCredential } from './join-requests.js'
import type { ManagerSelector, OtherManager, ReachableManagers } from './manager-selector.js'
import { SeedResolver } from './seeds.js'

/** The dial timeout per address in the first and second pass. Setting up a link takes about five round trips. */
const [firstPassMs, secondPassMs] = [2_000, 10_000]
/** How long to wait for a lagging manager. This covers several Raft heartbeats, which tell a follower what is committed. */
const catchUpMs = 500
/**
 * The errors with which a lagging manager rejects a valid access key, while it lacks the key's record or a certificate from a new
 * root CA.
 */
const laggingManagerCodes = ['ERR_SKEIN_BAD_ACCESS_KEY', 'ERR_SKEIN_OTHER_CLUSTER', 'ERR_SKEIN_BAD_CERTIFICATE'] as const
/** The errors of a peer that cannot exchange a token yet, because it is not a manager or has not loaded the cluster state. */
const startingManagerCodes = ['ERR_SKEIN_NOT_LEADER', 'ERR_SKEIN_PRECONDITION'] as const
/** Beyond this many addresses, suggestions from workers are ignored. A worker's key may be compromised. */
const knownMax = 32
/** How often `discoverManagers` refreshes the managers' addresses. */
const discoverEveryMs = 3_000

/** The addresses and credentials parsed from a client's URL. */
interface Target {
  readonly addresses: readonly string[]
  readonly credentials: Credentials
  /** Undefined for an access key, and for a key string, whose certificate cannot be renewed. */
  readonly token: JoinToken | undefined
}

type Dial = DialOptions & { readonly deadlineMs: number }

/** A client's clock and network. */
export interface ClientNetwork {
  readonly clock: Clock
  /** Default: WebSocket. */
  readonly transport?: Transport
  /** Added to the timeout of each dial, for a transport that must log in first. */
  readonly loginMs?: number
}

/** Manages a client's links to the addresses in its URL. */
export class ClientLinks implements ReachableManagers {
  readonly #clock: Clock
  readonly #loginMs: number
  #url: string
  readonly #reread: (() => Promise<string>) | undefined
  #target: Target
  #seeds: SeedResolver
  /** The resolved addresses of the URL, plus manager addresses learned from workers. */
  #known: string[] = []
  #discovered: readonly string[] = []
  readonly #pool: LinkPool
  readonly #stopping = new AbortController()
  #current: Link | undefined
  #dialing: Promise<Link> | undefined
  #cursor = 0
  /** The error for a revoked or expired access key. It is permanent, so no manager is asked again. */
  #keyRejection: unknown

  /** @throws {SkeinError} ERR_SKEIN_BAD_JOIN_STRING */
  constructor({ clock, transport, loginMs = 0 }: ClientNetwork, url: string, reread?: () => Promise<string>) {
    this.#loginMs = loginMs
    this.#clock = clock
    this.#url = url
    this.#reread = reread
    this.#target = targetOf(url, clock)
    const { addresses, credentials } = this.#target
    this.#seeds = new SeedResolver(addresses, systemLookup, clock)
    this.#pool = clientPool(credentials, { clock, random: systemRandom, transport })
  }

  /** Aborts when the client stops. */
  get stopping(): AbortSignal {
    return this.#stopping.signal
  }

  /** Returns the current link, or dials a new one within the deadline. */
  async any(deadlineMs: number, signal: AbortSignal | undefined): Promise<Link> {
    if (this.#current?.isUp === true) return this.#current
    const over = new AbortController()
    const late = pause(this.#clock, deadlineMs, over.signal).then(() => {
      throw this.#unreachable(`within ${Math.round(deadlineMs)} ms`)
    })
    try {
      return await Promise.race([this.#reach(signal), late])
    } finally {
      over.abort()
    }
  }

  /** Opens the first link. It waits for managers that are still starting, because an app's processes often start together. */
  async open(signal: AbortSignal | undefined): Promise<Link> {
    const endMs = this.#clock.now() + secondPassMs
    while (this.#clock.now() < endMs) {
      try {
        return await this.#reach(signal)
      } catch (error) {
        if (!isOneOf(error, startingManagerCodes)) throw error
      }
      await pause(this.#clock, catchUpMs, this.stopping)
    }
    return await this.#reach(signal)
  }

  /** Like `any`, without a deadline. */
  async #reach(signal: AbortSignal | undefined): Promise<Link> {
    if (this.#current?.isUp === true) return this.#current
    if (this.#keyRejection !== undefined) throw this.#keyRejection
    // Concurrent callers share one dial. The dial continues if one caller aborts.
    this.#dialing ??= this.#dialShared()
    return signal === undefined ? await this.#dialing : await abortable(this.#dialing, signal, 'dial')
  }

  others({ dialledAt }: Link): readonly OtherManager[] {
    return [...new Set([...this.#known, ...this.#discovered])]
      .filter((address) => address !== dialledAt)
      .map((address) => ({ address }))
  }

  /** The other addresses at which to look for the leader: the URL's and the discovered ones. Empty if each dial costs a login. */
  async candidates({ dialledAt }: Link): Promise<readonly string[]> {
    if (this.#loginMs > 0) return []
    return [...new Set([...(await this.#seeds.list()), ...this.#discovered])].filter((address) => address !== dialledAt)
  }

  async dial(address: string): Promise<Link> {
    await this.#reloadUrl()
    return await this.#dialOne(address, { deadlineMs: firstPassMs, purpose: 'bulk' })
  }

  /** Keeps the addresses of all managers as fallbacks, until the client stops. Never rejects. */
  async discoverManagers(choice: Pick<ManagerSelector, 'chosen'>): Promise<void> {
    while (!this.stopping.aborted) {
      const link = choice.chosen ?? this.#current
      const named = link?.isUp === true ? await fetchManagerAddresses(link) : []
      if (named.length > 0) this.#discovered = named.slice(0, knownMax)
      await pause(this.#clock, discoverEveryMs, this.stopping)
    }
  }

  stop(): Promise<void> {
    this.#stopping.abort()
    return this.#pool.stop()
  }

  async #dialShared(): Promise<Link> {
    try {
      await this.#reloadUrl()
      const link = await this.#dialNext(firstPassMs)
      // An operator can do little through a worker, so do not reuse that link. The next call searches for a manager again.
      if (link.identity.role === 'manager' || !this.#needsManager) this.#current = link
      return link
    } finally {
      this.#dialing = undefined
    }
  }

  /** Rereads the URL, and adopts its credentials and addresses if it has changed. */
  async #reloadUrl(): Promise<void> {
    const url = await invokeCallback('reread', () => this.#reread?.()).catch(() => undefined) // the peer is away, and other managers may accept the last key
    if (url === undefined || url === this.#url) return
    if (typeof url !== 'string') return warnAbout('reread', `returned ${kindOf(url)}; expected a URL as a string`)
    const next = targetOf(url, this.#clock)
    // The pool refers to the original credentials object, so update that in place.
    const { credentials } = this.#target
    credentials.replace(next.credentials.state)
    this.#url = url
    this.#target = { ...next, credentials }
    this.#seeds = new SeedResolver(next.addresses, systemLookup, this.#clock)
  }

  async #dialNext(deadlineMs: number): Promise<Link> {
    const addresses = [...new Set([...(await this.#seeds.list(deadlineMs)), ...this.#discovered])]
    const first = this.#cursor % addresses.length
    this.#known = [...addresses.slice(first), ...addresses.slice(0, first)]
    const signal = this.stopping
    let last: unknown = this.#unreachable(this.#seeds.unknown.map(({ said, why }) => `(${said}: ${why})`).join(' '))
    // A worker relays only the calls that its own key permits. Use a worker only if no manager responds.
    const workers: Link[] = []
    let mayRespondYet = addresses.length === 0
    let lastDisconnect: unknown
    // The loop also visits addresses that are appended while it runs.
    for (const address of this.#known) {
      this.#cursor++
      try {
        const link = await this.#dialOne(address, { deadlineMs, signal })
        if (link.identity.role === 'manager') {
          closeAll(workers)
          return link
        }
        if (this.#needsManager) await this.#learnManagersFrom(link)
        workers.push(link)
      } catch (error) {
        if (isSkeinError(error, 'ERR_SKEIN_BAD_ACCESS_KEY') && error.detail.reason !== 'unknown') {
          closeAll(workers)
          this.#keyRejection = error
          throw error
        }
        if (!isSkeinError(last, 'ERR_SKEIN_BAD_ACCESS_KEY')) last = error
        if (isDisconnect(error)) lastDisconnect = error
        // The peer was too slow, or it changed its role and certificate during the request.
        mayRespondYet ||= evidenceOf(error) === 'silent' || isSkeinError(error, 'ERR_SKEIN_LINK_LOST')
      }
    }
    if (this.#target.credentials.role === 'key' && deadlineMs < secondPassMs && isOneOf(last, laggingManagerCodes)) {
      await pause(this.#clock, catchUpMs, signal)
      mayRespondYet = true
    }
    if (mayRespondYet && deadlineMs < secondPassMs && !signal.aborted && (workers.length === 0 || this.#needsManager)) {
      closeAll(workers)
      return await this.#dialNext(secondPassMs)
    }
    const [worker, ...others] = workers
    closeAll(others)
    if (worker !== undefined) return worker
    // A demoted manager knows no access keys. That says nothing about a manager that is restarting at another address.
    const isInconclusive = this.#target.credentials.role === 'key' && isSkeinError(last, 'ERR_SKEIN_OTHER_CLUSTER')
    throw isInconclusive ? (lastDisconnect ?? last) : last
  }

  /** True for a client with a manager's credential (role `operator`) or an access key (role `key`). */
  get #needsManager(): boolean {
    return ['operator', 'key'].includes(this.#target.credentials.role)
  }

  async #dialOne(address: string, input: Dial): Promise<Link> {
    const how = { ...input, deadlineMs: input.deadlineMs + this.#loginMs }
    const { token, credentials } = this.#target
    if (token !== undefined && !isFresh(credentials, this.#clock)) await this.#certify(token, address, how)
    return await this.#pool.dial(address, how)
  }

  /**
   * Exchanges the token for a certificate.
   * @throws {SkeinError} ERR_SKEIN_NOT_LEADER from a worker, ERR_SKEIN_PRECONDITION from a new manager that has no tables yet
   */
  async #certify(token: JoinToken, address: string, how: DialOptions): Promise<void> {
    const { credentials } = this.#target
    const { role, secret } = token
    credentials.replace({ own: undefined, trust: trustOfToken(token) })
    const keys = await makeKeyPair()
    // A `bulk` link is an extra connection, which does not replace an existing link to that peer.
    const link = await this.#pool.dial(address, { ...how, purpose: 'bulk' })
    try {
      const { own, trust } = await requestCredential(link, keys, { role, secret }, systemRandom)
      credentials.replace({ own, trust })
    } catch (error) {
      if (isOneOf(error, startingManagerCodes)) await this.#learnManagersFrom(link)
      throw error
    } finally {
      link.close('answered')
    }
  }

  /**
   * Adds the managers that this peer knows. A manager in the URL may have been demoted, or may have only just become one.
   * @throws {SkeinError} ERR_SKEIN_LINK_LOST, because a peer closes its links when its role changes
   */
  async #learnManagersFrom(link: Link): Promise<void> {
    const named = (await fetchManagerAddresses(link)).filter((address) => !this.#known.includes(address))
    if (this.#known.length < knownMax) this.#known.push(...named)
    if (!link.isUp)
      throw new SkeinError('ERR_SKEIN_LINK_LOST', `${link.remote} closed the connection`, { node: link.identity.node })
  }

  #unreachable(when: string): SkeinError {
    const address = this.#target.addresses.join(',')
    return new SkeinError('ERR_SKEIN_UNREACHABLE', `no peer responded at ${address} ${when}`.trimEnd(), { address })
  }
}

function targetOf(url: string, clock: Clock): Target {
  const wallMs = (): number => clock.wallMs()
  if (isKeyString(url)) {
    const { own, trust, addresses } = parseKeyString(url)
    return { addresses, credentials: new Credentials({ own, trust }, wallMs), token: undefined }
  }
  if (isAccessString(url)) {
    const key = parseAccessString(url)
    return { addresses: key.addresses, credentials: new Credentials(credentialsOfKey(key), wallMs), token: undefined }
  }
  const { token, addresses } = parseJoinString(url)
  const credentials = new Credentials({ own: undefined, trust: trustOfToken(token) }, wallMs)
  return { addresses, credentials, token }
}

/** True if at least half of the certificate's lifetime remains, so it will not expire soon after a link opens. */
function isFresh({ certificate }: Credentials, clock: Clock): boolean {
  return certificate !== undefined && clock.wallMs() < (certificate.notBeforeMs + certificate.notAfterMs) / 2
}

function closeAll(links: readonly Link[]): void {
  for (const link of links) link.close('not in use')
}
