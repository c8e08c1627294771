import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureDeps, termSlot } from '../../control/manager/feature-list.js'
import { BacklogHandover } from '../topics/handover.js'
import { JobActivity } from './activity/job-activity.js'
import { queueHandlers } from './leader/handlers.js'
import { queueProblems } from './leader/problems.js'
import { QueueController, type QueueControllerDeps } from './leader/queue-controller.js'
import { jobScheduleController } from './schedules/controller.js'
import { scheduleHandlers } from './schedules/handlers.js'

/** The manager side of job queues and their schedules. `handover` passes recent job events on to the next leader. */
export function queuesManager(deps: FeatureDeps & Pick<QueueControllerDeps, 'leaseLeftMs'>) {
  // Holds the controller of the current term of leadership. Unless this manager leads, `get` throws and `peek` returns undefined.
  const queues = termSlot<QueueController>(deps)
  const handover = new BacklogHandover(
    deps,
    'queues.handover',
    (term) => new JobActivity(() => deps.store.view(), deps.clock, term),
  )
  return managerFeature({
    handlers: { ...queueHandlers({ ...deps, handover, queueController: queues.get }), ...scheduleHandlers(deps) },
    controllers: [() => queues.hold(new QueueController(deps, handover.state)), () => jobScheduleController(deps)],
    start: () => handover.start(),
    handedOver: () => handover.finished(),
    problems: queueProblems,
    offers: {
      workersOf: (queue: string) => queues.peek()?.workers.workersOf(queue),
      hasBlockedWorker: (queue: string) => queues.peek()?.workers.hasBlockedWorker(queue),
    },
  })
}
