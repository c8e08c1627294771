/**
 * Tests `confinedTo`, which wraps the cluster client so that the web dashboard shows only one namespace (one team's part of the
 * cluster). The usage of a whole node includes that of other teams.
 */
import t from 'tap'
import { confinedTo } from '../../../../lib/features/web/dashboard/confine.js'

t.test("a namespace's dashboard shows its services' usage, and not that of whole nodes", async (t) => {
  const usage = { services: [{ name: 'web', cpus: 1 }], nodes: [{ name: 'h1', cpus: 7 }] }
  const cluster = { namespace: () => ({ usage: { get: async () => usage } }) }
  t.strictSame(await confinedTo('shop', cluster as never).usage.get(), { services: usage.services, nodes: [] })
})
