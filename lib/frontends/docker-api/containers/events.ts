/**
 * Derives Docker's container events (`create`, `start`, `die` and so on) from changes to skein's tasks, for the Docker API's
 * `/events` stream.
 */

import { constants } from 'node:os'
import { isUnready, reportedDeadlineMs } from '../../../model/spec/health.js'
import { hasReason } from '../../../model/tasks/task-status.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import type { DockerEvent, ObjectChange } from '../event-json.js'
import type { DockerApiDeps } from '../route.js'
import { toDocker } from '../service-spec/translate.js'
import { serviceTranslatorOf } from '../services/service-translator.js'
import { containerOf, labelsOf } from './identity.js'
import { hasHealthCheck, imageOf } from './present.js'
import { stateOf } from './state.js'

/** Services remembered by one stream. A removed one stays, so that the last events of its containers have their labels. */
const servicesRetainedMax = 1_000
const lifecycle = ['create', 'start', 'die'] as const
/** For each container state, how many of the `lifecycle` events have happened. */
const stepsDone = { none: 0, created: 1, running: 2, exited: 3, dead: 3 }
const signals: Readonly<Record<string, number>> = constants.signals

/** What happened to the container between two states of its task. `now` is undefined for a task that was deleted. Pure. */
export function actionsOf(was: Task | undefined, now: Task | undefined): readonly string[] {
  // Ignore `away` (the task's node is down), because an unreachable node may still be running its containers.
  const stepsOf = (task: Task | undefined): number => stepsDone[(task && stateOf({ ...task, away: false })) ?? 'none']
  const [before, after] = [stepsOf(was), stepsOf(now)]
  if (now === undefined) return before === 0 ? [] : [...(before === stepsDone.running ? ['die'] : []), 'destroy']
  const isStopping = (task: Task | undefined): boolean =>
    stepsOf(task) === stepsDone.running && (task?.desired === 'shutdown' || task?.desired === 'remove')
  // A report may skip states, as for a task that ends at once.
  return [...lifecycle.slice(before, after), ...(isStopping(now) && !isStopping(was) && !now.away ? ['kill'] : [])]
}

/**
 * Returns the container's new health, if it has changed. `isChecked` says that the service's spec has a health check. One that is
 * declared by the image shows only in the task's status reasons. Pure.
 */
export function healthChangeOf(was: Task | undefined, now: Task, { isChecked = false }): 'healthy' | 'unhealthy' | undefined {
  const fails = (task: Task | undefined): boolean =>
    task?.observed === 'failed'
      ? hasReason(task, 'unhealthy', 'never-healthy')
      : task?.observed === 'running' && hasReason(task, 'health-check-failing', 'unknown')
  if (fails(now)) return fails(was) ? undefined : 'unhealthy'
  if (now.observed !== 'running' || now.desired !== 'running' || now.away || isUnready(now)) return undefined
  if (was?.observed === 'running') return fails(was) ? 'healthy' : undefined
  return isChecked || (was !== undefined && reportedDeadlineMs(was) > 0) ? 'healthy' : undefined
}

/** Returns the translator for one event stream. Pass it service changes as well as task changes, because it caches the services. */
export function containerEventsOf(deps: DockerApiDeps): (change: ObjectChange, at: Date) => Promise<readonly DockerEvent[]> {
  const services = new Map<string, Service | undefined>()
  const keep = (id: string, service: Service | undefined): void => {
    services.delete(id)
    if (services.size >= servicesRetainedMax) services.delete(services.keys().next().value as string)
    services.set(id, service)
  }
  return async (change, at) => {
    const object = change.type === 'set' ? change.object : change.was
    if (change.kind === 'service') keep(object.id, object as Service)
    if (change.kind !== 'task') return []
    const task = { ...(object as Task), away: false }
    const was = change.was as Task | undefined
    const now = change.type === 'set' ? (object as Task) : undefined
    const actions = [...actionsOf(was, now)]
    // Skip the look-up of the service if there would be no event even with a health check.
    if (actions.length === 0 && !(now && healthChangeOf(was, now, { isChecked: true }))) return []
    if (!services.has(task.service)) keep(task.service, (await serviceTranslatorOf(deps).find(task.service))?.service)
    const service = services.get(task.service)
    const translated = service && { service, spec: toDocker(service), previous: undefined, networks: [] }
    const container = containerOf({ ...task, serviceName: service?.name ?? task.serviceName }, translated)
    if (container === undefined) return []
    const health = now && healthChangeOf(was, now, { isChecked: hasHealthCheck(container) })
    if (health !== undefined) actions.splice(actions.indexOf('start') + 1, 0, `health_status: ${health}`)
    return actions.map((action) => ({
      type: 'container',
      action,
      id: container.id,
      at,
      attributes: {
        ...labelsOf(container),
        ...(action === 'die' && task.exitCode !== undefined && { exitCode: String(task.exitCode) }),
        ...(action === 'kill' && { signal: String(signals[container.template.stopSignal ?? 'SIGTERM']) }),
        image: imageOf(container),
        name: container.name,
      },
    }))
  }
}
