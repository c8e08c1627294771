/**
 * Verifies certificate chains and identifies the other end of a link, a TLS connection between peers or from a client. Pure,
 * apart from signature checks.
 *
 * A root CA is retired once a rotation has replaced it. Its certificates then give the role 'returning', which may only renew. A
 * 'newcomer' has no certificate yet, and an 'operator' is a client that may change the cluster.
 */

import { hourMs } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { parseNodeId } from '../../base/ids.js'
import { digestOf, isIssuedBy, type ParsedCertificate, readCertificate, roleOf, type Validity } from './certificate.js'
import { type Identity, isClient, type LinkSide } from './identity.js'

/** The trust anchors of a process. */
export type Trust =
  /** A member knows the cluster's trusted and retired roots. */
  | {
      readonly type: 'roots'
      readonly cluster: string
      /** DER, the newest first. */
      readonly roots: readonly Uint8Array[]
      readonly retired: readonly Uint8Array[]
      /** Cross-certificates (DER): newer roots signed by older ones, for peers that only know an older root. */
      readonly crosses: readonly Uint8Array[]
    }
  /** The holder of a join token trusts the root with this digest (SHA-256, hex). */
  | { readonly type: 'pin'; readonly digest: string }

/** The certificates that the other end presented. */
export interface PresentedCertificates {
  /** The TLS peer certificate (DER), if any. TLS has proved possession of its key. */
  readonly certificate: Uint8Array | undefined
  /** The accompanying roots and cross-certificates, in any order. */
  readonly chain: readonly Uint8Array[]
}

/** Whether the node's record lists this key. Always false in a process without the records. */
export type KeyRecords = (node: string, key: string) => boolean
export const noRecords: KeyRecords = () => false

/** A manager's lookups for clients that connect with an access key. Other peers do not accept such clients. */
export interface AccessKeyLookup {
  /**
   * The certificates that lead from the roots to the CA that access keys pin, if `serverName` is that CA's TLS server name.
   * Undefined for any other name.
   */
  chainFor(serverName: string): readonly Uint8Array[] | undefined
  namespaceOf(fingerprint: string): string | undefined
}

/** Maximum number of certificates in a presented chain. */
export const chainMax = 16
/** Maximum chain depth, which bounds how many rotations a peer can miss. */
const depthMax = 8

/**
 * Verifies the presented certificates against `trust` at `nowMs` and returns the holder's identity.
 * @throws {SkeinError} ERR_SKEIN_BAD_CERTIFICATE (`detail.reason`), ERR_SKEIN_OTHER_CLUSTER
 */
export function identifyPeer(
  trust: Trust,
  { certificate, chain }: PresentedCertificates,
  theirSide: LinkSide,
  nowMs: number,
  isOnRecord: KeyRecords = noRecords,
  accessKeys?: AccessKeyLookup,
): Identity {
  if (certificate === undefined) {
    if (theirSide === 'acceptor' || trust.type === 'pin') throw badCertificate('missing', 'it showed none')
    return { node: '', role: 'newcomer', cluster: trust.cluster, key: '' }
  }
  const leaf = readCertificate(certificate)
  const { cluster, name } = leaf.subject
  // An access key's certificate is self-signed, so none of its fields is trusted. The manager admits the link by the key's
  // record.
  if (leaf.subject.unit === 'key' && accessKeys !== undefined && theirSide === 'dialler' && trust.type === 'roots') {
    const namespace = accessKeys.namespaceOf(leaf.fingerprint)
    return { node: '', role: 'key', cluster: trust.cluster, key: leaf.fingerprint, ...(namespace !== undefined && { namespace }) }
  }
  const anchor = findAnchor(trust, leaf, chain)
  if (anchor === undefined) {
    // The certificate is unverified, so use its fields only for the error.
    if (trust.type === 'roots' && cluster !== trust.cluster) throw otherCluster(trust.cluster, cluster)
    throw badCertificate('unknown-root', `no root that this peer trusts has issued it; ${unknownRootHint(trust, leaf)}`)
  }
  if (trust.type === 'roots' && cluster !== trust.cluster) throw otherCluster(trust.cluster, cluster)
  const role = roleOf(leaf)
  // A certificate issued by a clock that was ahead is not yet valid. Its worker needs a link to renew it, so accept it if the key
  // is in the node's record.
  const isEarly = role === 'worker' && nowMs < leaf.notBeforeMs && isOnRecord(name, leaf.fingerprint)
  // Check the leaf before the chain, because a wrong clock shows there first.
  for (const validity of [leaf, anchor]) checkTime(validity, isEarly ? leaf.notBeforeMs : nowMs)
  if (role === undefined)
    throw badCertificate('wrong-role', `its role ${leaf.subject.unit || 'none'} is not one of a cluster’s peers and clients`)
  const takesNoLinks = isClient({ role })
  if (takesNoLinks && theirSide === 'acceptor') throw badCertificate('wrong-role', `a ${role} takes no links`)
  const node = takesNoLinks ? '' : parseNodeId(name, 'certificate.CN')
  const key = leaf.fingerprint
  // An operator certificate lapses as soon as a new root is known. A stolen one can read the tokens, and nothing else revokes it.
  // A manager whose key is on record keeps its role under a retired root, because renewal needs a quorum that may depend on it.
  const keepsRole =
    role === 'operator' ? anchor.state === 'newest' : anchor.state !== 'retired' || (role === 'manager' && isOnRecord(node, key))
  return { node, role: keepsRole ? role : 'returning', cluster, key }
}

/**
 * How far a clock may lag the issuer's, on top of the hour of backdating. A clock set to local time instead of UTC is off by up
 * to 14 hours. The tolerance is safe, because a key cannot be stolen before it exists.
 */
