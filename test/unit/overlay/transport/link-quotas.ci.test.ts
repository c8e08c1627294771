/**
 * Tests `LinkQuotas`, which stops one node, or all apps together, from using up a peer's connection limit. `take` counts a
 * connection until it ends, and `rejection` returns an error if another would exceed a quota.
 */
import t from 'tap'
import { LinkQuotas } from '../../../../lib/overlay/transport/link-quotas.js'
import type { Identity, LinkRole } from '../../../../lib/protocol/security/index.js'

const identity = (role: LinkRole, key: string, node = ''): Identity => ({ node, role, cluster: 'c', key })

t.test('all apps together may use only half of the link limit, however many certificates they have', async (t) => {
  const quotas = new LinkQuotas(16)
  const ends = Array.from({ length: 8 }, (_, at) => {
    const { promise, resolve } = Promise.withResolvers<void>()
    t.equal(quotas.rejection(identity('app', `key ${at}`)), undefined)
    quotas.take({ identity: identity('app', `key ${at}`), ended: promise })
    return resolve
  })
  t.match(quotas.rejection(identity('app', 'another')), { code: 'ERR_SKEIN_BUSY', detail: { limit: 'links of apps' } })
  for (const role of ['worker', 'operator'] as const) t.equal(quotas.rejection(identity(role, 'another')), undefined, role)
  ends[0]?.()
  await new Promise((resolve) => setImmediate(resolve))
  t.equal(quotas.rejection(identity('app', 'another')), undefined)
})

t.test('a node’s quota is counted by its id, so a new key does not reset it', async (t) => {
  // With a limit of 16 links in all, one node may have two.
  const quotas = new LinkQuotas(16)
  const ended = Promise.withResolvers<void>().promise
  for (const key of ['first', 'second']) quotas.take({ identity: identity('worker', key, 'w1'), ended })
  t.match(quotas.rejection(identity('worker', 'third', 'w1')), { code: 'ERR_SKEIN_BUSY', detail: { limit: 'links of one node' } })
  t.equal(quotas.rejection(identity('worker', 'first', 'w2')), undefined)
})
