/**
 * Defines the store's table that records on which node each stack in Compose mode runs. A record also lists the mounted project
 * files that the node does not have yet (`awaited`), and those that a backup could not read (`unsaved`).
 */

import { string } from '../../../../base/wire/decode.js'
import type { StackNode, StackRef } from '../../../../model/stacks/stack-node.js'
import { namespaceOf } from '../../../../model/tenants/namespace.js'
import { unchanged } from '../../backup-rule.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { fields, list, openFields, text, texts } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

export function stackKey(of: StackRef): string {
  return `${namespaceOf(of)}/${of.stack}`
}

/** `code` identifies the kind of row on disk, and `form` is its codec. */
export const stackNodes = defineResource({
  kinds: {
    stackNode: kindOfRow({
      code: 42,
      key: string,
      form: openFields<StackNode>({ stack: text, node: text, awaited: texts, unsaved: list(fields({ path: text, why: text })) }),
      // `inBackup` and `composeFiles` list what a disaster recovery has yet to restore, and are left out of new backups.
      backup: { save: ({ inBackup: _, composeFiles: __, ...record }) => record, restore: unchanged },
    }),
  },
  open() {
    const stackNode = new SortedTable<StackNode>()
    return {
      tables: { stackNode },
      view: {
        stackNode: (of: StackRef) => stackNode.get(stackKey(of)),
        stackNodes: (): Iterable<StackNode> => stackNode.values(),
      },
    }
  },
})
