import { randomBytes } from 'node:crypto'
import type { Clock } from '../../base/clock.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { isReplaced } from '../../base/installation.js'
import type { Logger } from '../../base/logger.js'
import type { Random } from '../../base/random.js'
import { callManagers } from '../../control/client/connection/call-managers.js'
import { requestCredential } from '../../control/client/connection/join-requests.js'
import type { Manager } from '../../control/manager/manager.js'
import type { Link, LinkPool } from '../../overlay/transport/index.js'
import { type KeyRequest, type RenewResponse, readRenewResponse, type TrustUpdate } from '../../protocol/contract/peers/join.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import {
  bindingBytes,
  isInTime,
  type KeyPair,
  type KeyString,
  makeKeyPair,
  provePossession,
  readCertificate,
} from '../../protocol/security/index.js'
import { localAddress } from '../address/choose-address.js'
import type { StateDir, StoredIdentity } from '../directory/state-dir.js'
import { CertificateRenewer } from './certificate-renewal.js'
import { ControlFile } from './control-file.js'
import type { OwnKeys } from './own-keys.js'
import { TrustFollower } from './trust-follower.js'

export interface KeyMaintenanceDeps {
  readonly own: OwnKeys
  readonly pool: LinkPool
  readonly dir: StateDir | undefined
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Aborts when the peer stops. */
  readonly signal: AbortSignal
  self(): Pick<StoredIdentity, 'node' | 'address' | 'role'>
  /** Undefined on a worker, and before the manager has started. */
  manager(): Manager | undefined
  managers(): readonly ManagerAddress[]
  managerLink(deadlineMs: number): Promise<Link>
  /** Receives the complete list of removed nodes, possibly more than once. */
  removed(nodes: readonly string[]): void
  /** Renews an expired certificate, or that of a superseded key. Undefined for a peer without a directory or a join string. */
  readonly renewWithToken?: ((keys: KeyPair) => Promise<RenewResponse>) | undefined
  /** Saves and presents the new certificate, and takes on the role that it names. */
  renewed(keys: KeyPair, response: RenewResponse): Promise<void>
}

const callMs = 5_000
const renewTimeoutMs = 20_000
/** Grace period before outdated links close. A demoted node learns of it and reconnects in this time; client calls finish. */
const closeGraceMs = 1_000
/** Interval between checks of clients' certificates, which are valid for twelve hours. */
const verifyClientsMs = 60_000

/**
 * Keeps a running peer's credentials up to date. It renews the certificate, applies trust updates (the cluster's root CAs and its
 * removed, demoted and promoted nodes), and maintains the control file, through which CLI commands on this host connect.
 */
export class KeyMaintenance {
  readonly #deps: KeyMaintenanceDeps
  readonly #certificates: CertificateRenewer
  readonly #trust: TrustFollower
  readonly #control: ControlFile | undefined
  #cancelDemotedLinkClose: (() => void) | undefined
  #cancelPeriodicCheck: (() => void) | undefined
  #cancelClientCheck: (() => void) | undefined
  #isStopped = false
  /** A manager has rejected this node's key, so the next renewal authenticates with the join token. */
  #isKeyRejected = false

