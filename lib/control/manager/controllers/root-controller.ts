import type { JoinServer } from '../joining/join-server.js'
import { type ControllerDeps, controllerLoop } from './controller.js'
import type { Controller } from './leadership.js'

/** Runs on the leader during a CA rotation, and retires the old root certificate once no live node needs it. */
export function rootController(deps: ControllerDeps, join: Pick<JoinServer, 'stepRotation'>): Controller {
  return controllerLoop(deps, {
    name: 'root rotation',
    wakeOn: ['node', 'cluster'],
    round: ({ view }) => view.cluster && join.stepRotation(),
  })
}
