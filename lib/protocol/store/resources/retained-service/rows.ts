/**
 * Defines the store's table of data that a stack retains about a service between deploys: its spec after the stack was removed,
 * and the image that was pulled or built for its next deploy.
 */

import { string } from '../../../../base/wire/decode.js'
import { withBuilderByName } from '../../../../model/nodes/restored-node.js'
import type { RetainedService } from '../../../../model/stacks/retained-service.js'
import { defaultNamespace } from '../../../../model/tenants/namespace.js'
import { unchanged, withRaisedVersion } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { count, maybe, openFields, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'
import { prefixOf, type StackIdentity } from '../release/rows.js'
import { userSpec } from '../service/forms.js'

export function retainedServiceKey(of: StackIdentity & { readonly name: string }): string {
  return `${prefixOf(of)}${of.name}`
}

/**
 * `code` identifies the kind of row on disk, and `form` is its codec. A restore raises the record's version above the old
 * cluster's. Node ids do not survive it, so `withBuilderByName` makes a constraint on the image's build node use its name.
 */
export const keptServices = defineResource({
  kinds: {
    keptService: kindOfRow({
      code: 44,
      key: string,
      form: openFields<RetainedService>({ stack: text, name: text, version: count, sizeBytes: count, removed: maybe(userSpec) }),
      backup: {
        save: unchanged,
        restore: (retained, restoring) =>
          withRaisedVersion({ ...retained, removed: retained.removed && withBuilderByName(retained.removed) }, restoring),
      },
    }),
  },
  open() {
    const keptService = new SortedTable<RetainedService>()
    return {
      tables: { keptService },
      view: {
        keptService: (of: StackIdentity & { readonly name: string }) => keptService.get(retainedServiceKey(of)),
        retainedServicesOf: (of: StackIdentity): readonly RetainedService[] => [...keptService.valuesWithPrefix(prefixOf(of))],
        retainedServicesIn: (namespace = defaultNamespace): Iterable<RetainedService> =>
          keptService.valuesWithPrefix(`${namespace}/`),
        retainedServices: (): Iterable<RetainedService> => keptService.values(),
      },
    }
  },
})
