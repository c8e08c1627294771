/**
 * Keeps operations out of the Raft log until every manager can apply them. An operation that the last release lacks
 * declares the feature level that it needs.
 */
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { releaseLevel } from '../../base/version.js'
import type { ClusterRecord } from '../../model/cluster.js'
import { findLevel, levelOf } from '../../model/level.js'
import type { Node } from '../../model/nodes/node.js'
import { type Op, operationOf } from './command.js'
import type { LevelRequirement } from './operation.js'
import type { StoreView } from './view.js'

/** How long to wait for managers to report their levels. They do so when they register with a new leader. */
const registeringMs = 5_000

export function isLevelReached(view: StoreView, ops: readonly Op[]): boolean {
  // `releaseLevel` is the highest level that this release knows, so a cluster at that level allows every operation.
  return levelOf(view.cluster) === releaseLevel || levelRejection(view.cluster, view.nodes(), ops) === undefined
}

/**
 * Resolves when the cluster's level allows the operations. Waits only for managers that have not reported their level yet.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION naming the managers that hold the level back
 */
export async function levelReached(
  store: { view(): StoreView; onChange(listener: () => void): () => void },
  ops: readonly (Op | LevelRequirement)[],
  clock: Clock,
  { deadlineMs = registeringMs, signal }: { readonly deadlineMs?: number; readonly signal?: AbortSignal | undefined },
): Promise<void> {
  const rejection = () => levelRejection(store.view().cluster, store.view().nodes(), ops)
  if (rejection()?.isPassing === true) {
    const settled = new AbortController()
    const unwatch = store.onChange(() => {
      if (rejection()?.isPassing !== true) settled.abort()
    })
    const ended = signal === undefined ? settled.signal : AbortSignal.any([settled.signal, signal])
    await pause(clock, Math.min(deadlineMs, registeringMs), ended)
    unwatch()
  }
  const last = rejection()
  if (last !== undefined) throw last.error
}

/**
 * Returns an error if the operations need a higher level. An older manager would skip them, and its tables would diverge.
 * `isPassing` is true if the only blockers are managers that have not reported their level yet, as in a new cluster.
 */
export function levelRejection(
  cluster: ClusterRecord | undefined,
  nodes: Iterable<Node>,
  ops: readonly (Op | LevelRequirement)[],
): { readonly error: SkeinError<'ERR_SKEIN_PRECONDITION'>; readonly isPassing: boolean } | undefined {
  const { what, level: needed } = ops.map(needOf).reduce((a, b) => (b.level > a.level ? b : a), { what: '', level: 1 })
  if (needed <= levelOf(cluster)) return undefined
  const levelCheck = findLevel(cluster, nodes)
  const because = levelCheck.type === 'stay' ? levelCheck.because : []
  const names = because.map(({ name, why, version }) => `${name} (${why === 'held' ? 'held by an operator' : (version ?? why)})`)
  const message = `${what}: this needs every manager to understand level ${needed}, and the cluster is at level ${levelOf(cluster)}; upgrade or release ${names.join(', ') || 'the managers'}, then try again`
  const error = new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'level', reason: 'upgrade-required' })
  return { error, isPassing: because.every(({ why }) => why === 'unknown') }
}

/** The level that an operation needs. A feature that writes nothing to the log passes a `LevelRequirement` instead. */
function needOf(op: Op | LevelRequirement): LevelRequirement {
  if (!('op' in op)) return op
  const { level = 1, needs } = operationOf(op)
  const need = needs?.(op)
  return need !== undefined && need.level >= level ? need : { what: op.op, level }
}
