/**
 * Tests `idleMsOf`, which tells how long each service has been unused on a node, so that the leader can scale it to zero. It is
 * the lesser of the idle times of the proxy's clients (`sleepers`) and of the node's own tasks (`local`). A direct connection,
 * which iptables forwards without the proxy, counts as use for as long as it is open.
 */
import t from 'tap'
import { idleMsOf } from '../../../../lib/runtime/ingress/proxy/idle.js'

t.test('a direct connection keeps only its own service awake', async (t) => {
  const used = new Set<string>()
  const sleepers = { recordUse: (id: string) => void used.add(id), idleMs: (id: string) => (used.has(id) ? 0 : 9_000) }
  const all = new Map(['db', 'wiki'].map((service) => [`${service}.1.1`, { service }]))
  // Only `db` has an open direct connection, which has carried no data for a minute.
  const direct = {
    directActivityOf: async (task: string) => (task === 'db.1.1' ? { silentMs: 60_000, exchangeMs: 0 } : undefined),
  }
  t.same(await idleMsOf({ sleepers, local: { all, idleMs: () => 7_000 } }, direct, ['wiki', 'db']), [7_000, 0])
})
