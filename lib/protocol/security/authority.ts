/**
 * The cluster's certificate authority: issues certificates, checks join tokens, and rotates root CAs and tokens. These are stored
 * in the replicated `Access` record, so any manager can run the operations. The record's secrets are encrypted (sealed) with the
 * data key, which only managers have.
 */

import { randomBytes } from 'node:crypto'
import { assert } from '../../base/assert.js'
import { dayMs, hourMs } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import type { Random } from '../../base/random.js'
import { sha256Hex } from '../../base/values/sha256.js'
import type { Access, Root } from '../../model/nodes/access.js'
import {
  type CertificateSubject,
  digestOf,
  type Issuer,
  issueCertificate,
  issueRootCertificate,
  readCertificate,
  rootValidity,
  serialBytes,
  type Validity,
} from './certificate.js'
import type { FoundingRoot } from './founding-root.js'
import type { TokenRole } from './identity.js'
import { makeSecret, secretsEqual } from './join-token.js'
import { type KeyPair, makeKeyPair, readPrivateKey, writePrivateKey } from './keys.js'
import { seal, unseal } from './seal.js'
import type { Trust } from './trust.js'

/** Milliseconds. */
export const certificateLifetimes = {
  /** Certificates are backdated by this much, to allow for clock skew. */
  backdateMs: 3_600_000,
  nodeMs: 90 * dayMs,
  /** For an ephemeral worker. Each start has a new id, and the cluster must remember removed ids for this long. */
  ephemeralMs: 14 * dayMs,
  /** For an operator or app. Short, because the client must then present its token again, which may have been rotated. */
  clientMs: 12 * hourMs,
  /** For the temporary certificate that a manager issues to itself after expiry, until it can renew. */
  stopgapMs: 12 * hourMs,
} as const

/** Number of revoked tokens remembered, to distinguish them from wrong tokens. */
const revokedRetained = 16
/** Number of retired roots kept. A member that missed at most this many rotations can still renew. */
const retiredRetained = 4

/**
 * What an authority needs besides the record.
 * @advanced Use `testTransport`. Only `TestAuthority` needs this type.
 */
export interface AuthorityWorld {
  readonly cluster: string
  /** Encrypts the secrets in the record. */
  readonly dataKey: Uint8Array
  readonly nowMs: number
}

/**
 * Creates the initial access record: one root and two tokens.
 * @param random Must be unguessable.
 * @param before The root derived from a bootstrap token. It cross-signs the new root for the token's holders, and starts out
 * retired.
 */
export async function createInitialAccess(context: AuthorityWorld, random: Random, before?: FoundingRoot): Promise<Access> {
  const root = await makeRoot(context, random, before?.issuer)
  const retired = before && { certificate: before.certificate, cross: undefined, key: undefined, state: 'retired' as const }
  return {
    roots: [root, ...(retired ? [retired] : [])],
    tokens: {
      manager: sealToken(context, 'manager', before?.secret ?? makeSecret(random)),
      worker: sealToken(context, 'worker', makeSecret(random)),
    },
    revoked: [],
    keyring: undefined,
  }
}

/** A certificate from the issuing root, valid from an hour ago. @throws {SkeinError} ERR_SKEIN_CORRUPT when the data key is not the record's */
export function issueFrom(
  access: Access,
  context: AuthorityWorld,
  subject: CertificateSubject,
  publicKey: Uint8Array,
  lifetimeMs: number,
): Uint8Array {
  return issueCertificate(
    issuerOf(issuingRoot(access), context),
    subject,
    publicKey,
    validityOf(context.nowMs, lifetimeMs),
    randomBytes(serialBytes),
  )
}

/** The root that signs new certificates. It is the only one whose private key is kept. */
export function issuingRoot({ roots }: Access): Root {
  const root = roots.find(({ key }) => key !== undefined)
  assert(root !== undefined, 'one root has its key')
  return root
}

/** The trust data that members derive from the access record. */
export function trustOf(cluster: string, { roots }: Access): Extract<Trust, { type: 'roots' }> {
  const of = (state: Root['state']): Uint8Array[] =>
    roots.filter((root) => root.state === state).map(({ certificate }) => certificate)
  const crosses = roots.flatMap(({ cross }) => (cross === undefined ? [] : [cross]))
  return { type: 'roots', cluster, roots: of('trusted'), retired: of('retired'), crosses }
}

/** The secret of a join token. */
export function tokenSecret(
  { tokens }: Access,
  { cluster, dataKey }: Pick<AuthorityWorld, 'cluster' | 'dataKey'>,
  role: TokenRole,
): string {
  return Buffer.from(unseal(dataKey, tokenPurpose(cluster, role), tokens[role])).toString()
}

