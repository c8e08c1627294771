/**
 * Background checks of a running peer against its join string. They report a join string that belongs to another cluster, and a
 * second cluster or a clone (another process with this manager's identity) at the join addresses. A check at startup alone would
 * miss whatever was unreachable at that moment.
 */

import type { Clock } from '../../base/clock.js'
import { isSkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import type { Random } from '../../base/random.js'
import { clientPool } from '../../control/client/connection/client-pool.js'
import type { SeedResolver } from '../../control/client/connection/seeds.js'
import type { Manager } from '../../control/manager/manager.js'
import { type DuplicatePeer, type DuplicatePeers, describeDuplicates, probeEveryMs } from '../../model/nodes/duplicates.js'
import type { Link, LinkPool, Transport } from '../../overlay/transport/index.js'
import { Credentials, type CredentialsState, foundingRoot, type JoinToken, trustOfToken } from '../../protocol/security/index.js'
import type { StoredIdentity } from '../directory/state-dir.js'
import { unreachableMs } from '../founding/probes.js'
import { knowsTokenRoot } from './startup-plan.js'

export interface JoinWatchDeps {
  readonly dir: string | undefined
  readonly token: JoinToken
  /** Resolves the addresses in the join string. */
  readonly seeds: SeedResolver
  readonly credentials: Credentials
  readonly pool: LinkPool
  /** Receives the findings of each round of probes. */
  readonly duplicates: DuplicatePeers
  readonly transport: Transport | undefined
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly signal: AbortSignal
  self(): StoredIdentity
  /** Undefined on a worker. */
  manager(): Pick<Manager, 'store'> | undefined
}

const warnEveryMs = 300_000

/** Warns for as long as the directory's cluster does not know the join token. Never rejects. */
export async function warnOfIgnoredJoin({ dir, token, credentials, clock, logger, signal, self }: JoinWatchDeps): Promise<void> {
  const { cluster, standalone } = self()
  // A bootstrap token has a seed, which determines the id of the cluster that it creates.
  if (token.seed !== undefined && foundingRoot(token.seed).cluster === cluster) return
  // The token may come from a rotation of the root CA that this peer is about to learn of. That is ruled out for a `standalone`
  // directory, which has only ever run alone.
  if (token.seed === undefined && standalone !== true) await pause(clock, probeEveryMs, signal)
  while (!signal.aborted && !knowsTokenRoot(credentials.state, token)) {
    const message = `join is ignored: dir ${dir} belongs to cluster ${cluster}, which does not know this join string. To join the other cluster, stop this peer and empty the directory. To keep this cluster, remove join or replace it with the output of skein invite`
    logger.warn({ dir, cluster, code: 'ERR_SKEIN_OTHER_CLUSTER' }, message)
    await pause(clock, warnEveryMs, signal)
  }
}

/**
 * While this peer is a manager, probes the join addresses for a second cluster or a clone. Never rejects.
 * @param onProbed Called after each round of probes.
 */
export async function watchForDuplicates(deps: JoinWatchDeps, onProbed: () => void): Promise<void> {
  const { duplicates, clock, logger, signal, manager } = deps
  while (!signal.aborted) {
    const store = manager()?.store
    const addresses = store === undefined ? [] : await unlinkedAddresses(deps, store)
    const found = (await Promise.all(addresses.map((address) => probe(deps, address)))).flatMap((each) => each ?? [])
    if (signal.aborted) return
    // The second argument is this cluster's age in milliseconds.
    duplicates.update(found, (store?.time.peek() ?? 0) - (store?.view().cluster?.createdAtMs ?? 0))
    if (found.length > 0) logger.error({ duplicates: found }, Object.values(describeDuplicates(found)).join('; '))
    onProbed()
    await pause(clock, probeEveryMs, signal)
  }
}

/**
 * The join addresses that are not known to belong to this cluster. Only a live link counts, because another process may have
 * taken the address of a stopped node.
 */
async function unlinkedAddresses({ seeds, pool, self }: JoinWatchDeps, store: Manager['store']): Promise<readonly string[]> {
  const members = new Set([self().address, ...pool.links.map(({ identity }) => store.view().node(identity.node)?.address)])
  return (await seeds.list()).filter((address) => !members.has(address))
}

/**
 * Checks one address for a clone or a second cluster. A second cluster's certificate is valid under the token's root CA, but not
 * under ours. Comparing ids is not enough: clusters bootstrapped from one token have the same id.
 */
async function probe(deps: JoinWatchDeps, address: string): Promise<DuplicatePeer | undefined> {
  const { node, cluster } = deps.self()
  try {
    const { identity, instance } = await identify(deps, address, deps.credentials.state.trust)
    // `instance` differs between processes, so this peer does not mistake itself for a clone.
    const isClone = identity.node === node && identity.role === 'manager' && instance !== deps.pool.instance
    return isClone ? { address, kind: 'clone' } : undefined
  } catch (error) {
    const hasOtherRoot = isSkeinError(error, 'ERR_SKEIN_BAD_CERTIFICATE') && error.detail.reason === 'unknown-root'
    if (!hasOtherRoot && !isSkeinError(error, 'ERR_SKEIN_OTHER_CLUSTER')) return undefined
    const other = await identify(deps, address, trustOfToken(deps.token)).catch(() => undefined)
    return other !== undefined && (hasOtherRoot || other.identity.cluster !== cluster) ? { address, kind: 'cluster' } : undefined
  }
}

/** Dials without a certificate and sends no secret, so that the other side's links and records stay untouched. */
async function identify(
  { clock, random, transport, signal }: JoinWatchDeps,
  address: string,
  trust: CredentialsState['trust'],
): Promise<Pick<Link, 'identity' | 'instance'>> {
  const pool = clientPool(new Credentials({ own: undefined, trust }, () => clock.wallMs()), { clock, random, transport })
  try {
    const { identity, instance } = await pool.dial(address, { deadlineMs: unreachableMs, purpose: 'bulk', signal })
    return { identity, instance }
  } finally {
    await pool.stop()
  }
}
