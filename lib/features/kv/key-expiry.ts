import { type ControllerDeps, controllerLoop } from '../../control/manager/controllers/controller.js'
import type { Controller } from '../../control/manager/controllers/leadership.js'
import type { Store } from '../../protocol/store/store.js'

/** A larger command would hold the event loop of every manager for more than a few milliseconds. */
const keysPerCommand = 1_000
/** Keys that expire within this time share a command. A longer time lets keys outlive their `ttlMs` noticeably. */
const gatherMs = 20
/**
 * The leader's time can jump ahead of a timer, for example after a suspend. Followers learn of that only from the next command,
 * and return the expired keys until then.
 */
const sleepMsMax = 1_000

/** The leader's controller that deletes `kv` keys whose time to live has run out. */
export function keyExpiry(deps: ControllerDeps & { readonly store: Pick<Store, 'time'> }): Controller {
  let nextAtMs = Number.POSITIVE_INFINITY
  return controllerLoop(deps, {
    name: 'key expiry',
    wakeOn: (change) => change.kind === 'kv' && change.type === 'set' && (change.object.expiresAtMs ?? nextAtMs) < nextAtMs,
    retryMs: 500,
    round({ view, submit }) {
      const [next] = view.keyLifetimes.expiring()
      nextAtMs = next?.expiresAtMs ?? Number.POSITIVE_INFINITY
      if (next === undefined) return undefined
      const leftMs = nextAtMs - deps.store.time.now()
      if (leftMs > 0) return { againMs: Math.min(Math.max(leftMs, gatherMs), sleepMsMax) }
      return submit([{ op: 'kv.expire', count: keysPerCommand }]).then(() => ({ againMs: 0 }))
    },
  })
}
