/** What stacks remember of their services between deploys. */

import { string } from '../../../../base/wire/decode.js'
import { withBuilderByName } from '../../../../model/nodes/restored-node.js'
import type { KeptService } from '../../../../model/stacks/kept-service.js'
import { defaultNamespace } from '../../../../model/tenants/namespace.js'
import { unchanged, withRaisedVersion } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { count, maybe, openFields, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'
import { type OfStack, prefixOf } from '../release/rows.js'
import { userSpec } from '../service/forms.js'

export function keptKey(of: OfStack & { readonly name: string }): string {
  return `${prefixOf(of)}${of.name}`
}

export const keptServices = defineResource({
  kinds: {
    keptService: kindOfRow({
      code: 44,
      key: string,
      form: openFields<KeptService>({ stack: text, name: text, version: count, sizeBytes: count, removed: maybe(userSpec) }),
      backup: {
        save: unchanged,
        restore: (kept, restoring) =>
          withRaisedVersion({ ...kept, removed: kept.removed && withBuilderByName(kept.removed) }, restoring),
      },
    }),
  },
  open() {
    const keptService = new SortedTable<KeptService>()
    return {
      tables: { keptService },
      view: {
        keptService: (of: OfStack & { readonly name: string }) => keptService.get(keptKey(of)),
        keptServicesOf: (of: OfStack): readonly KeptService[] => [...keptService.valuesWithPrefix(prefixOf(of))],
        keptServicesIn: (namespace = defaultNamespace): Iterable<KeptService> => keptService.valuesWithPrefix(`${namespace}/`),
        keptServices: (): Iterable<KeptService> => keptService.values(),
      },
    }
  },
})