/** Returns undefined if `secret` is the role's current secret, otherwise an error with the reason. */
export function checkSecret(
  access: Access,
  context: Pick<AuthorityWorld, 'cluster' | 'dataKey'>,
  role: TokenRole,
  secret: string,
): SkeinError<'ERR_SKEIN_BAD_JOIN_SECRET'> | undefined {
  const other = role === 'manager' ? 'worker' : 'manager'
  // Always run every comparison, so that timing reveals nothing.
  const fits = secretsEqual(tokenSecret(access, context, role), secret)
  const fitsOther = secretsEqual(tokenSecret(access, context, other), secret)
  const wasRevoked = access.revoked.includes(fingerprintOfSecret(secret))
  if (fits) return undefined
  const again = `take the join string again: skein invite ${role}`
  if (fitsOther) return badSecret('role', `this is the secret of the ${other} token, not of the ${role} token; ${again}`)
  if (wasRevoked) return badSecret('revoked', `this ${role} token was revoked by a rotation; ${again}`)
  return badSecret('secret', `the secret is not that of the ${role} token; ${again}`)
}

/** Returns the record with a new secret for this role. Nodes that have already joined are unaffected. */
export function rotateToken(access: Access, context: AuthorityWorld, role: TokenRole, random: Random): Access {
  const old = fingerprintOfSecret(tokenSecret(access, context, role))
  return {
    ...access,
    tokens: { ...access.tokens, [role]: sealToken(context, role, makeSecret(random)) },
    revoked: [old, ...access.revoked].slice(0, revokedRetained),
  }
}

/**
 * Adds a new issuing root, cross-signed by the previous root, which stays trusted. Also rotates the manager token: otherwise a
 * stolen token would obtain an operator certificate from the new root.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION while a rotation is under way
 */
export async function addRoot(access: Access, context: AuthorityWorld, random: Random): Promise<Access> {
  const before = issuingRoot(access)
  if (access.roots.filter(({ state }) => state === 'trusted').length > 1) {
    throw new SkeinError(
      'ERR_SKEIN_PRECONDITION',
      'the root is being rotated already; wait until every node that is up has its new certificate',
      { what: 'root rotation', reason: 'in-progress' },
    )
  }
  const root = await makeRoot(context, random, issuerOf(before, context))
  // Only one root issues certificates, so drop the previous root's key.
  const roots = [root, ...access.roots.map((each) => ({ ...each, key: undefined }))]
  return { ...rotateToken(access, context, 'manager', random), roots }
}

/** The record with every root but the issuing one retired; the oldest of them are forgotten. Pure. */
export function retireRoots(access: Access): Access {
  const issuing = issuingRoot(access)
  const retired = access.roots.filter((root) => root !== issuing).map((root) => ({ ...root, state: 'retired' as const }))
  return { ...access, roots: [issuing, ...retired.slice(0, retiredRetained)] }
}

async function makeRoot({ cluster, dataKey }: AuthorityWorld, random: Random, before: Issuer | undefined): Promise<Root> {
  const keys = await makeKeyPair()
  const name = { cluster, id: makeId(random) }
  const by = (issuer: Issuer): Uint8Array =>
    issueRootCertificate(issuer, name, keys.publicKey, rootValidity, randomBytes(serialBytes))
  const certificate = by({ name, keys })
  return {
    certificate,
    cross: before === undefined ? undefined : by(before),
    key: seal(dataKey, keyPurpose(certificate), writePrivateKey(keys)),
    state: 'trusted',
  }
}

function issuerOf(root: Root, { cluster, dataKey }: AuthorityWorld): Issuer {
  assert(root.key !== undefined, 'the issuing root has its key')
  const { subject } = readCertificate(root.certificate)
  const keys: KeyPair = readPrivateKey(unseal(dataKey, keyPurpose(root.certificate), root.key), 'the root’s key')
  return { name: { cluster, id: subject.name }, keys }
}

function validityOf(nowMs: number, lifetimeMs: number): Validity {
  return { notBeforeMs: nowMs - certificateLifetimes.backdateMs, notAfterMs: nowMs + lifetimeMs }
}

function keyPurpose(certificate: Uint8Array): string {
  return `key of root ${digestOf(certificate)}`
}

function tokenPurpose(cluster: string, role: TokenRole): string {
  return `${role} token of ${cluster}`
}

function sealToken({ cluster, dataKey }: AuthorityWorld, role: TokenRole, secret: string): Uint8Array {
  return seal(dataKey, tokenPurpose(cluster, role), Buffer.from(secret))
}

function fingerprintOfSecret(secret: string): string {
  return sha256Hex(`skein token ${secret}`)
}

function badSecret(part: 'revoked' | 'role' | 'secret', message: string): SkeinError<'ERR_SKEIN_BAD_JOIN_SECRET'> {
  return new SkeinError('ERR_SKEIN_BAD_JOIN_SECRET', `join token, ${part}: ${message}`, { part })
}
