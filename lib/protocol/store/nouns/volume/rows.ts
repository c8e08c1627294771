/** The bindings of volumes and paths to nodes, by name. */

import { boolean, string } from '../../../../base/wire/decode.js'
import { ownerOfData, type VolumeBinding } from '../../../../model/data/volume.js'
import { unchanged } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { maybe, openFields, plain, text } from '../../forms.js'
import { kindOfRow, noun } from '../../noun.js'

export const volumes = noun({
  kinds: {
    volume: kindOfRow({
      code: 13,
      key: string,
      form: openFields<VolumeBinding>({ name: text, node: maybe(text), nodeName: text, hasData: plain(boolean) }),
      // A task may change its copy after the backup.
      backup: { save: ({ isUnchanged: _, ...binding }) => binding, restore: unchanged },
    }),
  },
  open() {
    const volume = new SortedTable<VolumeBinding>()
    /** By the id of the namespace. */
    const counts = new Map<string, number>()
    const put = (name: string, binding: VolumeBinding | undefined): void => {
      const { namespaceId = '' } = ownerOfData(name)
      const count = (counts.get(namespaceId) ?? 0) + Number(binding !== undefined) - Number(volume.get(name) !== undefined)
      if (count === 0) counts.delete(namespaceId)
      else counts.set(namespaceId, count)
      volume.put(name, binding)
    }
    return {
      tables: { volume: { get: (name) => volume.get(name), put, rows: (kind) => volume.rows(kind) } },
      view: {
        volume: (name: string) => volume.get(name),
        volumes: (): Iterable<VolumeBinding> => volume.values(),
        volumeCountOf: (namespaceId: string) => counts.get(namespaceId) ?? 0,
        get hasVolumes() {
          return volume.size > 0
        },
      },
    }
  },
})
