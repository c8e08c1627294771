/**
 * Keeps a server's upgrade from stopping a member of clustered software while another member does not work. The client decides
 * this, because the managers may still run a release without that rule. Pure.
 */

import { groupsOf, memberOverride } from '../../model/routed/groups.js'
import { isFailing } from '../../model/spec/health.js'
import { defaultMonitorMs } from '../../model/tasks/rollout.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import type { Network } from '../../protocol/contract/networks.js'
import type { Service } from '../../protocol/contract/service-state.js'
import type { Task } from '../../protocol/contract/tasks.js'
import { restartReasonOf } from './upgrade-plan.js'

interface ClusterState {
  readonly services: readonly Service[]
  readonly tasks: readonly Task[]
  readonly networks: readonly Network[]
  readonly nowMs: number
}

/** A line for each member that the restart of this node must wait for. */
export function memberBlockers(node: string, keepsTasks: boolean, { services, tasks, networks, nowMs }: ClusterState): string[] {
  const works = (task: Task, { spec }: Service): boolean => {
    const monitorMs = spec.task.health?.command === undefined ? (spec.update?.monitorMs ?? defaultMonitorMs) : 0
    const isUp = task.desired === 'running' && task.observed === 'running' && !task.away && !isFailing(task)
    return isUp && nowMs >= task.updatedAt.getTime() + monitorMs
  }
  const workingOf = (service: Service) => tasks.filter((task) => task.service === service.id && works(task, service))
  return [...new Set(services.map(({ namespace }) => namespace))].flatMap((namespace) => {
    const own = services.filter((each) => each.namespace === namespace)
    const routed = networks.flatMap((each) => (each.routed && each.namespace === namespace ? each.name : []))
    return groupsOf(
      own.map(({ spec }) => spec),
      routed,
    ).flatMap((specs) => {
      const group = own.filter(({ spec }) => specs.includes(spec))
      const atRisk = group.filter(({ spec }) => spec.availability === undefined).flatMap(workingOf)
      if (!atRisk.some((task) => task.node === node && restartReasonOf(task, keepsTasks, services))) return []
      const lacking = group.filter(
        (each) => each.stopped || new Set(workingOf(each).map(({ slot }) => slot)).size < each.desired - (each.completed ?? 0),
      )
      return lacking.map(
        (each) => `a member of ${qualifiedName(each, each.name)} does not work; to go on without it, set ${memberOverride}`,
      )
    })
  })
}
