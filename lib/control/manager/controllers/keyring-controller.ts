import type { JoinServer } from '../joining/join-server.js'
import { type ControllerDeps, controllerLoop, type NextRound } from './controller.js'
import type { Controller } from './leadership.js'

/** The longest time between checks. Timers pause while a host is suspended, but the wall clock advances. */
const checkIntervalMs = 60_000

/**
 * Runs on the leader. Creates the first keys that protect the peers' UDP datagrams, and rotates them on schedule, or sooner after
 * a node is removed.
 */
export function keyringController(deps: ControllerDeps, join: Pick<JoinServer, 'rotationDueInMs' | 'rotateKeyring'>): Controller {
  /** The deadline of the next rotation on the monotonic clock. Setting the wall clock back must not postpone a rotation. */
  let dueMs = Number.POSITIVE_INFINITY
  const rotate = async (): Promise<NextRound> => {
    await join.rotateKeyring()
    dueMs = Number.POSITIVE_INFINITY
    return { againMs: 0 }
  }
  return controllerLoop(deps, {
    name: 'keyring',
    wakeOn: ['cluster'],
    retryMs: 5_000,
    round({ view }) {
      if (view.cluster === undefined) return undefined
      const nowMs = deps.clock.now()
      dueMs = Math.min(dueMs, nowMs + join.rotationDueInMs)
      return dueMs > nowMs ? { againMs: Math.min(dueMs - nowMs, checkIntervalMs) } : rotate()
    },
  })
}
