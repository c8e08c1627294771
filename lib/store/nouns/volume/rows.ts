/** The bindings of volumes and paths to nodes, by name. */

import type { VolumeBinding } from '../../../model/volume.js'
import { boolean, string } from '../../../wire/decode.js'
import { unchanged } from '../../backup-rule.js'
import { maybe, openFields, plain, text } from '../../forms.js'
import { kindOfRow, noun } from '../../noun.js'
import { SortedTable } from '../../sorted-table.js'

export const volumes = noun({
  kinds: {
    volume: kindOfRow({
      code: 13,
      key: string,
      form: openFields<VolumeBinding>({ name: text, node: maybe(text), nodeName: text, hasData: plain(boolean) }),
      backup: { save: unchanged, restore: unchanged },
    }),
  },
  open() {
    const volume = new SortedTable<VolumeBinding>()
    return {
      tables: { volume },
      view: {
        volume: (name: string) => volume.get(name),
        volumes: (): Iterable<VolumeBinding> => volume.values(),
        get hasVolumes() {
          return volume.size > 0
        },
      },
    }
  },
})
