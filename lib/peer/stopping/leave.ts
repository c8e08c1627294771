/**
 * The steps that `peer.leave()` adds to an ordinary stop: checking that the cluster keeps its quorum without this node, and
 * removing the node's record.
 */

import type { Clock } from '../../base/clock.js'
import { isOneOf, messageOf, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import type { Random } from '../../base/random.js'
import { callManagers } from '../../control/client/connection/call-managers.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import { wireNameOf } from '../../protocol/contract/authorize.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { callEnvelope } from '../../protocol/contract/envelope.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import type { Status } from '../../protocol/contract/status.js'

export interface LeaveDeps {
  readonly node: string
  readonly clock: Clock
  readonly random: Random
  readonly pool: LinkPool
  readonly managers: readonly ManagerAddress[]
}

/** Long enough for an election. A supervisor would kill a much slower shutdown. */
const removeWithinMs = 6_000

/**
 * Rejects while the peer still runs, so that the app can try again or stop instead.
 * @throws {SkeinError} ERR_SKEIN_NO_QUORUM, ERR_SKEIN_PRECONDITION
 */
export async function checkLeave(peer: Pick<Cluster, 'nodes' | 'clusterStatus'> & { readonly id: string }): Promise<void> {
  const { items, stale } = await peer.nodes.list()
  const { voters, reachable }: Status['quorum'] = (await peer.clusterStatus()).quorum
  if (stale) {
    const message = `leave refused: only ${reachable} of ${voters} managers respond. Bring managers back, or call stop()`
    throw new SkeinError('ERR_SKEIN_NO_QUORUM', message, { voters, reachable })
  }
  const self = items.find(({ id }) => id === peer.id)
  if (self?.role !== 'manager') return
  if (!items.some(({ id, role, state }) => id !== self.id && role === 'manager' && state !== 'down')) {
    const message = `leave refused: ${self.name} is the last running manager. Start another manager first, or call stop()`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'last manager', reason: 'quorum-at-risk' })
  }
  if (self.raft === 'learner' || voters === 1 || (reachable - 1) * 2 > voters - 1) return
  const message = `leave refused: without ${self.name}, ${reachable - 1} of ${voters - 1} voters would respond, which is not a majority. Bring a manager back or remove a dead one first, or call stop()`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'quorum', reason: 'quorum-at-risk' })
}

/** Removes a worker's record, or confirms that a manager has removed its own. Returns the reason if that failed. Never rejects. */
export async function removeOwnNode({ node, clock, random, pool, managers }: LeaveDeps): Promise<unknown> {
  const call = callEnvelope({ ref: node }, { requestId: makeId(random), deadlineMs: removeWithinMs }, 'direct')
  const addresses = managers.filter((each) => each.node !== node).map(({ address }) => address)
  try {
    await callManagers(
      { pool, node, addresses, what: 'leave', timeoutMs: removeWithinMs, clock, random, signal: undefined },
      (link) => link.call(wireNameOf('nodes.leave'), call, { deadlineMs: removeWithinMs }),
    )
    return undefined
  } catch (error) {
    // The removal usually closes the link before the response arrives. The next dial is then refused.
    return isOneOf(error, ['ERR_SKEIN_REMOVED', 'ERR_SKEIN_NOT_FOUND']) ? undefined : error
  }
}

export function notRemoved(name: string, cause: unknown): SkeinError {
  const message = `leave: this peer has stopped, but may still be on the list of nodes (${messageOf(cause)}); remove it with skein node rm ${name}`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'not removed', reason: 'node-not-removed' }, { cause })
}
