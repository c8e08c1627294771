import { SkeinError } from '../../../base/errors.js'
import { lastingRejection } from '../../../model/data/image.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'

/** Rejections that last although the image and its mounts are fine. Only workers before 0.5.0 need dockerode. */
const unfitNode = /on node \S+ (?:is taken|needs privileges)|need the package dockerode|no space left on device/
/** Reasons of the scheduler that last until an operator acts. An engine that is down or slow often recovers by itself. */
const unfitEngine = /Docker engine is (?:too old|full)/
/** With one of these reasons, another node may take the task in a moment. */
const passingObstacle = /not heard of yet|silent or stopped| is (?:down|slow)|lacks? (?:CPU|memory)| is taken on /

/**
 * Ends a wait early if a slot cannot start for a reason that only the user can remove, such as a missing image. A slot returns to
 * a node that rejected it only when no other node is left, so the second rejection there is final. Pure.
 */
export function lastingRejectionOf({ specVersion }: Service, tasks: readonly Task[]): SkeinError | undefined {
  const current = tasks.filter((task) => task.specVersion === specVersion && task.desired !== 'remove')
  const started = new Set(
    current.filter(({ observed }) => ['starting', 'running', 'complete'].includes(observed)).map(({ slot }) => slot),
  )
  const seen = new Set<string>()
  for (const task of current) {
    if (task.observed === 'pending' && unfitEngine.test(task.why) && !passingObstacle.test(task.why))
      return new SkeinError('ERR_SKEIN_TASK_REJECTED', `${task.name} cannot start: ${task.why}`, { task: task.id })
    if (task.observed !== 'rejected' || started.has(task.slot)) continue
    if (!lastingRejection.test(task.why) && !unfitNode.test(task.why)) continue
    const place = `${task.slot} ${task.node}`
    if (seen.has(place))
      return new SkeinError('ERR_SKEIN_TASK_REJECTED', `${task.name} was rejected on ${task.nodeName}: ${task.why}`, {
        task: task.id,
      })
    seen.add(place)
  }
  return undefined
}
