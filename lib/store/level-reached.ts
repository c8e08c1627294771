import type { Clock } from '../base/clock.js'
import { pause } from '../base/pause.js'
import { releaseLevel } from '../base/version.js'
import type { Op } from '../model/command.js'
import { levelOf, refuseAbove } from '../model/level.js'
import type { Store, SubmitOptions } from './store.js'
import type { View } from './view.js'

/** How long to wait for managers to report their levels. They do so when they register with a new leader. */
const registeringMs = 5_000

export function isLevelReached(view: View, ops: readonly Op[]): boolean {
  return levelOf(view.cluster) === releaseLevel || refuseAbove(view.cluster, view.nodes(), ops) === undefined
}

/**
 * Resolves when the cluster's level allows the operations. Waits only for managers that have not reported their level yet.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION naming the managers that hold the level back
 */
export async function levelReached(
  store: Pick<Store, 'view' | 'onChange'>,
  ops: readonly Op[],
  clock: Clock,
  { deadlineMs = registeringMs, signal }: Pick<SubmitOptions, 'deadlineMs' | 'signal'>,
): Promise<void> {
  const refusal = () => refuseAbove(store.view().cluster, store.view().nodes(), ops)
  if (refusal()?.isPassing === true) {
    const settled = new AbortController()
    const unwatch = store.onChange(() => {
      if (refusal()?.isPassing !== true) settled.abort()
    })
    const ended = signal === undefined ? settled.signal : AbortSignal.any([settled.signal, signal])
    await pause(clock, Math.min(deadlineMs, registeringMs), ended)
    unwatch()
  }
  const last = refusal()
  if (last !== undefined) throw last.error
}