const clockLagMaxMs = 23 * hourMs

const recoveryHint = 'a worker joins again on its directory with a join string, and a manager is started again'

/** @throws {SkeinError} ERR_SKEIN_BAD_CERTIFICATE: expired, not-yet-valid (by more than `clockLagMaxMs`) */
export function checkTime({ notBeforeMs, notAfterMs }: Validity, nowMs: number): void {
  const clock = `this machine’s clock says ${iso(nowMs)}`
  if (nowMs + clockLagMaxMs < notBeforeMs)
    throw badCertificate(
      'not-yet-valid',
      `it begins at ${iso(notBeforeMs)}, and ${clock}; set the clocks right; if they are, ${recoveryHint}`,
    )
  if (nowMs > notAfterMs)
    throw badCertificate('expired', `it expired at ${iso(notAfterMs)}, and ${clock}; if the clocks are right, ${recoveryHint}`)
}

/** The hint for the error about an unknown root. */
function unknownRootHint(trust: Trust, leaf: ParsedCertificate): string {
  const role = roleOf(leaf)
  // A join string does not help an existing node, because its directory keeps its old identity.
  if (trust.type === 'roots' && (role === 'manager' || role === 'worker'))
    return 'a node that was away while the root was rotated more than four times joins again as a new one, with an empty directory'
  return 'if the cluster’s root was rotated, take the join string again from a manager; the next one works within seconds'
}

/** True if `checkTime` would accept the certificate. */
export function isInTime({ notBeforeMs, notAfterMs }: Validity, nowMs: number): boolean {
  return nowMs + clockLagMaxMs >= notBeforeMs && nowMs <= notAfterMs
}

/** The root that a chain ends at, and the period in which the whole chain is valid. */
interface Anchor extends Validity {
  /** `newest`: no root is known that was made after it. */
  readonly state: 'newest' | 'trusted' | 'retired'
}

function findAnchor(trust: Trust, leaf: ParsedCertificate, chain: readonly Uint8Array[]): Anchor | undefined {
  // Bound the signature checks that an unauthenticated peer can cause.
  const sent = chain.slice(0, chainMax)
  if (trust.type === 'pin') {
    const pinned = sent.find((each) => digestOf(each) === trust.digest)
    return pinned && walk(leaf, sent, [pinned], 'trusted')
  }
  // Cross-certificates lead from a newer root to an older one, so they are not followed to retired roots.
  return walk(leaf, sent, trust.roots, 'trusted') ?? walk(leaf, [], trust.retired, 'retired')
}

/** Searches breadth first for a chain from the certificate `from`, through the intermediates in `between`, to one of `anchors`. */
function walk(
  from: ParsedCertificate,
  between: readonly Uint8Array[],
  /** The newest first. */
  anchors: readonly Uint8Array[],
  state: 'trusted' | 'retired',
): Anchor | undefined {
  const ends = anchors.map(readRoot)
  // A trusted root issues most certificates directly, so parse the intermediates lazily.
  let left: readonly ParsedCertificate[] | undefined
  let reached: readonly { readonly at: ParsedCertificate; readonly valid: Validity }[] = [{ at: from, valid: from }]
  for (let depth = 0; depth < depthMax && reached.length > 0; depth++) {
    for (const { at, valid } of reached) {
      const end = ends.find((each) => isIssuedBy(at, each))
      if (end !== undefined)
        return { state: state === 'trusted' && end === ends[0] ? 'newest' : state, ...intersectValidity(valid, end) }
    }
    left ??= between.map(readCertificate)
    const next = left.flatMap((at) => {
      const child = reached.find((each) => isIssuedBy(each.at, at))
      return child === undefined ? [] : [{ at, valid: intersectValidity(child.valid, at) }]
    })
    left = left.filter((each) => !next.some(({ at }) => at === each))
    reached = next
  }
  return undefined
}

/** Cache of parsed roots. Every handshake uses the same few, and parsing is slower than checking a signature. */
const readRoots = new WeakMap<Uint8Array, ParsedCertificate>()

function readRoot(der: Uint8Array): ParsedCertificate {
  const known = readRoots.get(der) ?? readCertificate(der)
  readRoots.set(der, known)
  return known
}

function intersectValidity(one: Validity, other: Validity): Validity {
  return {
    notBeforeMs: Math.max(one.notBeforeMs, other.notBeforeMs),
    notAfterMs: Math.min(one.notAfterMs, other.notAfterMs),
  }
}

/** The error for a client whose certificate comes from a superseded root. */
export function outdatedClient(): SkeinError<'ERR_SKEIN_BAD_CERTIFICATE'> {
  const here = 'a command on the machine of a peer finds another one in its directory within seconds'
  const elsewhere = 'otherwise, get a new join string: skein invite'
  return badCertificate(
    'retired-root',
    `the cluster has a new root, and this certificate is from an earlier root; ${here}; ${elsewhere}`,
  )
}

function iso(atMs: number): string {
  return new Date(atMs).toISOString()
}

function badCertificate(
  reason: SkeinError<'ERR_SKEIN_BAD_CERTIFICATE'>['detail']['reason'],
  message: string,
): SkeinError<'ERR_SKEIN_BAD_CERTIFICATE'> {
  return new SkeinError('ERR_SKEIN_BAD_CERTIFICATE', `certificate (${reason}): ${message}`, { reason })
}

function otherCluster(ours: string, theirs: string): SkeinError<'ERR_SKEIN_OTHER_CLUSTER'> {
  return new SkeinError('ERR_SKEIN_OTHER_CLUSTER', `its certificate is of cluster ${theirs || 'unknown'}, not of ${ours}`, {
    ours,
    theirs,
    reason: 'peer',
  })
}
