import { isStalled } from '../../../model/nodes/stalled-disk.js'
import type { Op } from '../../../protocol/store/command.js'
import type { ManagerOptions } from '../options.js'
import { type ControllerDeps, controllerLoop } from './controller.js'
import type { Controller } from './leadership.js'

/**
 * Runs on the leader, and copies the nodes' reports of a stalled disk into the store, because the orchestrator reads only the
 * replicated tables.
 */
export function stallController(deps: ControllerDeps, { load, onLoad }: ManagerOptions): Controller {
  return controllerLoop(deps, {
    name: 'stalled disks',
    subscribe: (wake) => [onLoad((node) => isOutdated(node) && wake())],
    round: ({ view, submit }) => {
      const outdated = [...view.nodes()].filter(({ id }) => isOutdated(id))
      return submit(outdated.map((node): Op => ({ op: 'node.stalled', id: node.id, isStalled: !node.isStalled })))
    },
  })

  function isOutdated(id: string): boolean {
    const [view, report] = [deps.store.view(), load(id)]
    if (report === undefined) return false
    return isStalled(report) !== (view.node(id)?.isStalled === true)
  }
}
