import { dayMs } from '../../../base/clock.js'
import { isEphemeralWorker, type Node } from '../../../model/nodes/node.js'
import { isRestoredNode } from '../../../model/nodes/restored-node.js'
import type { Store } from '../../../protocol/store/store.js'
import { missedForMs } from '../../orchestrator/index.js'
import { type ControllerDeps, controllerLoop } from './controller.js'
import type { Controller } from './leadership.js'

interface EphemeralControllerDeps extends ControllerDeps {
  readonly store: ControllerDeps['store'] & Pick<Store, 'time'>
  /** Milliseconds since this leader last had contact with the node, on its monotonic clock. */
  silence(node: string): number
}

/** How long a down ephemeral worker stays listed, so that operators can see what happened to it. */
export const downListedMs = dayMs
const checkIntervalMs = 600_000

/** Deletes long-dead workers that had no data directory. Each restart creates a new node, so their records would pile up. */
export function ephemeralController(deps: EphemeralControllerDeps): Controller {
  const { store, logger, silence } = deps
  const isGone = (node: Node): boolean =>
    isEphemeralWorker(node) &&
    !isRestoredNode(node) &&
    node.state === 'down' &&
    node.stateAtMs + downListedMs <= store.time.now() &&
    silence(node.id) >= missedForMs
  return controllerLoop(deps, {
    name: 'ephemeral nodes',
    retryMs: checkIntervalMs,
    async round({ view }) {
      const gone = [...view.nodes()].filter(isGone)
      if (gone.length > 0) {
        await store.submit([{ op: 'nodes.forget', nodes: gone.map(({ id }) => id) }], { by: 'leader' })
        logger.info({ nodes: gone.map(({ name }) => name) }, 'workers without a directory, down for a day, are forgotten')
      }
      return { againMs: checkIntervalMs }
    },
  })
}
