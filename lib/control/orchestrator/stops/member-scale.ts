/** Chooses the members of a group that a scale-down keeps. Clients list them by name, so those with the lowest numbers stay. */

import type { Service } from '../../../model/spec/service.js'
import { instantReports } from '../../../model/tasks/reports.js'
import { endedByOwnFault, settledMs } from '../../../model/tasks/task.js'
import { fillTemplates, hasTemplate } from '../../../model/tasks/task-templates.js'
import { mayBeMember } from '../../../protocol/store/resources/routed/groups.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { type Slot, slotsOf } from '../slots.js'
import { TaskRanking, taskTier } from './task-ranking.js'

/**
 * The lowest slots that work, as many as the service is to have, or fewer. Undefined for a service without members.
 * @param taken Sorted by number.
 */
export function workingMembersOf(ranking: TaskRanking, taken: readonly Slot[]): readonly Slot[] | undefined {
  if (!mayBeMember(ranking.view, ranking.service)) return undefined
  // A member in a crash loop runs much of the time, and one on trial may be about to fail.
  const works = ({ tasks }: Slot): boolean =>
    tasks.some(
      (task, at) =>
        ranking.works(task, taskTier.canary) === 'yes' &&
        (ranking.nowMs >= task.observedAtMs + settledMs || !tasks.slice(Math.max(0, at - 1), at).some(endedByOwnFault)),
    )
  return taken.filter(works).slice(0, ranking.spec.mode.replicas)
}

/** Warns if the scale-down that has just been written keeps a higher member in place of one that is down. */
export function scaleDownWarnings(view: StoreView, service: Service, nowMs: number): readonly string[] {
  if (!mayBeMember(view, service) || service.spec.mode === 'global') return []
  const ranking = new TaskRanking(view, service, nowMs, instantReports)
  const { name, mode, task } = ranking.spec
  const taken = [...slotsOf(view, service.id)].filter(({ tasks }) => tasks.some(({ desired }) => desired !== 'remove'))
  const [kept, lowest] = [workingMembersOf(ranking, taken) ?? [], taken.slice(0, mode.replicas)]
  if (kept.every((slot) => lowest.includes(slot))) return []
  const { hostname = '' } = task.container ?? {}
  const template = hasTemplate(hostname) ? hostname : `${name}.{{.Task.Slot}}`
  const namesOf = (slots: readonly Slot[]): string =>
    slots.map(({ number }) => fillTemplates(template, { 'Task.Slot': String(number), 'Service.Name': name })).join(', ')
  const down = lowest.filter((slot) => !kept.includes(slot))
  return [
    `${name}: the scale-down keeps ${namesOf(kept)}, because ${namesOf(down)} does not work; update the lists of members in its clients and servers`,
  ]
}
