/** Converts a skein task to the JSON of Docker's `/tasks` routes. Pure. */

import { modeName } from '../../../model/spec/mode.js'
import { isTerminal, type TaskState } from '../../../model/tasks/task.js'
import { taskReason } from '../../../model/tasks/task-status.js'
import type { Network } from '../../../protocol/contract/networks.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { stateOf } from '../containers/state.js'
import { metaOf } from '../meta.js'
import { showPort } from '../service-spec/network-fields.js'
import type { TranslatedService } from './present-service.js'
import { containerIdOf, dockerTaskId } from './task-id.js'

/** Swarm's slot: none for a global service, and counted from zero for a job. */
export function dockerSlotOf({ slot }: Task, translated: TranslatedService | undefined): number | undefined {
  const mode = modeName(translated?.service.spec.mode)
  return mode === 'replicated' ? slot : mode === 'replicated-job' ? slot - 1 : undefined
}

/** `web.1.ID`, with the node's id in place of a missing slot. It is also the name of the task's container. */
export function dockerTaskName(task: Task, translated: TranslatedService | undefined): string {
  return `${task.serviceName}.${dockerSlotOf(task, translated) || task.node}.${dockerTaskId(task)}`
}

/**
 * @param translated Undefined if the service has been removed.
 * @param address The IP address at which the task is reached on each of its networks.
 */
export function presentTask(task: Task, translated: TranslatedService | undefined, address?: string) {
  const { service } = translated ?? {}
  // Docker clients treat `running` as success. So a task of the current version is shown as `starting` while `portCheck` is set,
  // which means that this version is behind an HTTP route but has not accepted a connection yet.
  const state = task.observed === 'running' && task.current && service?.portCheck ? 'starting' : task.observed
  const hostPorts = task.observed === 'running' ? (service?.ports ?? []).filter(({ mode }) => mode === 'host') : []
  return {
    ...metaOf(task),
    ID: dockerTaskId(task),
    Labels: {},
    Spec: templateOf(task, translated),
    ServiceID: task.service,
    Slot: dockerSlotOf(task, translated) || undefined,
    NodeID: task.node,
    Status: {
      Timestamp: task.updatedAt.toISOString(),
      State: state,
      Message: messages[state] ?? (task.why || task.observed),
      Err: errorOf(task),
      ContainerStatus: containerStatusOf(task),
      PortStatus: hostPorts.length === 0 ? {} : { Ports: hostPorts.map(showPort) },
    },
    DesiredState: desiredStateOf(task, translated),
    NetworksAttachments: address === undefined ? undefined : translated?.networks.map((network) => attachment(network, address)),
    JobIteration: service?.job && { Index: (task.current ? service.specVersion : task.specVersion) - 1 },
  }
}

export function desiredStateOf({ desired, observed }: Task, translated: TranslatedService | undefined): string {
  const isOfJob = translated?.service.job !== undefined
  if (isOfJob && desired !== 'remove' && (observed === 'complete' || desired === 'running')) return 'complete'
  return isTerminal(observed) && desired !== 'remove' ? 'shutdown' : desired
}

/** Of an outdated task, the public client knows only the image. */
function templateOf({ current, image }: Task, translated: TranslatedService | undefined) {
  const { Runtime: _runtime, ...template } = translated?.spec.TaskTemplate ?? {}
  if (current && translated !== undefined) return template
  const { Image: latest = '', Labels } = template.ContainerSpec ?? {}
  const Image = (latest.includes('@') ? image : image?.replace(/@.*/, '')) ?? latest
  return { ContainerSpec: { Image, Labels }, ForceUpdate: 0 }
}

/** Swarm's messages. In the other states skein's own reason says more. */
const messages: Partial<Readonly<Record<TaskState, string>>> = {
  new: 'created',
  pending: 'pending task scheduling',
  assigned: 'scheduler assigned task to node',
  accepted: 'accepted',
  ready: 'prepared',
  running: 'started',
  complete: 'finished',
  shutdown: 'shutdown',
  failed: 'started',
  rejected: 'preparing',
}

/** Ansible reads the status of every task that has ended, also of one that never had a container. */
function containerStatusOf(task: Task) {
  const hasContainer = stateOf(task) !== undefined
  if (!hasContainer && !isTerminal(task.observed)) return undefined
  return { ContainerID: hasContainer ? containerIdOf(task) : '', PID: 0, ExitCode: task.exitCode ?? 0 }
}

function errorOf(task: Task): string | undefined {
  const { observed, why } = task
  const reason = taskReason(task)
  if (why === '' || reason.code === 'waiting-for-node') return undefined
  if (observed === 'pending') return `no suitable node (${reason.code === 'unschedulable' ? reason.detail : why})`
  if (observed !== 'failed' && observed !== 'rejected') return undefined
  if (reason.code !== 'exited') return why
  return `task: non-zero exit (${reason.exitCode})${reason.before === undefined ? '' : ` before it was ${reason.before}`}`
}

function attachment(network: Network, address: string) {
  const Spec = { Name: network.name, Labels: network.labels, DriverConfiguration: { Name: 'overlay' }, Scope: 'swarm' }
  return { Network: { ...metaOf(network), Spec, DriverState: { Name: 'overlay' } }, Addresses: [`${address}/32`] }
}
