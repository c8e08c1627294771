/**
 * The cluster's certificate authority, which runs on every manager. It also rotates the join tokens, the root certificates and
 * the datagram keys, all of which are stored in the cluster record's `access` field. A caller proves that it has its private key
 * with a signature that includes `binding`, a value unique to its connection.
 */
import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { type Random, randomBelow } from '../../../base/random.js'
import { type ClusterRecord, isNodeRejected, rejectedNodes } from '../../../model/cluster.js'
import type { RequestIdentity } from '../../../model/command.js'
import type { Access, NodeCertificate } from '../../../model/nodes/access.js'
import { type Keyring, rotationDueInMs } from '../../../model/nodes/keyring.js'
import type { Node, NodeRole } from '../../../model/nodes/node.js'
import { isRestoredNode, withRestored } from '../../../model/nodes/restored-node.js'
import type { CertificateAuthority } from '../../../protocol/contract/authority.js'
import type {
  CredentialRequest,
  CredentialResponse,
  JoinApi,
  JoinRequest,
  JoinResponse,
  KeyRequest,
  RenewResponse,
  TrustUpdate,
} from '../../../protocol/contract/peers/join.js'
import type { ManagerAddress } from '../../../protocol/contract/peers/session.js'
import {
  type AuthorityWorld,
  addRoot,
  type CertificateSubject,
  type CertifiedRole,
  certificateLifetimes,
  checkPossession,
  checkPublicKey,
  checkSecret,
  digestOf,
  fingerprint,
  type Identity,
  issueFrom,
  issuingRoot,
  openKeyring,
  readCertificate,
  retireRoots,
  rotateToken,
  rotationStep,
  type TokenRole,
  toPem,
  trustOf,
  withNextKeyring,
} from '../../../protocol/security/index.js'
import type { Op } from '../../../protocol/store/command.js'
import { joinLabelsBytesMax, labelsBytes } from '../../../protocol/store/labels.js'
import type { Store } from '../../../protocol/store/store.js'
import { isOnRecord } from './admit.js'
import { checkSupersededKey, supersededAdvice } from './superseded-key.js'

/** Largest raft id: still an exact number in every encoding. */
const raftIdBound = 2 ** 48 - 1

export interface JoinDeps {
  readonly store: Store
  readonly random: Random
  /** Decrypts the secret parts of the cluster record. */
  readonly dataKey: Uint8Array
  wallMs(): number
  managers(): readonly ManagerAddress[]
  /** Resolves when the tables include every write committed before the call. */
  confirm(): Promise<void>
  /** True if this Raft id is or was in the configuration. Ids are never reused. */
  raftIdTaken(id: number): boolean
  /** Removes a dead manager that the joining node replaces. @throws {SkeinError} ERR_SKEIN_PRECONDITION (retry later) */
  replaceLost?(request: JoinRequest): Promise<void>
}

/** Admits nodes and issues certificates. Any manager can certify clients. Only the leader can change the replicated state. */
export class JoinServer implements JoinApi {
  readonly #deps: JoinDeps
  /** Cached per version of the tables, because every subscribed member needs this list. */
  #managerIdsCache: { readonly at: number; readonly nodes: readonly string[] } | undefined
  /** Caches the decrypted datagram keys. */
  #keyringCache: { readonly sealed: Keyring; readonly ring: Keyring } | undefined

  constructor(deps: JoinDeps) {
    this.#deps = deps
  }

