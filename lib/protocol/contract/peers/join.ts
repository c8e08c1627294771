import * as v from 'valibot'
import { SkeinError } from '../../../base/errors.js'
import { knownFields } from '../../../base/wire/known-fields.js'
import { checkKeyring, type Keyring, keyBytes } from '../../../model/nodes/keyring.js'
import type { Availability } from '../../../model/nodes/node.js'
import { mapOf } from '../../../model/validate.js'
import type { CertifiedRole, Identity, LinkRole, TokenRole, Trust } from '../../security/index.js'
import type { ManagerAddress } from './session.js'

/**
 * Requests to join the cluster and to renew certificates. The caller is authenticated by its link or by a join token. It proves
 * possession of the key to be certified by signing the link's channel binding.
 */
export interface JoinApi {
  /**
   * Creates the joining node's record and certificate. A caller with the same key may safely repeat the request.
   * @throws {SkeinError} ERR_SKEIN_BAD_JOIN_SECRET (`detail.part`), ERR_SKEIN_ALREADY_EXISTS (name or node id taken),
   * ERR_SKEIN_REMOVED,
   * ERR_SKEIN_TOO_LARGE (the labels are too large, or the cluster has reached its node limit),
   * ERR_SKEIN_FORBIDDEN (no proof of the key), ERR_SKEIN_NO_QUORUM
   */
  join(request: JoinRequest, binding: Uint8Array): Promise<JoinResponse>
  /**
   * Issues a new certificate for the role in the node's record. This call completes a pending promotion: the response carries the
   * node's new role and Raft id.
   * @throws {SkeinError} ERR_SKEIN_REMOVED, ERR_SKEIN_NOT_FOUND, ERR_SKEIN_FORBIDDEN, ERR_SKEIN_PRECONDITION (the desired role
   * changed meanwhile; retry)
   */
  renew(caller: Pick<Identity, 'node' | 'role' | 'key'>, request: KeyRequest, binding: Uint8Array): Promise<RenewResponse>
}

/** A key to be certified. */
export interface KeyRequest {
  /** SPKI. */
  readonly publicKey: Uint8Array
  /** The result of `provePossession` for `publicKey` on this link. */
  readonly proof: Uint8Array
}

/** The parts of a join token that a joining node sends after it has verified the root certificate. */
export interface TokenClaim {
  readonly role: TokenRole
  readonly secret: string
}

export interface JoinRequest extends KeyRequest, TokenClaim {
  /** The id that the joining node chose. */
  readonly id: string
  readonly name: string
  /** The host:port on which this peer accepts links. Empty for an outbound-only worker. */
  readonly address: string
  readonly availability: Availability
  readonly labels: Readonly<Record<string, string>>
  /** The node has no data directory, so it cannot return after its process exits. */
  readonly isEphemeral?: boolean | undefined
  /** The node exists, and its certificate has expired. The record decides everything but the key. */
  readonly isReturning?: boolean | undefined
  /** The certificate of a returning node whose key is not on record. */
  readonly certificate?: Uint8Array | undefined
}

/** The cluster's root certificates. */
export type ClusterTrust = Extract<Trust, { type: 'roots' }>

export interface IssuedCertificate {
  /** DER. */
  readonly certificate: Uint8Array
  readonly trust: ClusterTrust
}

/** The version of the cluster record that the trust data came from. A receiver that has a newer version keeps it. */
interface TrustVersion {
  readonly version: number
}

export interface JoinResponse extends IssuedCertificate, TrustVersion {
  /** The node's name as recorded in the cluster. */
  readonly name: string
  readonly role: TokenRole
  /** Only for managers. */
  readonly raftId: number | undefined
  /** Only for managers. Decrypts the secret parts of the replicated state. */
  readonly dataKey: Uint8Array | undefined
  readonly managers: readonly ManagerAddress[]
}

export interface RenewResponse extends IssuedCertificate, TrustVersion {
  readonly role: TokenRole
  /** Only for managers. */
  readonly raftId: number | undefined
  /** Only for managers. */
  readonly dataKey: Uint8Array | undefined
  /** The role with which the requesting link was authenticated. */
  readonly was: LinkRole
}

/** A request for a client certificate. Without a token, the calling peer's role determines the client's role. */
export interface CredentialRequest extends KeyRequest {
  /** An id chosen by the client, used as the certificate's CN. */
  readonly id: string
  readonly token: TokenClaim | undefined
}

export interface CredentialResponse extends IssuedCertificate {
  readonly role: CertifiedRole
}

/** The data that members need to verify certificates, and their shared keys. Sent in full at first and after every change. */
export interface TrustUpdate {
  readonly trust: ClusterTrust
  /** Node ids that are permanently refused. */
  readonly removed: readonly string[]
  /** Former managers. Their manager certificates are accepted only for renewal. */
  readonly demoted: readonly string[]
  /** Nodes whose next certificate has the manager role: current managers and nodes being promoted. */
  readonly called: readonly string[]
  /** The datagram keys. Undefined if none exist yet, or if the receiver's certificate does not make it a member. */
  readonly keyring: Keyring | undefined
  /** The version of the cluster record. Receivers ignore updates older than the version they have. */
  readonly version: number
}

