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
  const ifVisible = <T extends InNamespace>(record: T | undefined): T | undefined =>
    record !== undefined && canSee(visibility, record) ? record : undefined
  function* visibleTasks(tasks: Iterable<Task>): Generator<Task> {
    for (const task of tasks) if (canSee(visibility, task)) yield task
  }
  const servicesOfTasks = () => (seesAll ? view.servicesOfTasks() : view.servicesOfTasksIn(namespace))
  return {
    service: (id) => ifVisible(view.service(id)),
    serviceByName: (name) => view.serviceByName(name, namespace),
    services: () => (seesAll ? view.services() : view.servicesIn(namespace)),
    secret: (id) => ifVisible(view.secret(id)),
    secretByName: (name) => view.secretByName(name, namespace),
    secrets: () => (seesAll ? view.secrets() : view.secretsIn(namespace)),
    config: (id) => ifVisible(view.config(id)),
    configByName: (name) => view.configByName(name, namespace),
    configs: () => (seesAll ? view.configs() : view.configsIn(namespace)),
    network: (id) => ifVisible(view.network(id)),
    networkByName: (name) => view.networkByName(name, namespace),
    networks: () => (seesAll ? view.networks() : view.networksIn(namespace)),
    taskById: (id) => ifVisible(view.taskById(id)),
    *tasks() {
      for (const service of servicesOfTasks()) yield* view.tasksOfService(service)
    },
    tasksOfNode: (node) => visibleTasks(view.tasksOfNode(node)),
    tasksOfService: (service, fromSlot) => visibleTasks(view.tasksOfService(service, fromSlot)),
    tasksOfSlot: (service, slot) => visibleTasks(view.tasksOfSlot(service, slot)),
    servicesOfTasks,
  }
}
