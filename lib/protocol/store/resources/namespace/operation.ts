/** Declares an operation that acts in the namespace which it names, or else in `default`. */

import { object, optional, type Reader, string } from '../../../../base/wire/decode.js'
import type { InNamespace } from '../../../../model/tenants/namespace.js'
import type { FieldsOf, Operation, Shape, Traits } from '../../operation.js'
import { checkNamespace, needOfNamespace } from './queries.js'

/** As `operation`. With a namespace, the operation needs level 5 and is refused unless the namespace exists. */
export function operationInNamespace<S extends Shape>(
  { fields, ...traits }: Traits & { readonly fields: S },
  apply: NoInfer<Operation<FieldsOf<S> & InNamespace>['apply']>,
  needs?: NoInfer<Operation<FieldsOf<S>>['needs']>,
): Operation<FieldsOf<S> & InNamespace> {
  return {
    ...traits,
    read: object({ ...(fields as Shape), namespace: optional(string) }) as Reader<FieldsOf<S> & InNamespace>,
    apply(draft, op) {
      // The leader empties a namespace that takes nothing new.
      if (draft.by !== 'leader' || !draft.tables.namespace(op.namespace ?? '')?.isPurging)
        checkNamespace(draft.tables, op.namespace)
      apply(draft, op)
    },
    needs: (op) => needs?.(op) ?? needOfNamespace(op),
  }
}
