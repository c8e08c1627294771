/** Declares an operation that acts in the namespace which it names, or else in `default`. */

import { object, optional, type Reader, string } from '../../../../base/wire/decode.js'
import type { InNamespace } from '../../../../model/tenants/namespace.js'
import type { FieldsOf, OperationTraits, ReaderShape, StoreOperation } from '../../operation.js'
import { checkNamespace, needOfNamespace } from './queries.js'

/** As `operation`. With a namespace, the operation needs level 5 and is refused unless the namespace exists. */
export function operationInNamespace<S extends ReaderShape>(
  { fields, ...traits }: OperationTraits & { readonly fields: S },
  apply: NoInfer<StoreOperation<FieldsOf<S> & InNamespace>['apply']>,
  needs?: NoInfer<StoreOperation<FieldsOf<S>>['needs']>,
): StoreOperation<FieldsOf<S> & InNamespace> {
  return {
    ...traits,
    read: object({ ...(fields as ReaderShape), namespace: optional(string) }) as Reader<FieldsOf<S> & InNamespace>,
    apply(draft, op) {
      // The leader empties a namespace that takes nothing new.
      if (draft.by !== 'leader' || !draft.tables.namespace(op.namespace ?? '')?.isPurging)
        checkNamespace(draft.tables, op.namespace)
      apply(draft, op)
    },
    needs: (op) => needs?.(op) ?? needOfNamespace(op),
  }
}
