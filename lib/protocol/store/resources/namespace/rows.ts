/**
 * Declares the replicated store's table of namespaces, keyed by name. `default` always exists, and has no record.
 *
 * `code` identifies the kind of row on disk, and `form` is its codec. A restore from a backup raises each record's version above
 * the old cluster's versions.
 */

import { string } from '../../../../base/wire/decode.js'
import type { Namespace } from '../../../../model/tenants/namespace.js'
import { unchanged, withRaisedVersion } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { count, labels, openFields, text } from '../../forms.js'
import { defineResource, eventsOfNamed, kindOfRow } from '../../resource.js'

export const namespaces = defineResource({
  kinds: {
    namespace: kindOfRow({
      code: 21,
      key: string,
      form: openFields<Namespace>({ id: text, name: text, labels, createdAtMs: count, updatedAtMs: count, version: count }),
      backup: { save: unchanged, restore: withRaisedVersion },
      events: eventsOfNamed('namespace'),
    }),
  },
  open() {
    const namespace = new SortedTable<Namespace>()
    return {
      tables: { namespace },
      view: {
        namespace: (name: string) => namespace.get(name),
        namespaces: (): Iterable<Namespace> => namespace.values(),
        namespaceCount: () => namespace.size,
      },
    }
  },
})