const bytes = (max: number) =>
  v.pipe(
    v.instance(Uint8Array),
    v.check((value) => value.length <= max, `at most ${max} bytes`),
  )
const id = v.pipe(v.string(), v.regex(/^[0-9a-z]{12}$/, 'expected 12 characters of [0-9a-z]'))
const key = { publicKey: bytes(128), proof: bytes(64) }
const token = { role: v.picklist(['manager', 'worker']), secret: v.pipe(v.string(), v.maxLength(64)) }
const joinSchema = v.strictObject({
  ...key,
  ...token,
  id,
  name: v.pipe(v.string(), v.nonEmpty(), v.maxLength(63)),
  address: v.pipe(v.string(), v.maxLength(255)),
  availability: v.picklist(['active', 'pause', 'drain']),
  labels: mapOf(v.string(), v.string()),
  isEphemeral: v.optional(v.boolean()),
  isReturning: v.optional(v.boolean()),
  certificate: v.optional(bytes(4096)),
})
const keySchema = v.strictObject(key)
const credentialSchema = v.strictObject({ ...key, id, token: v.nullish(v.strictObject(token)) })

const certificates = v.pipe(v.array(bytes(4096)), v.maxLength(16))
const trustSchema = v.object({
  type: v.literal('roots'),
  cluster: id,
  roots: v.pipe(certificates, v.minLength(1)),
  retired: certificates,
  crosses: certificates,
})
const certified = { certificate: bytes(4096), trust: trustSchema }
const dataKey = v.nullish(
  v.pipe(
    v.instance(Uint8Array),
    v.check((value) => value.length === 32, 'expected 32 bytes'),
  ),
)
const integer = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
const joinResponseSchema = v.object({
  ...certified,
  name: v.string(),
  version: integer,
  role: token.role,
  raftId: v.nullish(v.pipe(v.number(), v.safeInteger())),
  dataKey,
  managers: v.array(v.object({ node: v.string(), address: v.string() })),
})
const renewResponseSchema = v.object({
  ...certified,
  version: integer,
  role: token.role,
  raftId: v.nullish(v.pipe(v.number(), v.safeInteger())),
  dataKey,
  was: v.picklist(['manager', 'worker', 'operator', 'app', 'newcomer', 'returning', 'demoted']),
})
const credentialResponseSchema = v.object({ ...certified, role: v.picklist(['manager', 'worker', 'operator', 'app']) })
const clusterKey = v.object({ id: integer, secret: bytes(keyBytes), removals: integer })
const keyringSchema = v.object({ previous: v.nullish(clusterKey), primary: clusterKey, next: clusterKey, rotatedAtMs: integer })
const trustUpdateSchema = v.object({
  trust: trustSchema,
  removed: v.array(v.string()),
  demoted: v.array(v.string()),
  called: v.array(v.string()),
  keyring: v.nullish(keyringSchema),
  version: integer,
})

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readJoinRequest(value: unknown): JoinRequest {
  return read('join.join', joinSchema, value)
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readKeyRequest(value: unknown): KeyRequest {
  return read('join.renew', keySchema, value)
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readCredentialRequest(value: unknown): CredentialRequest {
  const { token: claim, ...rest } = read('join.credential', credentialSchema, value)
  return { ...rest, token: claim ?? undefined }
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readJoinResponse(value: unknown): JoinResponse {
  const { raftId, dataKey: input, ...rest } = read('the answer to join.join', joinResponseSchema, value)
  return { ...rest, raftId: raftId ?? undefined, dataKey: input ?? undefined }
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readRenewResponse(value: unknown): RenewResponse {
  const { raftId, dataKey: input, ...rest } = read('the answer to join.renew', renewResponseSchema, value)
  return { ...rest, raftId: raftId ?? undefined, dataKey: input ?? undefined }
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readCredentialResponse(value: unknown): CredentialResponse {
  return read('the answer to join.credential', credentialResponseSchema, value)
}

/** Addresses of managers. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readManagersResponse(value: unknown): readonly string[] {
  return read('the answer to join.managers', v.pipe(v.array(v.pipe(v.string(), v.maxLength(255))), v.maxLength(256)), value)
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readTrustUpdate(value: unknown): TrustUpdate {
  const { keyring, ...rest } = read('trust update', trustUpdateSchema, value)
  if (!keyring) return { ...rest, keyring: undefined }
  return { ...rest, keyring: checkKeyring({ ...keyring, previous: keyring.previous ?? undefined }) }
}

function read<S extends v.GenericSchema>(what: string, schema: S, value: unknown): v.InferOutput<S> {
  const result = v.safeParse(schema, 'entries' in schema ? knownFields(value, schema.entries as object, what) : value)
  if (result.success) return result.output
  const path = v.getDotPath(result.issues[0]) ?? what
  throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', `${what}: ${path}: ${result.issues[0].message}`, { path })
}
