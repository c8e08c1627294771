/**
 * The leader's controller for recurring queue jobs (`queue.schedule`): fires each schedule that is due, which adds its job. It
 * sets no timer while there is no schedule.
 */
import { type ControllerDeps, type ControllerLoop, controllerLoop } from '../../../control/manager/controllers/controller.js'
import { wakeMsOf } from '../../../model/apps/job-schedule.js'
import type { ScheduleFiring } from '../../../protocol/store/resources/queue/schedule-ops.js'
import type { Store } from '../../../protocol/store/store.js'
import { firingsAt } from './plan.js'

/**
 * Limits the computing time of one round. A thousand different cron expressions with time zones would otherwise block the leader
 * for longer than an election timeout.
 */
const planMsMax = 20
/** The wall clock can jump at any time. */
const checkClockMs = 1_000
/** Schedules that are due or written within this time share a round. */
const gatherMs = 5

export function jobScheduleController(deps: ControllerDeps & { readonly store: Pick<Store, 'onWrite'> }): ControllerLoop {
  const { store, clock } = deps
  return controllerLoop(deps, {
    name: 'job schedules',
    gatherMs,
    subscribe: (wake) => [store.onWrite(['queueSchedule'], () => wake())],
    async round({ view: { queues }, submit }) {
      const [wallMs, endMs] = [Math.floor(clock.wallMs()), clock.now() + planMsMax]
      const firings: ScheduleFiring[] = []
      for (const firing of firingsAt(queues.schedules, wallMs)) {
        firings.push(firing)
        if (clock.now() > endMs) break
      }
      if (firings.length > 0) await submit([{ op: 'queue.fire', firings, wallMs }])
      const [next] = queues.schedules.earliest(1)
      return { againMs: next && Math.min(Math.max(wakeMsOf(next) - clock.wallMs(), gatherMs), checkClockMs) }
    },
  })
}
