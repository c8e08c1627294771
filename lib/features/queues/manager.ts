import { queueHandlers } from '../../manager/control/queues.js'
import { managerFeature } from '../../manager/feature.js'
import { type FeatureWorld, termSlot } from '../../manager/feature-list.js'
import { queueProblems } from '../../manager/problems/of-queues.js'
import { QueueKeeper } from '../../manager/queues/queue-keeper.js'

/** Job queues and their workers. */
export function queuesManager(world: FeatureWorld) {
  const queues = termSlot<QueueKeeper>(world)
  return managerFeature({
    handlers: queueHandlers({ ...world, queueKeeper: queues.get }),
    keepers: [() => queues.hold(new QueueKeeper(world))],
    problems: queueProblems,
    offers: { workersOf: (queue: string) => queues.peek()?.workersOf(queue) },
  })
}
