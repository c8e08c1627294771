/**
 * Lets a service that is removed and created again find the data of its replicas. After a scale-down, the slots (replica numbers)
 * in use need not start at 1. So a removal records each slot and its order (`turn`) in `leftBy` of its volume bindings, and the
 * new service fills those slots first. Every manager applies this. Pure.
 */

import { supports } from '../../../../model/capabilities.js'
import { dataOf, type VolumeBinding } from '../../../../model/data/volume.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { writeBinding } from './ops.js'
import { slotsInUse } from './queries.js'

/** Call before the service is removed. Slots that count up from 1 need no record. */
export function recordLeftSlots(draft: StoreDraft, service: Service): void {
  const { tables } = draft
  const { id, specVersion } = service
  const spec = tables.spec(id, specVersion)
  if (spec === undefined || !hasOwnData(tables, spec, id)) return
  for (const binding of leftFor(tables, spec, id)) writeBinding(draft, { ...binding, leftBy: undefined })
  const slots = slotsInUse(tables, service)
  if (slots.every((slot, turn) => slot === turn + 1)) return
  for (const [turn, slot] of slots.entries())
    for (const binding of ownData(spec, id, slot).flatMap((name) => tables.volume(name) ?? []))
      writeBinding(draft, { ...binding, leftBy: { slot, turn } })
}

/**
 * The slots whose data a removed service was using, as the new service's `parked` list, which makes the orchestrator fill them
 * first.
 */
export function leftSlots(view: StoreView, spec: ResolvedServiceSpec, id: string): Pick<Service, 'parked'> {
  if (!hasOwnData(view, spec, id)) return {}
  const left = leftFor(view, spec, id).flatMap(({ leftBy }) => leftBy ?? [])
  const slots = new Set(left.sort((a, b) => a.turn - b.turn).map(({ slot }) => slot))
  return slots.size === 0 ? {} : { parked: Array.from(slots, (slot) => ({ slot, nodeName: '', specVersion: 0 })) }
}

function hasOwnData(view: StoreView, spec: ResolvedServiceSpec, id: string): boolean {
  return supports(view.cluster, 'slotsWithData') && spec.mode.job === undefined && ownData(spec, id, 1).length > 0
}

function leftFor(view: StoreView, spec: ResolvedServiceSpec, id: string): readonly VolumeBinding[] {
  return [...view.volumes()].filter(({ name, leftBy }) => leftBy !== undefined && ownData(spec, id, leftBy.slot).includes(name))
}

/** The bindings that this slot writes, and shares with no other slot. */
function ownData(spec: ResolvedServiceSpec, id: string, slot: number): readonly string[] {
  // Data that the next slot mounts too is not specific to a slot.
  const shared = dataOf(spec, id, slot + 1).map(({ name }) => name)
  return dataOf(spec, id, slot).flatMap(({ name, isWritten }) => (isWritten && !shared.includes(name) ? name : []))
}
