/**
 * The replicated store's disk record for each node, keyed by node id. It has the measured sizes of the node's volumes, and
 * `holds`: the services that write data and are held back there because of a quota or a full disk.
 */

import { array, natural, number, object, oneOf, string } from '../../../../base/wire/decode.js'
import type { DiskRecord } from '../../../../model/nodes/disk.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { fields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

export const writeHolds = array(object({ service: string, cause: oneOf('quota', 'disk') }))

/** `code` identifies the kind of row on disk, and `form` serialises it. The rows are not backed up. */
export const disks = defineResource({
  kinds: {
    disk: kindOfRow({
      code: 38,
      key: string,
      form: fields<DiskRecord>({
        node: text,
        sizes: plain<DiskRecord['sizes']>(array(object({ name: string, sizeBytes: natural, atMs: number }))),
        holds: plain<DiskRecord['holds']>(writeHolds),
      }),
      backup: 'dropped',
    }),
  },
  open() {
    const disk = new SortedTable<DiskRecord>()
    return {
      tables: { disk },
      view: { disk: (node: string) => disk.get(node), disks: (): Iterable<DiskRecord> => disk.values() },
    }
  },
})
