/**
 * Defines the store's table of bindings, which record which node has the data of a volume or host path. An automatic binding is
 * one that skein made for a replica's image VOLUME or anonymous volume; all others are ordinary.
 */

import { boolean, string } from '../../../../base/wire/decode.js'
import { slotVolumeOf } from '../../../../model/data/slot-volume.js'
import { ownerOfData, type VolumeBinding } from '../../../../model/data/volume.js'
import { unchanged } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { maybe, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

/** `code` identifies the kind of row on disk, and `form` is its codec. */
export const volumes = defineResource({
  kinds: {
    volume: kindOfRow({
      code: 13,
      key: string,
      form: openFields<VolumeBinding>({ name: text, node: maybe(text), nodeName: text, hasData: plain(boolean) }),
      // Drop `isUnchanged`, because a task may modify its copy of uploaded files after the backup.
      backup: { save: ({ isUnchanged: _, ...binding }) => binding, restore: unchanged },
    }),
  },
  open() {
    const volume = new SortedTable<VolumeBinding>()
    const [ordinary, automatic] = [new SortedTable<VolumeBinding>(), new SortedTable<VolumeBinding>()]
    /** The number of ordinary bindings, by namespace id. */
    const counts = new Map<string, number>()
    // The volumes that skein created for slots (replicas): by slot, by service, and by service for those that pin their slot to a
    // node. A scoped service is the service's name with its namespace prefix.
    const ofSlots = new Groups()
    const ofServices = new Groups()
    const holding = new Groups()
    const put = (name: string, binding: VolumeBinding | undefined): void => {
      const { namespaceId = '' } = ownerOfData(name)
      const count = (counts.get(namespaceId) ?? 0) + Number(isOrdinary(binding)) - Number(isOrdinary(volume.get(name)))
      if (count === 0) counts.delete(namespaceId)
      else counts.set(namespaceId, count)
      volume.put(name, binding)
      ordinary.put(name, isOrdinary(binding) ? binding : undefined)
      automatic.put(name, isOrdinary(binding) ? undefined : binding)
      const { scopedService, slot } = slotVolumeOf(name) ?? {}
      if (scopedService === undefined) return
      ofSlots.put(`${scopedService}.${slot}`, name, binding)
      ofServices.put(scopedService, name, binding)
      holding.put(scopedService, name, binding?.automatic?.hold === 'none' ? undefined : binding)
    }
    return {
      tables: { volume: { get: (name) => volume.get(name), put, rows: (kind) => volume.rows(kind) } },
      view: {
        volume: (name: string) => volume.get(name),
        /** The ordinary bindings. */
        volumes: (): Iterable<VolumeBinding> => ordinary.values(),
        automaticVolumes: (): Iterable<VolumeBinding> => automatic.values(),
        /** The bindings of the own volumes of a service, or of one of its slots, automatic or not. */
        slotVolumes: (scopedService: string, slot?: number) =>
          slot === undefined ? ofServices.get(scopedService) : ofSlots.get(`${scopedService}.${slot}`),
        /** The bindings among `slotVolumes` that pin their slot to a node. */
        holdingSlotVolumes: (scopedService: string) => holding.get(scopedService),
        volumeCountOf: (namespaceId: string) => counts.get(namespaceId) ?? 0,
        get hasVolumes() {
          return volume.size > 0
        },
      },
    }
  },
})

function isOrdinary(binding: VolumeBinding | undefined): boolean {
  return binding !== undefined && binding.automatic === undefined
}

const none: readonly VolumeBinding[] = []

/** Bindings by a key. Each group is sorted by name, so that it does not depend on the order of the writes. */
class Groups {
  readonly #groups = new Map<string, { readonly byName: Map<string, VolumeBinding>; sorted?: readonly VolumeBinding[] }>()

  get(key: string): readonly VolumeBinding[] {
    const group = this.#groups.get(key)
    if (group === undefined) return none
    group.sorted ??= [...group.byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
    return group.sorted
  }

  put(key: string, name: string, binding: VolumeBinding | undefined): void {
    const byName = this.#groups.get(key)?.byName ?? new Map<string, VolumeBinding>()
    if (binding === undefined) byName.delete(name)
    else byName.set(name, binding)
    if (byName.size === 0) this.#groups.delete(key)
    else this.#groups.set(key, { byName })
  }
}
