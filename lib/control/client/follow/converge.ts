import type { Clock } from '../../../base/clock.js'
import type { ControlCaller } from '../../../protocol/contract/control.js'
import type { FollowOptions, Progress } from '../../../protocol/contract/watch.js'
import { follow } from './follow.js'

/**
 * Follows one service until every slot runs the current spec and has stayed so for `monitorMs`. Always ends.
 * @throws {SkeinError} ERR_SKEIN_TASKS_EXHAUSTED (`detail.task`), ERR_SKEIN_NOT_CONVERGED, ERR_SKEIN_ABORTED
 */
export async function* converge(
  caller: ControlCaller,
  clock: Clock,
  service: string,
  o: FollowOptions = {},
): AsyncGenerator<Progress> {
  for await (const followed of follow(caller, clock, [{ type: 'converged', service }], o)) {
    if (followed.state === 'failed') throw followed.error
    yield followed.progress
  }
}
