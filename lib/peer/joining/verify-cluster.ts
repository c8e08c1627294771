/**
 * Startup checks that reject a data directory which belongs to a different cluster than the join string. A join token identifies
 * its cluster by a root CA certificate (its root).
 */
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import { clientPool } from '../../control/client/connection/client-pool.js'
import type { SeedResolver } from '../../control/client/connection/seeds.js'
import type { Transport } from '../../overlay/transport/index.js'
import { Credentials, foundingRoot, type JoinToken, trustOfToken } from '../../protocol/security/index.js'
import type { StoredIdentity } from '../directory/state-dir.js'

export interface VerifyClusterOptions {
  /** Used in error messages. */
  readonly dir: string | undefined
  /** The cluster id stored in the directory. */
  readonly cluster: string
  /** The join token, whose root the directory does not know. */
  readonly token: JoinToken
  /** Resolves the addresses in the join string. */
  readonly seeds: Pick<SeedResolver, 'list'>
  readonly transport: Transport | undefined
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal
}

/** If no peer responds within this time, the directory is trusted: the whole cluster may be starting. */
const dialMs = 2_000

/**
 * Checks a restarting peer's join string whose root is unknown: either the root was rotated, or the string is for another
 * cluster. Connects to the string's addresses, and trusts only peers certified by the string's root.
 * @throws {SkeinError} ERR_SKEIN_OTHER_CLUSTER if such a peer belongs to another cluster
 */
export async function checkSameCluster({
  dir,
  cluster,
  token,
  seeds,
  transport,
  clock,
  random,
  signal,
}: VerifyClusterOptions): Promise<void> {
  const credentials = new Credentials({ own: undefined, trust: trustOfToken(token) }, () => clock.wallMs())
  const pool = clientPool(credentials, { clock, random, transport })
  const clusterAt = async (address: string): Promise<string | undefined> => {
    try {
      return (await pool.dial(address, { deadlineMs: dialMs, purpose: 'bulk', signal })).identity.cluster
    } catch {
      return undefined
    }
  }
  let clusters: readonly (string | undefined)[]
  try {
    clusters = await Promise.all((await seeds.list()).map(clusterAt))
  } finally {
    await pool.stop()
  }
  const theirs = clusters.find((each) => each !== undefined && each !== cluster)
  if (theirs === undefined) return
  const message = `dir ${dir} belongs to cluster ${cluster}, the join string to another one; give this peer another directory`
  throw new SkeinError('ERR_SKEIN_OTHER_CLUSTER', message, { ours: cluster, theirs, reason: 'directory' })
}

interface Restart extends Pick<VerifyClusterOptions, 'dir' | 'token'> {
  readonly stored: Pick<StoredIdentity, 'cluster' | 'standalone'>
  /** The `expect` option: the number of peers that bootstrap a cluster together. Their token has a `seed`. */
  readonly expect: number | undefined
}

/**
 * Rejects a directory that has only run alone, if the options ask for a different cluster of several instances. Each instance
 * with a copy of it would lead alone. The cluster id alone cannot decide this, because a restore changes it.
 * @throws {SkeinError} ERR_SKEIN_OTHER_CLUSTER
 */
export function rejectStandalone({ dir, stored, token, expect = 1 }: Restart): void {
  if (stored.standalone !== true || token.seed === undefined || expect <= 1) return
  const message = `dir ${dir} holds a cluster that was started without join, but join and expect describe another one. To keep its data and add instances, start it without them, run skein invite manager --dir ${dir}, and give that join string to every instance; expect can then stay. To discard the data, empty the directory (if it was copied into an image, add it to .dockerignore)`
  throw new SkeinError('ERR_SKEIN_OTHER_CLUSTER', message, {
    ours: stored.cluster,
    theirs: foundingRoot(token.seed).cluster,
    reason: 'directory',
  })
}
