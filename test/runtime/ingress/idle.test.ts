/** Tests the idle time by which a service scales to zero. A direct connection bypasses the proxy, but must still count as use. */
import t from 'tap'
import { idleMsOf } from '../../../lib/runtime/ingress/proxy/idle.js'

t.test('a direct connection keeps only its own service awake', async (t) => {
  const used = new Set<string>()
  const sleepers = { recordUse: (id: string) => void used.add(id), idleMs: (id: string) => (used.has(id) ? 0 : 9_000) }
  const all = new Map(['db', 'wiki'].map((service) => [`${service}.1.1`, { service }]))
  const direct = {
    directActivityOf: async (task: string) => (task === 'db.1.1' ? { silentMs: 60_000, exchangeMs: 0 } : undefined),
  }
  t.same(await idleMsOf({ sleepers, local: { all, idleMs: () => 7_000 } }, direct, ['wiki', 'db']), [7_000, 0])
})
