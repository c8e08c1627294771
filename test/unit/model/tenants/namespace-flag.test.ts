/**
 * Tests `withNamespaceFlag`, which adds `--namespace` to the skein commands in a hint, so that they work when a user copies them.
 */
import t from 'tap'
import { withNamespaceFlag } from '../../../../lib/model/tenants/namespace-flag.js'

t.test("advice about a tenant's queue names its namespace in each command", async (t) => {
  const advice = 'run skein queue retry mail, or skein queue purge mail --state dead'
  t.equal(withNamespaceFlag(advice, undefined), advice)
  t.equal(
    withNamespaceFlag(advice, 'shop'),
    'run skein --namespace shop queue retry mail, or skein --namespace shop queue purge mail --state dead',
  )
})
