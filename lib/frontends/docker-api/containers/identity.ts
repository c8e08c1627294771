/**
 * How the Docker API presents a task as a container: its id, name, labels and state. Tasks that run as plain processes appear as
 * containers too. Pure.
 */

import type { TaskTemplate } from '../../../model/spec/service.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import type { TranslatedService } from '../services/present-service.js'
import { dockerTaskName } from '../services/present-task.js'
import { containerIdOf, dockerTaskId } from '../services/task-id.js'
import { type ContainerState, stateOf } from './state.js'

export interface ApiContainer {
  readonly id: string
  readonly name: string
  readonly state: ContainerState
  readonly task: Task
  /** Undefined while the tasks of a removed service stop. */
  readonly service: TranslatedService['service'] | undefined
  readonly template: TaskTemplate
  /** False if a client has sent only a tag. The digest that the leader has added is then not shown. */
  readonly showsDigest: boolean
}

/**
 * Undefined if the task has no container, such as before it has a node.
 * @param translated The task's service, with its current and previous specs in Docker's format.
 */
export function containerOf(task: Task, translated: TranslatedService | undefined): ApiContainer | undefined {
  const [state, service] = [stateOf(task), translated?.service]
  if (state === undefined || task.node === undefined) return undefined
  // A task that is not `current` runs an older version of the service, so it is described by the previous spec.
  const template = (task.current ? service?.spec : (service?.previous ?? service?.spec))?.task ?? {}
  const sent = task.current ? translated?.spec : (translated?.previous ?? translated?.spec)
  const showsDigest = sent?.TaskTemplate?.ContainerSpec?.Image?.includes('@') ?? false
  return { id: containerIdOf(task), name: dockerTaskName(task, translated), state, task, service, template, showsDigest }
}

export function labelsOf({ name, task, service, template }: ApiContainer): Readonly<Record<string, string>> {
  const stack = service?.spec.labels?.[stackLabel]
  return {
    ...(stack !== undefined && { [stackLabel]: stack }),
    ...(stack !== undefined && service && modeOfService(service.spec) === 'compose' && composeLabels(stack, task)),
    ...template.container?.labels,
    'com.docker.swarm.node.id': task.node ?? '',
    'com.docker.swarm.service.id': task.service,
    'com.docker.swarm.service.name': task.serviceName,
    'com.docker.swarm.task': '',
    'com.docker.swarm.task.id': dockerTaskId(task),
    'com.docker.swarm.task.name': name,
  }
}

/** `docker compose ps` selects by these. The engine's containers lack them, so that Compose on the host never removes a task. */
function composeLabels(stack: string, { serviceName, slot }: Task): Readonly<Record<string, string>> {
  return {
    'com.docker.compose.project': stack,
    'com.docker.compose.service': serviceName.slice(stack.length + 1),
    'com.docker.compose.container-number': String(slot),
    'com.docker.compose.oneoff': 'False',
    'com.docker.compose.config-hash': '',
  }
}
