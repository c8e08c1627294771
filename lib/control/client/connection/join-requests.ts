/**
 * The requesting side of joining a cluster: a new node asks a manager to admit it, or a client asks for a certificate. A join
 * token holds a secret, and the digest of the cluster's root CA certificate, by which the caller verifies the manager.
 */
import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { isLoopbackAddress } from '../../../base/host-port.js'
import { makeId } from '../../../base/ids.js'
import type { Random } from '../../../base/random.js'
import { retry } from '../../../base/retry.js'
import { heldName } from '../../../model/nodes/node.js'
import type { Link } from '../../../overlay/transport/index.js'
import {
  type CredentialResponse,
  type JoinRequest,
  type JoinResponse,
  readCredentialResponse,
  readJoinResponse,
  readManagersResponse,
  type TokenClaim,
} from '../../../protocol/contract/peers/join.js'
import {
  checkNewCertificate,
  digestOf,
  type KeyPair,
  type OwnCertificate,
  provePossession,
  readCertificate,
} from '../../../protocol/security/index.js'
import { type CallManagersOptions, callManagers, isWrongPeerError, mayBeTransient } from './call-managers.js'

export interface JoinAttempt extends Omit<CallManagersOptions, 'what' | 'timeoutMs'> {
  readonly keys: KeyPair
  /** Digest of the root that the token pins. */
  readonly root: string
  readonly request: Omit<JoinRequest, 'publicKey' | 'proof'>
}

/** A joining node gives up if no manager has admitted it within this time. */
const joinTimeoutMs = 30_000
const callMs = 5_000
/** The most manager addresses accepted from a worker, whose key may be compromised. */
const suggestedManagersMax = 16
/**
 * How long to wait for a name that another node holds. Managers detect a dead holder within seconds, so after `heldNameMs` a
 * live holder keeps the name. A holder behind NAT can only be detected by timeout, which takes half a minute.
 */
const [heldNameMs, silentNameMs] = [10_000, 45_000]

/**
 * Sends the join request to the addresses in turn. The request is safe to repeat. The pool's credentials pin the root, so the
 * secret goes only to a manager certified by that root.
 * @throws {SkeinError} ERR_SKEIN_BAD_JOIN_SECRET, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_BAD_CERTIFICATE, ERR_SKEIN_WIRE_VERSION,
 * ERR_SKEIN_REMOVED and ERR_SKEIN_ALREADY_EXISTS at once. If the name's holder may have died, ERR_SKEIN_ALREADY_EXISTS comes
 * after 10 s, or 45 s for a silent holder. ERR_SKEIN_UNREACHABLE or ERR_SKEIN_NO_QUORUM after 30 s.
 */
export async function joinCluster(attempt: JoinAttempt): Promise<JoinResponse> {
  const { clock, root } = attempt
  const response = await retryUntilNameIsFree(attempt)
  const { roots, retired } = response.trust
  if (![...roots, ...retired].some((each) => digestOf(each) === root)) {
    throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', 'the answer to join.join: the pinned root is not among its roots', {
      path: 'trust',
    })
  }
  checkNewCertificate(readCertificate(response.certificate), clock.wallMs())
  return response
}

async function retryUntilNameIsFree({ keys, root: _, request, ...options }: JoinAttempt): Promise<JoinResponse> {
  const { publicKey } = keys
  const { clock } = options
  const beganMs = clock.now()
  /** The leader's latest response, if it was that the node with this name is unresponsive but not yet marked down. */
  let unresponsiveHolderError: SkeinError | undefined
  /** Rotates through the managers that a worker suggests, because some may be down. */
  let cursor = 0
  const sendRequest = async (link: Link): Promise<JoinResponse> => {
    if (link.identity.role !== 'manager') {
      const named = await fetchManagerAddresses(link)
      throw noManager(link, named[cursor++ % named.length])
    }
    // Proves that this node has the private key. `binding` ties the proof to this connection.
    const proof = provePossession(keys, { purpose: 'join', id: request.id, publicKey, binding: link.binding })
    try {
      return readJoinResponse(await link.call('join.join', { ...request, publicKey, proof }, { deadlineMs: callMs }))
    } catch (error) {
      if (isNameHeld(error, 'silent')) unresponsiveHolderError = error
      else if (!isSkeinError(error, 'ERR_SKEIN_NOT_LEADER')) unresponsiveHolderError = undefined
      throw isNameHeld(error, 'alive') && clock.now() - beganMs >= heldNameMs ? nameTakenError(error, request.name) : error
    }
  }
  let endMs = beganMs
  const attempt = (): Promise<JoinResponse> => {
    const timeoutMs =
      unresponsiveHolderError === undefined ? joinTimeoutMs : Math.min(joinTimeoutMs, beganMs + silentNameMs - clock.now())
    endMs = clock.now() + timeoutMs
    return callManagers({ ...options, what: 'join', timeoutMs }, sendRequest)
  }
  return await retry(attempt, (error) => {
    const isOver = clock.now() >= endMs && (mayBeTransient(error) || isWrongPeerError(error))
    if (unresponsiveHolderError === undefined || !isOver) throw error // aborted, or permanently refused
    if (clock.now() - beganMs >= silentNameMs) throw nameTakenError(unresponsiveHolderError, request.name)
  })
}

/** True if another node has the requested name. `how` says whether that node seems `alive` or is unresponsive (`silent`). */
function isNameHeld(error: unknown, how: keyof typeof heldName): error is SkeinError<'ERR_SKEIN_PRECONDITION'> {
  return isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.what === heldName[how]
}

function nameTakenError(cause: SkeinError, name: string): SkeinError {
  return new SkeinError('ERR_SKEIN_ALREADY_EXISTS', cause.message, { kind: 'node', name }, { cause })
}

/**
 * The error when the dialled peer is not a manager. A token's secret is never sent to a worker, even at an address from the join
 * string. The worker's key may be compromised.
 * @param address where to ask instead
 */
function noManager({ identity, remote }: Link, address?: string): SkeinError {
  return new SkeinError('ERR_SKEIN_NOT_LEADER', `${remote} is a ${identity.role}; ask a manager`, {
    leader: undefined,
    ...(address !== undefined && { address }),
  })
}

/** Asks the peer for the managers' addresses. Returns an empty list on any failure. */
export async function fetchManagerAddresses(link: Link): Promise<readonly string[]> {
  try {
    const named = readManagersResponse(await link.call('join.managers', null, { deadlineMs: callMs }))
    // Another host's loopback address would lead to this host.
    return named.filter((each) => isLoopbackAddress(link.remote) || !isLoopbackAddress(each)).slice(0, suggestedManagersMax)
  } catch {
    return []
  }
}

/**
 * Requests a client certificate for these keys.
 * @throws {SkeinError} ERR_SKEIN_BAD_JOIN_SECRET, ERR_SKEIN_NOT_LEADER (a worker was asked)
 */
export async function requestCredential(
  link: Link,
  keys: KeyPair,
  token: TokenClaim | undefined,
  random: Random,
): Promise<CredentialResponse & { readonly own: OwnCertificate }> {
  if (token !== undefined && link.identity.role !== 'manager') throw noManager(link)
  const { publicKey } = keys
  const id = makeId(random)
  const proof = provePossession(keys, { purpose: 'credential', id, publicKey, binding: link.binding })
  const request = { id, publicKey, proof, ...(token && { token }) }
  const response = readCredentialResponse(await link.call('join.credential', request, { deadlineMs: callMs }))
  return { ...response, own: { certificate: response.certificate, keys } }
}
