import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import type { Transport } from '../../overlay/transport/index.js'
import { Credentials, type JoinToken, trustOfToken } from '../../security/index.js'
import { clientPool } from '../client/client-pool.js'
import type { Seeds } from '../client/seeds.js'

export interface Doubt {
  /** For messages. */
  readonly dir: string | undefined
  /** Whose peer this is by its directory. */
  readonly cluster: string
  /** Of the join string it was given: its root is not one that the directory knows. */
  readonly token: JoinToken
  readonly seeds: Pick<Seeds, 'list'>
  readonly transport: Transport | undefined
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal
}

/** Where nobody answers within this, the directory's word counts: a whole cluster may be starting. */
const dialMs = 2_000

/**
 * A peer that comes back was given a join string of another root than it knows: the cluster's was rotated since, or it is another cluster's.
 * Whoever proves at one of its addresses that the string's root certified it tells; strangers may say what they like.
 * @throws {SkeinError} ERR_SKEIN_OTHER_CLUSTER when that is a peer of another one
 */
export async function checkSameCluster({ dir, cluster, token, seeds, transport, clock, random, signal }: Doubt): Promise<void> {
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
  const words = `dir ${dir} belongs to cluster ${cluster}, the join string to another one; give this peer another directory`
  throw new SkeinError('ERR_SKEIN_OTHER_CLUSTER', words, { ours: cluster, theirs })
}
