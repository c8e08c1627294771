import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { pause } from '../../base/pause.js'
import type { Random } from '../../base/random.js'
import type { ManagerOptions } from '../../control/manager/options.js'
import type { LinkPool } from '../../overlay/transport/index.js'

export interface OwnRecordDeps {
  readonly node: string
  readonly clock: Clock
  readonly random: Random
  /** Aborts when the wait for a leader is over. */
  readonly signal: AbortSignal
  readonly pool: Pick<LinkPool, 'links'>
  /** Sends an API call to the given manager. */
  readonly forward: ManagerOptions['forward']
  /** Called if the leader knows this node although this manager sees no leader. Its role or raft id may have changed. */
  known(): void
}

/** Longer than a normal start, so that a normal start sends no query. */
const pollEveryMs = 5_000

/**
 * While a manager waits for a leader, periodically asks the other managers whether its node record still exists. Without a record
 * it is not a Raft member and would wait forever.
 * Resolves with ERR_SKEIN_NOT_FOUND or ERR_SKEIN_REMOVED from a confirmed leader, or with undefined when `signal` aborts.
 */
export async function ownRecordGone(deps: OwnRecordDeps): Promise<SkeinError | undefined> {
  const { node, clock, signal, pool, known } = deps
  for (;;) {
    await pause(clock, pollEveryMs, signal)
    if (signal.aborted) return undefined
    for (const { identity } of pool.links) {
      // A demoted manager's response is not authoritative.
      if (identity.role !== 'manager') continue
      const error = await lookupError(deps, identity.node)
      const isDemoted = isSkeinError(error, 'ERR_SKEIN_FORBIDDEN') && error.detail.role === 'demoted'
      if (error === undefined || isDemoted) known()
      if (isSkeinError(error, 'ERR_SKEIN_REMOVED')) return error
      if (!signal.aborted && isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) {
        const message = `node ${node}: this cluster has no record of it; start it with an empty directory and a join string`
        return new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'node', ref: node })
      }
    }
  }
}

/**
 * Reads this node's record through `manager`, and returns the error, or undefined on success. Only a leader confirmed by a quorum
 * serves a forwarded read, so "not found" is never stale.
 */
async function lookupError({ node, random, signal, forward }: OwnRecordDeps, manager: string): Promise<unknown> {
  try {
    await forward(manager, 'nodes.get', { ref: node }, { requestId: makeId(random), deadlineMs: pollEveryMs, signal })
    return undefined
  } catch (error) {
    return error // includes "not the leader" and "unreachable"; the caller tries the next manager
  }
}
