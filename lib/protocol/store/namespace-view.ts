/** Restricts the store's lookups to the namespaces that one API call may see. Handlers find objects only through this view. */

import type { Task } from '../../model/tasks/task.js'
import { canSee, type InNamespace, type Visibility } from '../../model/tenants/namespace.js'
import type { StoreView } from './view.js'

type ByName = 'serviceByName' | 'secretByName' | 'configByName' | 'networkByName'

export type NamespaceView = Pick<
  StoreView,
  | 'service'
  | 'services'
  | 'secret'
  | 'secrets'
  | 'config'
  | 'configs'
  | 'network'
  | 'networks'
  | 'taskById'
  | 'tasks'
  | 'tasksOfNode'
  | 'tasksOfService'
  | 'tasksOfSlot'
  | 'servicesOfTasks'
> & { readonly [Name in ByName]: (name: string) => ReturnType<StoreView[Name]> }

export function namespaceView(view: StoreView, visibility: Visibility): NamespaceView {
  const { namespace, seesAll } = visibility
  const seen = <T extends InNamespace>(record: T | undefined): T | undefined =>
    record !== undefined && canSee(visibility, record) ? record : undefined
  function* seenTasks(tasks: Iterable<Task>): Generator<Task> {
    for (const task of tasks) if (canSee(visibility, task)) yield task
  }
  const servicesOfTasks = () => (seesAll ? view.servicesOfTasks() : view.servicesOfTasksIn(namespace))
  return {
    service: (id) => seen(view.service(id)),
    serviceByName: (name) => view.serviceByName(name, namespace),
    services: () => (seesAll ? view.services() : view.servicesIn(namespace)),
    secret: (id) => seen(view.secret(id)),
    secretByName: (name) => view.secretByName(name, namespace),
    secrets: () => (seesAll ? view.secrets() : view.secretsIn(namespace)),
    config: (id) => seen(view.config(id)),
    configByName: (name) => view.configByName(name, namespace),
    configs: () => (seesAll ? view.configs() : view.configsIn(namespace)),
    network: (id) => seen(view.network(id)),
    networkByName: (name) => view.networkByName(name, namespace),
    networks: () => (seesAll ? view.networks() : view.networksIn(namespace)),
    taskById: (id) => seen(view.taskById(id)),
    *tasks() {
      for (const service of servicesOfTasks()) yield* view.tasksOfService(service)
    },
    tasksOfNode: (node) => seenTasks(view.tasksOfNode(node)),
    tasksOfService: (service, fromSlot) => seenTasks(view.tasksOfService(service, fromSlot)),
    tasksOfSlot: (service, slot) => seenTasks(view.tasksOfSlot(service, slot)),
    servicesOfTasks,
  }
}
