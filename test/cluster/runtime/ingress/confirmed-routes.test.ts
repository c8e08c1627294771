/**
 * Tests that a deploy returns only once each node's HTTP proxy has confirmed that it serves the new routes. A proxy that cannot
 * confirm causes a warning. Node `b` has its HTTP ports disabled, so it must not be waited for.
 */
import { once } from 'node:events'
import { createServer } from 'node:net'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, type Route, type ServiceSpec } from '../../../../lib/index.js'
import { freePort } from '../../../support/ports.js'
import { get, webTask } from '../../../support/web.js'

const [httpPort, httpsPort] = [await freePort(), await freePort()]
const logged: string[] = []
const logger = { ...silentLogger, warn: (_: unknown, message: string) => void logged.push(message) }
const peer = await createPeer({ name: 'a', listen: '127.0.0.1:0', httpPort, httpsPort, logger })
const join = await peer.invite('worker')
const closed = await createPeer({ name: 'b', listen: '127.0.0.1:0', join, httpPort: 0, httpsPort: 0, logger: silentLogger })
t.teardown(async () => {
  for (const each of [closed, peer]) await each.stop({ timeoutMs: 0 })
})
const spec: ServiceSpec = {
  name: 'web',
  task: { ...webTask, health: { tcp: {}, startPeriodMs: 120_000, startIntervalMs: 100 } },
  ports: [{ published: await freePort() }],
  placement: { constraints: ['node.name == a'] },
  update: { monitorMs: 100 },
}
const setRoutes = (routes: readonly Route[], o = {}) => peer.services.update('web', () => ({ ...spec, routes }), o)
await peer.services.create(spec, { wait: true })

t.test('a port that another program holds gives a warning, and no error', async (t) => {
  const other = createServer().listen(httpPort, '127.0.0.1')
  await once(other, 'listening')
  const warnings: string[] = []
  const [outcome] = await peer.services.wait([await setRoutes([{ host: 'web.test' }])], {
    deadlineMs: 4_000,
    onProgress: (event) => void (event.type === 'warning' && warnings.push(event.text)),
  })
  t.equal(outcome?.state, 'converged')
  t.match(warnings, [/^not every proxy has confirmed the routes of web, so requests may fail: node a: /])
  t.notMatch(warnings[0], 'node b')
  await once(other.close(), 'close')
})

t.test('a route answers as soon as the update returns, although another node has its ports disabled', async (t) => {
  for (const host of ['one.test', 'two.test']) {
    await setRoutes([{ host }], { wait: true })
    t.equal((await get('127.0.0.1', `http://${host}:${httpPort}/`)).status, 200)
  }
  t.notMatch(logged.join(), 'not every proxy')
})
