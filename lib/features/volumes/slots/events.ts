/**
 * Builds the cluster events about retired volumes, and the CLI command that restores one. A retired volume is an image's VOLUME
 * or an anonymous volume that its replica no longer uses, and that skein keeps for a restore.
 */

import { slotVolumeOf } from '../../../model/data/slot-volume.js'
import type { DataCopy } from '../../../model/data/transfer.js'
import { shellName, unscopedData } from '../../../model/data/volume.js'
import { defaultNamespace, inNamespace } from '../../../model/tenants/namespace.js'
import type { Op } from '../../../protocol/store/command.js'
import { locationsOfSlot } from '../../../protocol/store/resources/volume/locations.js'
import { namespaceOfData } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

interface Retired {
  readonly id: string
  readonly name: string
  readonly service: string
  readonly nodeName: string
  readonly expires: boolean
}

/** @param service The id of the service. If it now mounts other data at the path, the command restores into that. */
export function restoreCommand(view: StoreView, { id, name, service }: Pick<Retired, 'id' | 'name' | 'service'>): string {
  const [namespace, { slot = 0, path = '' } = {}] = [namespaceOfData(view, name), slotVolumeOf(name)]
  const scope = namespace === defaultNamespace ? '' : ` --namespace ${namespace}`
  // A global service's tasks cannot be stopped on one node for a restore.
  if (slot === 0) return `skein volume export ${shellName(name)} FILE --copy ${id}${scope}`
  const locations = locationsOfSlot(view, { service, specVersion: view.service(service)?.specVersion ?? 0, slot })
  const target = locations.find((location) => location.target === path)?.data?.name ?? name
  return `skein volume restore ${shellName(target)} --copy ${id} --force${scope}`
}

export function retiredEvent(view: StoreView, retired: Retired): Op {
  const { name, nodeName, expires } = retired
  const detail = `${nodeName} keeps it${expires ? ' for 7 days' : ''}; \`${restoreCommand(view, retired)}\` brings it back`
  const event = { kind: 'volume', action: 'retired', name: unscopedData(name), detail } as const
  return { op: 'events.add', events: [{ ...event, ...inNamespace(namespaceOfData(view, name)) }] }
}

export function evictedEvent({ id, names: [name = ''], nodeName, namespace }: DataCopy, reason: string): Op {
  const detail = `${id} on ${nodeName} was deleted early, because ${reason}`
  return {
    op: 'events.add',
    events: [{ kind: 'volume', action: 'evicted', name: unscopedData(name), detail, ...inNamespace(namespace) }],
  }
}
