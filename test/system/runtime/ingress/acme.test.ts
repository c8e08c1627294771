/**
 * Tests certificate orders against Pebble, the ACME test server of Let's Encrypt. The imported fixture runs two peers, at the
 * addresses `near` (the manager `a`) and `far`. `addRoutes` sets the extra routes of their web service, `serves` waits for a 200
 * response, and `firstBrokenStep` returns the first failing step that `skein why` finds for a URL.
 */
import t from 'tap'
import type { Route } from '../../../../lib/index.js'
import { acmeSecretName } from '../../../../lib/model/traffic/http-route.js'
import {
  a,
  acmePort,
  addRoutes,
  far,
  firstBrokenStep,
  httpPort,
  https,
  near,
  serves,
} from '../../../cluster/runtime/ingress/http-site.js'
import { eventually } from '../../../support/engine.js'
import { hasPebble, startPebble } from '../../../support/pebble.js'

t.test('ACME orders each name once for all nodes', { skip: !hasPebble && 'needs pebble' }, async (t) => {
  // Pebble resolves auto.test to `far`, so the HTTP challenge arrives at the other node than the manager's.
  const pebble = await startPebble(t.testdir(), acmePort, httpPort, { 'auto.test': far })
  t.teardown(pebble.stop)
  // An unusable certificate is replaced in the same way as one that is due.
  await a.secrets.create({ name: acmeSecretName('auto.test'), data: 'outdated' })
  // Neither an access rule nor a redirect may block the certificate authority's challenge request.
  const closed: Route = { host: 'auto.test', path: '/.well-known', allow: ['::2'], redirectTo: 'web.test' }
  const ordered: Route[] = [closed, ...['/', '/two'].map((path): Route => ({ host: 'auto.test', path, tls: 'acme' }))]
  await addRoutes(...ordered)
  for (const node of [near, far]) await serves(node, https('auto.test'), { ca: pebble.root })
  t.equal(pebble.orders(), 1)
  // lost.test has no DNS record, so its challenge fails.
  await addRoutes(...ordered, { host: 'lost.test', tls: 'acme' })
  await eventually('why names the refusal', async () =>
    (await firstBrokenStep(https('lost.test')))?.text.includes('refused the order'),
  )
  t.equal(pebble.orders(), 2)
  await addRoutes()
})
