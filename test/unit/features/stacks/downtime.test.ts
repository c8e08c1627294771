/**
 * Tests the note that a deploy prints when updates will interrupt a website. A service with a writable volume is stopped before
 * its replacement starts, so with one replica its HTTP route is unserved meanwhile. A service that sets an update order gets no
 * note.
 */
import t from 'tap'
import { downtimeNotes } from '../../../../lib/features/stacks/deploy/downtime.js'
import type { ServiceSpec } from '../../../../lib/index.js'

t.test('a service with a route, one replica and a writable volume gets advice on updating without downtime', async (t) => {
  const mount = { type: 'volume', source: 'uploads', target: '/uploads' } as const
  const web: ServiceSpec = { name: 'web', task: { image: 'web', mounts: [mount] }, routes: [{ host: 'shop.test', port: 80 }] }
  t.match(downtimeNotes(web), [{ text: /web writes to a volume.*start-first/ }])
  const unaffected: Partial<ServiceSpec>[] = [
    { routes: [] },
    { mode: { replicas: 2 } },
    { update: { order: 'stop-first' } },
    { task: { image: 'web', mounts: [{ ...mount, readOnly: true }] } },
  ]
  for (const more of unaffected) t.strictSame(downtimeNotes({ ...web, ...more }), [], JSON.stringify(more))
})
