/**
 * Decides from the data directory and the options whether a starting peer restarts as an existing node, joins a cluster, or
 * bootstraps (founds) a new one alone. A root is a root CA certificate of a cluster; a join token pins one by its digest.
 */
import { SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import type { Random } from '../../base/random.js'
import {
  certificateLifetimes,
  createInitialAccess,
  digestOf,
  issueFrom,
  type JoinToken,
  makeKeyPair,
  makeSealKey,
  type ParsedJoinString,
  parseJoinString,
  readCertificate,
  type StoredKeys,
  trustOf,
  trustOfToken,
} from '../../protocol/security/index.js'
import type { StoredIdentity } from '../directory/state-dir.js'

/** The identity and keys that a peer starts with. */
export interface StartupPlan {
  /** The caller adds the epoch, a number that increases with every start. */
  readonly identity: Omit<StoredIdentity, 'epoch'>
  readonly keys: StoredKeys
  /** Set if the peer still has to join. */
  readonly invitation: ParsedJoinString | undefined
  /** A restarting peer's join token, if its root is unknown. Either it belongs to another cluster or the root was rotated. */
  readonly doubtful: JoinToken | undefined
}

export interface StartupPlanDeps {
  /** Used in error messages. */
  readonly dir: string | undefined
  readonly name: string
  /** False if the name was generated; a stored name then takes precedence. */
  readonly isNamed: boolean
  readonly joinString: string | undefined
  /** The identity found in the directory, if any. */
  readonly stored: StoredIdentity | undefined
  readonly keys: StoredKeys | undefined
  readonly nowMs: number
  /** Must not be guessable. */
  readonly random: Random
}

/**
 * Restarts from the stored identity if there is one, else joins with the token, else bootstraps a cluster.
 * @throws {SkeinError} ERR_SKEIN_BAD_JOIN_STRING, ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_CORRUPT
 */
export async function planPeer(deps: StartupPlanDeps): Promise<StartupPlan> {
  const invitation = deps.joinString === undefined ? undefined : parseJoinString(deps.joinString)
  if (deps.stored !== undefined) return planRestart(deps, deps.stored, invitation)
  rejectLostIdentity(deps)
  const keys = deps.keys?.keys ?? (await makeKeyPair())
  const fresh = { format: 1, node: makeId(deps.random), name: deps.name, address: '', managers: [] } as const
  if (invitation === undefined) return await planBootstrap(deps, { ...fresh, managers: [] }, keys)
  const { role } = invitation.token
  return {
    identity: { ...fresh, managers: [], cluster: '', role, joining: true },
    keys: keysForJoining(keys, invitation.token, deps.keys?.meeting),
    invitation,
    doubtful: undefined,
  }
}

/**
 * If the directory has a cluster member's keys but no identity, a file was lost. Bootstrapping again would overwrite the key to
 * the peer's log.
 */
function rejectLostIdentity({ dir, keys }: StartupPlanDeps): void {
  if (keys?.certificate === undefined || keys.founding !== undefined) return
  const message = `dir ${dir}: it holds the keys of a peer, but its identity (identity.json) is missing; restore it from a backup, or give this peer an empty directory`
  throw new SkeinError('ERR_SKEIN_CORRUPT', message, { file: 'identity.json' })
}

function planRestart(
  { dir, keys, name, isNamed }: StartupPlanDeps,
  stored: StoredIdentity,
  invitation: ParsedJoinString | undefined,
): StartupPlan {
  if (keys === undefined) {
    const message = `dir ${dir}: its keys (keys.json) are missing; restore them from a backup, or remove the directory and join again as a new node`
    throw new SkeinError('ERR_SKEIN_CORRUPT', message, { file: 'keys.json' })
  }
  rejectOthersKeys(dir, stored, keys)
  const isFounded = stored.hasLog === true && stored.founding !== true
  if (stored.joining === true) {
    if (invitation === undefined) {
      throw new SkeinError(
        'ERR_SKEIN_INVALID_OPTION',
        `join: dir ${dir} was left in the middle of joining; give the join string again`,
        { option: 'join' },
      )
    }
    // Take role and name from the new options: the old ones may be why the join was refused.
    const identity = { ...stored, role: invitation.token.role, ...(isNamed && { name }) }
    return { identity, keys: keysForJoining(keys.keys, invitation.token, keys.meeting), invitation, doubtful: undefined }
  }
  // A crash may have left founding data in keys.json after the first records were written. Drop it, so that the founding token no
  // longer gives access to it.
  const retained = isFounded ? { ...keys, founding: undefined, meeting: undefined } : keys
  return {
    identity: stored,
    keys: retained,
    invitation: undefined,
    doubtful: invitation && !knowsTokenRoot(keys, invitation.token) ? invitation.token : undefined,
  }
}

/** With another node's keys, the peer would claim one id and authenticate as another, locking the real owner out. */
function rejectOthersKeys(dir: string | undefined, { node }: StoredIdentity, { certificate }: StoredKeys): void {
  const owner = certificate && readCertificate(certificate).subject.name
  if (owner === undefined || owner === node) return
  const message = `dir ${dir}: identity.json is of node ${node}, and keys.json of node ${owner}; put back the one that belongs here, or give this peer an empty directory to join as a new node`
  throw new SkeinError('ERR_SKEIN_CORRUPT', message, { file: 'keys.json' })
}

/**
 * Creates everything that the first leader needs to write a new cluster's first records. It is kept on disk until they are
 * written.
 */
async function planBootstrap(
  { nowMs, random }: StartupPlanDeps,
  fresh: Omit<StoredIdentity, 'cluster' | 'role' | 'epoch'>,
  keys: StoredKeys['keys'],
): Promise<StartupPlan> {
  const cluster = makeId(random)
  const dataKey = makeSealKey()
  const authority = { cluster, dataKey, nowMs }
  const access = await createInitialAccess(authority, random)
  const subject = { cluster, role: 'manager', id: fresh.node } as const
  const certificate = issueFrom(access, authority, subject, keys.publicKey, certificateLifetimes.nodeMs)
  const raftId = 1 + Math.floor(random() * (2 ** 48 - 1))
  return {
    identity: { ...fresh, cluster, role: 'manager', raftId, founding: true, standalone: true },
    keys: { keys, certificate, trust: trustOf(cluster, access), dataKey, founding: access },
    invitation: undefined,
    doubtful: undefined,
  }
}

/**
 * Keys without a certificate, which trust only the token's root.
 * @param meeting The saved Paxos state of an unfinished bootstrap with other peers.
 */
function keysForJoining(keys: StoredKeys['keys'], token: JoinToken, meeting: StoredKeys['meeting']): StoredKeys {
  return { keys, certificate: undefined, trust: trustOfToken(token), dataKey: undefined, founding: undefined, meeting }
}

/** Whether the token pins one of the roots this directory knows. */
export function knowsTokenRoot({ trust }: Pick<StoredKeys, 'trust'>, { root }: JoinToken): boolean {
  if (trust.type === 'pin') return trust.digest === root
  return [...trust.roots, ...trust.retired].some((each) => digestOf(each) === root)
}