  async join(request: JoinRequest, binding: Uint8Array): Promise<JoinResponse> {
    const { id, role } = request
    await this.#verifySecret(role, request.secret)
    checkProof('join', id, request, binding)
    this.#rejectRemoved(id)
    if (request.isReturning) return await this.#readmit(request)
    if (role === 'manager' && request.address === '') {
      const message = 'listen: a manager must accept connections; give it an address to listen on, or join as a worker'
      throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'listen', got: 'none' })
    }
    const known = this.#deps.store.view().node(id)
    if (known !== undefined) this.#rejectOtherKey(known, request.publicKey)
    else await this.#deps.replaceLost?.(request)
    const { publicKey, address } = request
    // Create the record and register its key in one command, so that no other caller can claim the node id in between.
    const create = known === undefined ? [this.#recordOf(request)] : renamed(known, request)
    let certificate: Uint8Array
    try {
      certificate = await this.#certify(known ?? request, { publicKey, keyBefore: undefined }, address, create)
    } catch (error) {
      // An earlier attempt by the same node committed while this attempt was in progress.
      if (known === undefined && this.#deps.store.view().node(id) !== undefined) return await this.join(request, binding)
      throw withNameConflictAdvice(error, this.#deps.store.view().nodeByName(request.name), id)
    }
    return this.#admitted(id, certificate)
  }

  /** Certifies a node whose certificate has expired, or whose key is superseded. The caller has checked the token and the proof. */
  async #readmit(request: JoinRequest): Promise<JoinResponse> {
    const { id, publicKey } = request
    // A rejection stops the peer, so it must not rest on stale tables.
    await this.#deps.confirm()
    // The token may have been rotated meanwhile, and the old secret must not count as fresh.
    const cluster = await this.#verifySecret(request.role, request.secret)
    const view = this.#deps.store.view()
    const known = view.node(id)
    if (known === undefined || known.isEphemeral) {
      const message = `node ${id}: this cluster has no record of it; start it with an empty directory and a join string`
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'node', ref: id })
    }
    if (!isOnRecord(view, id, fingerprint(publicKey))) checkSupersededKey(cluster, known, request, this.#deps.wallMs())
    return this.#admitted(id, await this.#certify(known, { publicKey, keyBefore: undefined }, known.address))
  }

  #admitted(id: string, certificate: Uint8Array): JoinResponse {
    const record = this.#node(id)
    return {
      certificate,
      ...this.#trustNow(),
      name: record.name,
      role: record.role,
      raftId: record.raftId,
      dataKey: this.#dataKeyFor(record.role),
      managers: this.#deps.managers(),
    }
  }

  /** Issues a member a certificate for a new key. This also completes a pending promotion to manager (`becoming`). */
  async renew(
    { node, role: was, key: keyBefore }: Pick<Identity, 'node' | 'role' | 'key'>,
    request: KeyRequest,
    binding: Uint8Array,
  ): Promise<RenewResponse> {
    checkProof('renew', node, request, binding)
    this.#rejectRemoved(node)
    const known = this.#node(node)
    rejectOldKey(known, keyBefore)
    // Managers must be dialable. A promoted node that restarted without an address stays a worker until it has one.
    const raftId = known.becoming === 'manager' && known.address !== '' ? this.#newRaftId() : undefined
    // Commit the Raft id together with the certificate. If the response is lost, a retry finds the same id in the record.
    const record: Node = raftId === undefined ? known : { ...known, role: 'manager', raftId }
    const become = raftId === undefined ? [] : [{ op: 'node.become', id: node, role: 'manager', raftId } as const]
    const certificate = await this.#certify(record, { publicKey: request.publicKey, keyBefore }, record.address, become)
    const { role } = record
    return { certificate, ...this.#trustNow(), role, raftId: record.raftId, dataKey: this.#dataKeyFor(role), was }
  }

  /**
   * Called when a node links with `key`. If that is its latest key, the previous key is revoked. Otherwise a promoted worker's
   * old key could be renewed into a manager certificate. Never rejects.
   */
  async seen({ node, key }: Pick<Identity, 'node' | 'key'>): Promise<void> {
    const { certificate } = this.#deps.store.view().node(node) ?? {}
    if (certificate?.before === undefined || certificate.key !== key) return
    await this.#deps.store.submit([{ op: 'node.seen', id: node, key }], { by: 'leader' }).catch(() => undefined) // retried on the next link
  }

  /**
   * Throws if the token's secret is wrong. An unknown secret may be new, so this manager catches up and checks again.
   * @returns the cluster record against which the token was verified
   */
  async #verifySecret(role: TokenRole, secret: string): Promise<ClusterRecord> {
    const check = (cluster: ClusterRecord): SkeinError<'ERR_SKEIN_BAD_JOIN_SECRET'> | undefined =>
      checkSecret(cluster.access, this.#authority(), role, secret)
    if (check(this.#cluster())?.detail.part === 'secret') await this.#deps.confirm()
    const cluster = this.#cluster()
    const wrong = check(cluster)
    if (wrong !== undefined) throw wrong
    return cluster
  }

  /** Issues a client certificate for the token's role, or else the calling peer's role. A known token needs no quorum. */
  async credential(caller: Pick<Identity, 'role'>, request: CredentialRequest, binding: Uint8Array): Promise<CredentialResponse> {
    const { token } = request
    if (token === undefined && caller.role === 'newcomer')
      throw new SkeinError('ERR_SKEIN_FORBIDDEN', 'a newcomer needs a join token', { role: caller.role, verb: 'join.credential' })
    // Issue from the record that verified the token. A root created meanwhile to lock out that token must not sign for it.
    const { id, access } = token === undefined ? this.#cluster() : await this.#verifySecret(token.role, token.secret)
    checkProof('credential', request.id, request, binding)
    const role: CertifiedRole = (token?.role ?? caller.role) === 'manager' ? 'operator' : 'app'
    const certificate = this.#issue(
      access,
      { cluster: id, role, id: request.id },
      request.publicKey,
      certificateLifetimes.clientMs,
    )
    return { certificate, role, trust: trustOf(id, access) }
  }

  /**
   * Issues this manager a temporary, unrecorded certificate, valid for 12 h or until `untilMs` if that is later. With an invalid
   * certificate it cannot link, yet renewal needs the other managers, whose certificates may have expired too. Returns undefined
   * before the cluster record exists.
   */
  stopgap(node: string, publicKey: Uint8Array, untilMs: number): Uint8Array | undefined {
    const { cluster } = this.#deps.store.view()
    if (cluster === undefined) return undefined
    const lifetimeMs = Math.max(certificateLifetimes.stopgapMs, untilMs - this.#deps.wallMs())
    return this.#issue(cluster.access, { cluster: cluster.id, role: 'manager', id: node }, publicKey, lifetimeMs)
  }

  /**
   * The root certificates and revoked nodes that a caller needs to verify other peers. The datagram keys are included for members
   * only.
   * @throws {SkeinError} ERR_SKEIN_PRECONDITION while the cluster is bootstrapping
   */
  trust(to: 'member' | 'stranger'): TrustUpdate {
    const cluster = this.#cluster()
    const { id, access, demotedNodes, version } = cluster
    const keyring = to === 'member' ? this.#keyring(access) : undefined
    return {
      trust: trustOf(id, access),
      removed: rejectedNodes(cluster),
      demoted: demotedNodes,
      called: this.#currentAndFutureManagers(),
      keyring,
      version,
    }
  }

  /** Yields the full trust data at once and again after every change. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
  async *trustUpdates(to: 'member' | 'stranger', signal: AbortSignal): AsyncGenerator<TrustUpdate> {
    const { store } = this.#deps
    const since = store.view().version
    let update = this.trust(to)
    yield update
    for await (const _ of store.watch({ kinds: ['cluster'], since, signal })) {
      // Send one update per version of the cluster record. Compare first, because an update may be large to build.
      if (this.#cluster().version === update.version) continue
      update = this.trust(to)
      yield update
    }
  }

  /** Milliseconds until the datagram keys must be rotated. Zero if rotation is due or no keys exist yet. */
  get rotationDueInMs(): number {
    const { access, removedNodes } = this.#cluster()
    return access.keyring === undefined ? 0 : rotationDueInMs(access.keyring, this.#deps.wallMs(), removedNodes.length)
  }

  /** Rotates the datagram keys, or creates the first keys. */
  async rotateKeyring(): Promise<void> {
    await this.#changeAccess((access) => withNextKeyring(access, this.#authority(), this.#cluster().removedNodes.length))
  }

  /** Describes the root certificates for `ca.show`. */
  describe({ certificates = false } = {}): CertificateAuthority {
    const { access } = this.#cluster()
    const step = rotationStep(access, this.#deps.store.view().nodes())
    const roots = access.roots.map(({ certificate, state }) => ({
      digest: digestOf(certificate),
      state,
      notAfter: new Date(readCertificate(certificate).notAfterMs),
      ...(certificates && { certificate: toPem(certificate) }),
    }))
    return { roots, waitingFor: step.type === 'waiting' ? step.nodes : [] }
  }

  /** Replaces the token's secret. The old secret is refused from now on. */
  async rotateToken(role: NodeRole, request?: RequestIdentity): Promise<void> {
    const rotated: Op = { op: 'cluster.tokenRotated', role, wallMs: Math.floor(this.#deps.wallMs()) }
    await this.#changeAccess((access) => rotateToken(access, this.#authority(), role, this.#deps.random), request, [rotated])
  }

  /**
   * Adds a new issuing root and replaces the manager token. The new token is not returned, so a caller with stolen credentials
   * locks itself out.
   * @throws {SkeinError} ERR_SKEIN_PRECONDITION while a rotation is under way
   */
  async rotateRoot(request?: RequestIdentity): Promise<void> {
    await this.#changeAccess((access) => addRoot(access, this.#authority(), this.#deps.random), request)
  }

  /** Retires the roots that no live node needs. */
  async stepRotation(): Promise<void> {
    const { access } = this.#cluster()
    if (rotationStep(access, this.#deps.store.view().nodes()).type === 'retire') await this.#changeAccess(retireRoots)
  }

  async #changeAccess(
    change: (access: Access) => Access | Promise<Access>,
    request?: RequestIdentity,
    more: readonly Op[] = [],
  ): Promise<void> {
    const { access, version } = this.#cluster()
    const ops = [{ op: 'cluster.access', access: await change(access), ifVersion: version }, ...more] as const
    await this.#deps.store.submit(ops, {
      by: 'leader',
      ...(request && { requestId: request.requestId, fingerprints: request.fingerprints }),
    })
  }

  /** Lists nodes being promoted and current managers. A node that crashed before the response may not know it is a manager. */
  #currentAndFutureManagers(): readonly string[] {
    const view = this.#deps.store.view()
    if (this.#managerIdsCache?.at !== view.version) {
      const nodes = [...view.nodes()].flatMap(({ id, role, becoming }) =>
        role === 'manager' || becoming === 'manager' ? [id] : [],
      )
      this.#managerIdsCache = { at: view.version, nodes }
    }
    return this.#managerIdsCache.nodes
  }

  #keyring(access: Access): Keyring | undefined {
    if (this.#keyringCache?.sealed !== access.keyring)
      this.#keyringCache = access.keyring && { sealed: access.keyring, ring: openKeyring(access.keyring, this.#authority()) }
    return this.#keyringCache?.ring
  }

  #recordOf(request: JoinRequest): Op {
    const { id, role, name, address, isEphemeral } = request
    const raftId = role === 'manager' ? this.#newRaftId() : undefined
    rejectManyLabels({}, request.labels)
    const isOwnAvailability = role === 'worker' && request.availability !== 'active'
    const known = this.#deps.store.view().nodeByName(name)
    const oldNodes = this.#cluster().rebuild?.nodes
    // After a restore or a rebuild, the earlier node of this name contributes its labels and availability.
    const old = known !== undefined && isRestoredNode(known) ? known : oldNodes?.find((each) => each.name === name)
    const { labels, availability } = withRestored(request, old)
    const its = { ...(isEphemeral && { isEphemeral }), ...(isOwnAvailability && { isOwnAvailability }) }
    return { op: 'node.create', id, role, raftId, name, address, availability, labels, ...its }
  }

  /** Includes the version, so that a delayed response cannot overwrite newer trust data. */
  #trustNow(): Pick<JoinResponse, 'trust' | 'version'> {
    const { id, access, version } = this.#cluster()
    return { trust: trustOf(id, access), version }
  }

  /**
   * Issues a certificate and records its key, in one command with the operations `before`. `keyBefore` stays valid until the node
   * uses the new key.
   */
  async #certify(
    { id, role, address: was, isEphemeral }: Pick<Node, 'id' | 'role' | 'address' | 'isEphemeral'>,
    { publicKey, keyBefore }: { readonly publicKey: Uint8Array; readonly keyBefore: string | undefined },
    address: string,
    before: readonly Op[] = [],
  ): Promise<Uint8Array> {
    const { access, id: cluster } = this.#cluster()
    const certificate = this.#issue(
      access,
      { cluster, role, id },
      publicKey,
      isEphemeral ? certificateLifetimes.ephemeralMs : certificateLifetimes.nodeMs,
    )
    const fields = certificateFields(certificate, access)
    const moved = address === was ? [] : [{ op: 'node.update', id, address } as const]
    await this.#deps.store.submit([...before, ...moved, { op: 'node.certify', id, ...fields, before: keyBefore }], { by: id })
    return certificate
  }

  #issue(access: Access, subject: CertificateSubject, publicKey: Uint8Array, lifetimeMs: number): Uint8Array {
    return issueFrom(access, this.#authority(), subject, checkPublicKey(publicKey), lifetimeMs)
  }

  #authority(): AuthorityWorld {
    return { cluster: this.#cluster().id, dataKey: this.#deps.dataKey, nowMs: this.#deps.wallMs() }
  }

  #cluster(): ClusterRecord {
    const { cluster } = this.#deps.store.view()
    if (cluster !== undefined) return cluster
    throw new SkeinError('ERR_SKEIN_PRECONDITION', 'the cluster is still bootstrapping; try again', {
      what: 'founding',
      reason: 'starting',
    })
  }

  #node(id: string): Node {
    const record = this.#deps.store.view().node(id)
    if (record !== undefined) return record
    throw new SkeinError('ERR_SKEIN_REMOVED', `node ${id} is not of this cluster, or was removed from it`, { node: id })
  }

  #dataKeyFor(role: NodeRole): Uint8Array | undefined {
    return role === 'manager' ? this.#deps.dataKey : undefined
  }

  #rejectRemoved(node: string): void {
    if (!isNodeRejected(this.#cluster(), node)) return
    throw new SkeinError('ERR_SKEIN_REMOVED', `node ${node} was removed from this cluster; join with an empty directory`, {
      node,
    })
  }

  /** A join token does not prove a node's identity. Only the node's key does. */
  #rejectOtherKey({ id, certificate }: Node, publicKey: Uint8Array): void {
    if (certificate?.key === fingerprint(publicKey)) return
    const message = `node id ${id} belongs to another key; join with an empty directory`
    throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'node', name: id })
  }

  #newRaftId(): number {
    for (;;) {
      const id = 1 + randomBelow(this.#deps.random, raftIdBound)
      if (!this.#deps.raftIdTaken(id)) return id
    }
  }
}