  constructor(deps: KeyMaintenanceDeps) {
    const { own, pool, dir, clock, random, logger } = deps
    this.#deps = deps
    this.#certificates = new CertificateRenewer({
      clock,
      random,
      logger,
      credentials: own.credentials,
      bridge: () => this.#selfIssueIfInvalid(),
      isLockedOut: () => this.#needsToken(),
      mayBeCopy: pool.isRenamed,
      renew: (keys) => this.#renew(keys),
      adopt: (keys, response) => deps.renewed(keys, response),
    })
    this.#trust = new TrustFollower({ pool, clock, logger, learn: (update) => this.learn(update) })
    const newestRoot = (): Uint8Array | undefined => own.credentials.newestRoot
    const { isSealed } = own
    if (dir !== undefined)
      this.#control = new ControlFile({ dir, clock, logger, isSealed, newestRoot, issue: () => this.#issueControl() })
  }

  start(): void {
    const { own, pool, clock } = this.#deps
    own.start()
    this.#cancelPeriodicCheck = clock.every(verifyClientsMs, () => pool.verifyClients())
    this.#trust.start(this.#deps.managers().map(({ node }) => node))
  }

  /** Starts certificate renewal. Call once the peer is able to change roles, since a new certificate may require that. */
  keepCertificate(): void {
    const { own, pool, self, renewWithToken } = this.#deps
    this.#certificates.start()
    // With a superseded key and a retired root, this node cannot even connect to request a renewal. So treat the failed
    // connection as a rejection of the key.
    pool.observe((event) => {
      if (event.type !== 'missed' || renewWithToken === undefined || this.#isKeyRejected) return
      if (!isSkeinError(event.error, 'ERR_SKEIN_BAD_CERTIFICATE') || event.error.detail.reason !== 'retired-root') return
      this.#isKeyRejected = true
      this.renew()
    })
    if (own.credentials.role !== self().role) this.renew() // the previous run ended during a promotion or demotion
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#cancelDemotedLinkClose?.()
    this.#cancelPeriodicCheck?.()
    this.#cancelClientCheck?.()
    // Removing the control file may wait for a hung disk, and no role change may begin meanwhile.
    await Promise.all([this.#control?.stop(), this.#certificates.stop().then(() => this.#trust.stop())])
    await this.#deps.own.stop()
  }

  /** Call once a manager is available to issue the file's certificate. Idempotent. */
  async startControlFile(): Promise<void> {
    await this.#control?.start()
  }

  /** Requests a new certificate, which also determines this peer's role. */
  renew(): void {
    this.#certificates.renew()
  }

  /** Call when this peer's role or address changes. The role determines what the file's readers may do. */
  renewControlFile(): void {
    this.#control?.renew()
  }

  /** Applies a trust update from the local tables or from a manager. */
  learn(update: TrustUpdate): void {
    if (this.#isStopped) return
    const { own, pool, logger } = this.#deps
    const before = own.removed
    if (!own.learn(update)) return
    for (const node of update.removed) if (!before.has(node)) pool.forget(node)
    pool.dismiss(own.removed, 'removed')
    // Checks the certificates of connected clients against the new trust data.
    this.#verifyClientsSoon()
    this.#deps.removed(update.removed)
    this.#applyRoleChanges(update)
    this.#control?.check()
    own.save().catch((error: unknown) => logger.warn({ error: messageOf(error) }, 'the keys could not be saved'))
  }

  /**
   * The delay lets running client calls finish, including the call that caused the update. Revoked operators cannot start more.
   */
  #verifyClientsSoon(): void {
    const { pool, clock } = this.#deps
    this.#cancelClientCheck?.()
    this.#cancelClientCheck = clock.after(closeGraceMs, () => pool.verifyClients())
  }

  /**
   * Renews the certificate if this node's role changed. Closes the manager links of demoted nodes after a grace period. `called`
   * lists the promoted nodes.
   */
  #applyRoleChanges({ demoted, called }: TrustUpdate): void {
    const { own, pool, clock, logger, self } = this.#deps
    const { node, address } = self()
    const isPromoted = called.includes(node) && own.credentials.role !== 'manager'
    if (isPromoted && address === '')
      logger.warn(
        { node },
        'this node is promoted, but has no listen address: it becomes a manager when it is started with an address',
      )
    else if (isPromoted && isReplaced())
      logger.warn({ node }, "this node is promoted, but skein's files were replaced: it becomes a manager when it is restarted")
    else if (isPromoted || (demoted.includes(node) && own.credentials.role === 'manager')) this.renew()
    if (demoted.length === 0) return
    this.#cancelDemotedLinkClose ??= clock.after(closeGraceMs, () => {
      this.#cancelDemotedLinkClose = undefined
      pool.dismiss(own.credentials.demoted, 'demoted', 'manager')
    })
  }

  /**
   * A manager whose certificate is not valid now issues itself a temporary one until renewal. This happens if the cluster was off
   * until the certificate expired, or if a clock was ahead when it was issued.
   */
  #selfIssueIfInvalid(): boolean {
    const { own, clock, logger, self, manager } = this.#deps
    const nowMs = clock.wallMs()
    const { certificate: stored } = own
    const { certificate: presented } = own.credentials
    if (stored === undefined || presented === undefined) return false
    const validity = readCertificate(stored)
    if (isInTime(validity, nowMs)) {
      // The clock may have been corrected, so present (`show`) the stored certificate again. If it is not yet on disk
      // (`isHeldBack`), do so only if the current one is invalid anyway.
      if (!own.isHeldBack || !isInTime(presented, nowMs)) own.show(stored)
      return false
    }
    if (isInTime(presented, nowMs)) return false
    // Last until the stored certificate ends, so that other peers accept the temporary one even if the local clock is behind.
    const temporaryCertificate = manager()?.desk.stopgap(self().node, own.keys.publicKey, validity.notAfterMs)
    if (temporaryCertificate === undefined) return false
    const [begins, ends, now] = [validity.notBeforeMs, validity.notAfterMs, nowMs].map((atMs) => new Date(atMs).toISOString())
    logger.warn(
      { begins, ends, now },
      'this manager’s certificate is not valid by its clock; using a self-issued one until it is renewed',
    )
    own.show(temporaryCertificate)
    return true
  }

  /**
   * Whether the next renewal must authenticate with the join token, because the key was rejected or a worker's certificate has
   * expired.
   */
  #needsToken(): boolean {
    const { own, clock, self, renewWithToken } = this.#deps
    const endsMs = own.credentials.certificate?.notAfterMs ?? Number.POSITIVE_INFINITY
    return renewWithToken !== undefined && (this.#isKeyRejected || (self().role === 'worker' && clock.wallMs() > endsMs))
  }

  async #renew(keys: KeyPair): Promise<RenewResponse> {
    const { own, renewWithToken } = this.#deps
    // Managers remember only the last requesting key and its replacement. A third key would displace the one on disk.
    if (own.isHeldBack) await own.save()
    if (renewWithToken !== undefined && this.#needsToken() && keys === own.keys) {
      return await renewWithToken(keys).finally(() => {
        this.#isKeyRejected = false
      })
    }
    return await this.#callLeader(keys).catch((error: unknown) => {
      this.#isKeyRejected ||= isSkeinError(error, 'ERR_SKEIN_FORBIDDEN')
      throw error
    })
  }

  /**
   * Asks the leader, which may be this peer, to certify `keys`. The request proves possession of the private key by signing
   * `binding`, a value that ties the proof to one connection.
   */
  async #callLeader(keys: KeyPair): Promise<RenewResponse> {
    const { own, pool, clock, random, signal } = this.#deps
    const { node: id } = this.#deps.self()
    const prove = (binding: Uint8Array): KeyRequest => {
      const { publicKey } = keys
      return { publicKey, proof: provePossession(keys, { purpose: 'renew', id, publicKey, binding }) }
    }
    const manager = this.#deps.manager()
    const callSelf = async (self: Manager): Promise<RenewResponse> => {
      const binding = randomBytes(bindingBytes) // a local call has no connection to bind to
      const key = own.credentials.certificate?.fingerprint ?? ''
      return await self.joining().renew({ node: id, role: 'manager', key }, prove(binding), binding)
    }
    if (manager?.leading) return await callSelf(manager)
    const known = this.#deps.managers().flatMap(({ node, address }) => (node === id ? [] : [address]))
    // All known managers may have been demoted, so include those that `ManagerRediscovery` has found since.
    const found = pool.links.flatMap(({ identity, dialledAt }) => (identity.role === 'manager' ? (dialledAt ?? []) : []))
    const addresses = [...new Set([...known, ...found])]
    if (addresses.length === 0 && manager !== undefined) {
      // The only manager is about to elect itself.
      const waiting = new AbortController()
      const cancel = clock.after(renewTimeoutMs, () => waiting.abort())
      await waitUntilLeader(manager, AbortSignal.any([signal, waiting.signal])).finally(cancel)
      if (manager.leading) return await callSelf(manager)
    }
    if (addresses.length === 0) throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'no other manager is known', { address: 'none' })
    const over = new AbortController()
    const options = { pool, addresses, clock, random, node: id, what: 'renew', timeoutMs: renewTimeoutMs }
    const requestSignal = AbortSignal.any([signal, over.signal])
    // If this manager becomes the leader, stop asking the others and renew locally.
    if (manager !== undefined) void waitUntilLeader(manager, requestSignal).then(() => over.abort())
    try {
      return await callManagers({ ...options, signal: requestSignal }, async (link) =>
        readRenewResponse(await link.call('join.renew', prove(link.binding), { deadlineMs: callMs })),
      )
    } catch (error) {
      if (manager?.leading) return await callSelf(manager)
      throw error
    } finally {
      over.abort()
    }
  }

  /** A manager issues the control certificate itself, even without a quorum. A worker requests one with its apps' permissions. */
  async #issueControl(): Promise<KeyString> {
    const { random, pool, managers } = this.#deps
    const { address } = this.#deps.self()
    // A peer that only dials out cannot be reached, so its control file points to the managers. The advertised address serves a
    // reader in another network namespace.
    const addresses =
      address === '' ? managers().map((each) => each.address) : [...new Set([localAddress(pool.address), address])]
    const keys = await makeKeyPair()
    const manager = this.#deps.manager()
    // A new manager cannot issue certificates until it has the cluster record.
    if (manager?.store.view().cluster === undefined) {
      const { own, trust } = await requestCredential(await this.#deps.managerLink(callMs), keys, undefined, random)
      return { own, trust, addresses }
    }
    const { publicKey } = keys
    const [id, binding] = [makeId(random), randomBytes(bindingBytes)]
    const proof = provePossession(keys, { purpose: 'credential', id, publicKey, binding })
    const { certificate, trust } = await manager.desk.credential(
      { role: 'manager' },
      { id, publicKey, proof, token: undefined },
      binding,
    )
    return { own: { certificate, keys }, trust, addresses }
  }
}

/** Resolves when this manager leads or `signal` aborts. */
async function waitUntilLeader(manager: Manager, signal: AbortSignal): Promise<void> {
  while (!manager.leading && !signal.aborted) await manager.waitForChange(renewTimeoutMs, signal)
}
