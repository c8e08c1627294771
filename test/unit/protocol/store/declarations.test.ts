// Tests that declarations in the replicated store must be complete. Each line marked as an error stops the build if it ever
// compiles.
//
// `kindOfRow` declares a type of record, with its encoding (`form`) and how it is backed up and restored. `defineResource`
// supplies a table for each such type. `operation` declares a change in the Raft log: its fields, and the function that
// applies it.
import t from 'tap'
import { natural, optional, string } from '../../../../lib/base/wire/decode.js'
import { text } from '../../../../lib/protocol/store/forms.js'
import { type OperationTraits, operation } from '../../../../lib/protocol/store/operation.js'
import { defineResource, kindOfRow } from '../../../../lib/protocol/store/resource.js'
import * as allOps from '../../../../lib/protocol/store/resources/all-ops.js'

const kinds = { note: kindOfRow({ code: 0, key: string, form: text, backup: 'dropped' }) }

/** Never called. */
function _incomplete(): void {
  // @ts-expect-error no rule for backups
  kindOfRow({ code: 0, key: string, form: text })
  // @ts-expect-error no rule for a restore
  kindOfRow({ code: 0, key: string, form: text, backup: { save: (record) => record } })
  // @ts-expect-error no stored form
  kindOfRow({ code: 0, key: string, backup: 'dropped' })
  // @ts-expect-error no table
  defineResource({ kinds, open: () => ({ tables: {}, view: {} }) })
  // @ts-expect-error no fields
  operation({}, () => undefined)
  // @ts-expect-error no apply
  operation({ fields: { id: string } })
}

t.test('an operation that the last release lacks has a feature level', async (t) => {
  // Without one it would reach the log during an upgrade, and older managers would skip it.
  const known = Object.values(allOps).flatMap((ops) =>
    Object.values<OperationTraits>(ops).filter(({ level }) => level === undefined),
  )
  t.equal(known.length, 199, 'this number changes only when the minimum level rises')
})

t.test('the fields of an operation are its codec', async (t) => {
  const { read } = operation({ fields: { id: string, count: optional(natural) } }, () => undefined)
  t.strictSame(read({ id: 'a', later: 1 }, 'op'), { id: 'a' })
  t.throws(() => read({ id: 'a', count: -1 }, 'op'), { code: 'ERR_SKEIN_BAD_MESSAGE', detail: { path: 'op.count' } })
})
