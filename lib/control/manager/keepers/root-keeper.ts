import type { JoinServer } from '../joining/join-server.js'
import { type ControllerDeps, keeper } from './keeper.js'
import type { Keeper } from './leadership.js'

/** Retires the old root certificate once no live node needs it. */
export function rootKeeper(deps: ControllerDeps, join: Pick<JoinServer, 'stepRotation'>): Keeper {
  return keeper(deps, {
    name: 'root rotation',
    wakeOn: ['node', 'cluster'],
    round: ({ view }) => view.cluster && join.stepRotation(),
  })
}
