import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureWorld, termSlot } from '../../control/manager/feature-list.js'
import { Handover } from '../topics/handover.js'
import { JobActivity } from './activity/job-activity.js'
import { queueHandlers } from './leader/handlers.js'
import { queueProblems } from './leader/problems.js'
import { QueueKeeper, type QueueKeeperWorld } from './leader/queue-keeper.js'
import { scheduleHandlers } from './schedules/handlers.js'
import { scheduleKeeper } from './schedules/keeper.js'

/** Job queues, their workers and their schedules. */
export function queuesManager(world: FeatureWorld & Pick<QueueKeeperWorld, 'leaseLeftMs'>) {
  const queues = termSlot<QueueKeeper>(world)
  const handover = new Handover(world, 'queues.handover', (term) => new JobActivity(() => world.store.view(), world.clock, term))
  return managerFeature({
    handlers: { ...queueHandlers({ ...world, handover, queueKeeper: queues.get }), ...scheduleHandlers(world) },
    keepers: [() => queues.hold(new QueueKeeper(world, handover.state)), () => scheduleKeeper(world)],
    start: () => handover.start(),
    handedOver: () => handover.finished(),
    problems: queueProblems,
    offers: {
      workersOf: (queue: string) => queues.peek()?.followers.workersOf(queue),
      hasBlockedWorker: (queue: string) => queues.peek()?.followers.hasBlockedWorker(queue),
    },
  })
}
