/**
 * Messages and helpers for write holds. A hold keeps a service's tasks from starting on a node, because its namespace is over its
 * volume quota, or because it was filling that node's disk.
 */
import { formatMemory } from '../../../base/text/size-text.js'
import type { WriteHold } from '../../../model/nodes/disk.js'
import { isOneOff } from '../../../model/spec/one-off.js'
import type { Service } from '../../../model/spec/service.js'
import type { Task } from '../../../model/tasks/task.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import { type NodeSizes, volumeBytesIn } from '../../../protocol/store/resources/disk/queries.js'
import { quotaOf } from '../../../protocol/store/resources/namespace/quotas.js'
import type { StoreView } from '../../../protocol/store/view.js'

/** Undefined unless the namespace is over its quota `volumeBytes`. */
export function excessOf(view: StoreView, namespace: string, disks?: readonly NodeSizes[]): string | undefined {
  const limit = quotaOf(view, namespace, 'volumeBytes')
  const used = limit === undefined ? 0 : volumeBytesIn(view, namespace, disks)
  if (limit === undefined || used <= limit) return undefined
  return `the volumes of namespace ${namespace} hold ${formatMemory(used)}, and its quota volumeBytes is ${formatMemory(limit)}`
}

/** True for a one-off job without restarts. It may start despite an exceeded quota, because that is how users delete files. */
export function mayCleanUp({ spec }: Service): boolean {
  return isOneOff(spec) && spec.restart?.when === 'none'
}

export function writeHoldRemedy(cause: WriteHold['cause'], service: string): string {
  const more = cause === 'quota' ? 'a larger quota' : 'more room'
  return `delete files with \`skein service run ${service} -- rm …\`, remove a volume, or ask the cluster's admin for ${more}`
}

export function holdsOn(view: StoreView, { node = '', service }: Task): readonly WriteHold[] {
  return view.disk(node)?.holds.filter((hold) => hold.service === service) ?? []
}

/** Undefined if no hold of this cause applies. */
export function writeHoldReason(view: StoreView, task: Task, cause: WriteHold['cause']): string | undefined {
  const service = view.service(task.service)
  const isHeld = holdsOn(view, task).some((hold) => hold.cause === cause)
  if (!isHeld || service === undefined) return undefined
  const reason = cause === 'quota' ? excessOf(view, namespaceOf(service)) : "its service was filling the node's disk"
  return reason && `${reason}; ${writeHoldRemedy(cause, service.spec.name)}`
}
