/**
 * Declares a store operation (one change within a Raft log entry) that has an optional `namespace` field. Without that field, it
 * acts in `default`.
 */

import { object, optional, type Reader, string } from '../../../../base/wire/decode.js'
import type { InNamespace } from '../../../../model/tenants/namespace.js'
import type { FieldsOf, OperationTraits, ReaderShape, StoreOperation } from '../../operation.js'
import { checkNamespace } from './queries.js'

/**
 * Like `operation`: `fields` validates the operation, `apply` changes the tables, and `needs` gives the feature level that its
 * newer fields require of all managers. With a namespace, the operation is refused if that namespace is
 * missing or is being purged (emptied for removal).
 */
export function operationInNamespace<S extends ReaderShape>(
  { fields, ...traits }: OperationTraits & { readonly fields: S },
  apply: NoInfer<StoreOperation<FieldsOf<S> & InNamespace>['apply']>,
  needs?: NoInfer<StoreOperation<FieldsOf<S>>['needs']>,
): StoreOperation<FieldsOf<S> & InNamespace> {
  return {
    ...traits,
    read: object({ ...(fields as ReaderShape), namespace: optional(string) }) as Reader<FieldsOf<S> & InNamespace>,
    apply(draft, op) {
      // The leader is exempt during a purge, because it uses these operations to empty the namespace.
      if (draft.by !== 'leader' || !draft.tables.namespace(op.namespace ?? '')?.isPurging)
        checkNamespace(draft.tables, op.namespace)
      apply(draft, op)
    },
    needs,
  }
}
