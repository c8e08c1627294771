import t from 'tap'
import { deferred } from '../../../lib/base/async/deferred.js'
import { Places } from '../../../lib/overlay/transport/link-quotas.js'
import type { Identity, LinkRole } from '../../../lib/protocol/security/index.js'

const identity = (role: LinkRole, key: string, node = ''): Identity => ({ node, role, cluster: 'c', key })

t.test('apps together leave half of the places to others, however many certificates they have', async (t) => {
  const places = new Places(16)
  const ends = Array.from({ length: 8 }, (_, at) => {
    const { promise, resolve } = deferred()
    t.equal(places.refusal(identity('app', `key ${at}`)), undefined)
    places.take({ identity: identity('app', `key ${at}`), ended: promise })
    return resolve
  })
  t.match(places.refusal(identity('app', 'another')), { code: 'ERR_SKEIN_BUSY', detail: { limit: 'links of apps' } })
  for (const role of ['worker', 'operator'] as const) t.equal(places.refusal(identity(role, 'another')), undefined, role)
  ends[0]?.()
  await new Promise((resolve) => setImmediate(resolve))
  t.equal(places.refusal(identity('app', 'another')), undefined)
})

t.test('a node has its places by its id, however often it asks for a new key', async (t) => {
  const places = new Places(16)
  const ended = deferred().promise
  for (const key of ['first', 'second']) places.take({ identity: identity('worker', key, 'w1'), ended })
  t.match(places.refusal(identity('worker', 'third', 'w1')), { code: 'ERR_SKEIN_BUSY', detail: { limit: 'links of one node' } })
  t.equal(places.refusal(identity('worker', 'first', 'w2')), undefined)
})