/** Handles a node that exited before it received its join response and was restarted under another name. */
function renamed({ id, name, labels: were }: Node, { name: requested, labels }: JoinRequest): Op[] {
  if (name === requested) return []
  rejectManyLabels(were, labels)
  return [{ op: 'node.update', id, name: requested, labels }]
}

/** @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
function rejectManyLabels(were: Node['labels'], brought: Node['labels']): void {
  const size = labelsBytes({ ...were, ...brought })
  if (size <= joinLabelsBytesMax || size <= labelsBytes(were)) return
  const message = `labels: ${size} bytes together, at most ${joinLabelsBytesMax} of a node that joins; join with fewer, and let an operator set the others`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'labels', size, limit: joinLabelsBytesMax })
}

/** @throws {SkeinError} ERR_SKEIN_FORBIDDEN */
function rejectOldKey(node: Node, key: string): void {
  const { id, name, certificate } = node
  if (certificate === undefined || certificate.key === key || certificate.before === key) return
  const message = `join.renew: node ${name} (${id}) has another key since; ${supersededAdvice(node)}`
  throw new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role: 'returning', verb: 'join.renew' })
}

/** The certificate fields that are stored in a node's record. */
export function certificateFields(certificate: Uint8Array, access: Access): NodeCertificate {
  const { fingerprint: key, notAfterMs } = readCertificate(certificate)
  return { key, root: digestOf(issuingRoot(access).certificate), notAfterMs }
}

function checkProof(
  purpose: 'join' | 'renew' | 'credential',
  id: string,
  { publicKey, proof }: KeyRequest,
  binding: Uint8Array,
): void {
  if (checkPossession({ purpose, id, publicKey, binding }, proof)) return
  const message = `join.${purpose}: the proof that this key is the caller’s does not hold for this link`
  throw new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role: 'newcomer', verb: `join.${purpose}` })
}

/** Adds advice to a name conflict, because a reinstalled host finds its name taken by its own earlier node. */
function withNameConflictAdvice(error: unknown, holder: Node | undefined, id: string): unknown {
  if (holder === undefined || holder.id === id || !isSkeinError(error, 'ERR_SKEIN_ALREADY_EXISTS')) return error
  const command = `skein node rm ${holder.state === 'down' ? '' : '--force '}${holder.name}`
  const message = `${error.message}. If this host was installed anew, run \`${command}\` on a manager, and start this peer again`
  return new SkeinError(error.code, message, error.detail)
}
