/**
 * The fixture of the HTTP routing tests. Importing it starts a manager `a` at the address `near`, a worker `b` at `far`, and a
 * service `web` with routes.
 */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, type Peer, type Route } from '../../../../lib/index.js'
import { eventually } from '../../../support/engine.js'
import { freePort } from '../../../support/ports.js'
import { deploy } from '../../../support/reach.js'
import { get, webTask } from '../../../support/web.js'

if (process.platform !== 'linux') {
  t.plan(0, 'needs loopback addresses other than 127.0.0.1')
  process.exit()
}
t.setTimeout(600_000)

/** The task runs on `near`, so requests to `far` pass a tunnel. */
export const [near, far] = ['127.0.28.1', '127.0.28.2']
export const [httpPort, httpsPort, acmePort] = [await freePort(), await freePort(), await freePort()]
const shared = { httpPort, httpsPort, logger: silentLogger }
export const a = await createPeer({
  ...shared,
  name: 'a',
  listen: `${near}:0`,
  acme: { directory: `https://127.0.0.1:${acmePort}/dir` },
})
export const b = await createPeer({ ...shared, name: 'b', listen: `${far}:0`, join: await a.invite('worker') })
t.teardown(async () => {
  for (const peer of [b, a]) await peer.stop({ timeoutMs: 0 })
})

export const http = (host: string, path = '/') => `http://${host}:${httpPort}${path}`
export const https = (host: string, path = '/') => `https://${host}:${httpsPort}${path}`
export const web = (path = '/') => http('web.test', path)
/** Waits until the request gets status 200, and returns that response. */
export const serves = (...args: Parameters<typeof get>) =>
  eventually(`${args[1]} answers`, () =>
    get(...args).then(
      (response) => response.status === 200 && response,
      () => undefined,
    ),
  )
/** Waits until this counter of the peer's proxy is above zero. */
export const counted = (peer: Peer, name: string) =>
  eventually(`${name} is counted`, () => peer.metrics()[`skein_ingress_${name}_total`])
/** Diagnoses a URL as `skein why` does, and returns the first step that fails, if any. */
export const firstBrokenStep = async (url: string) => (await a.why(url, { address: far })).broken
export const routes: Route[] = [{ host: 'web.test' }, { host: '*.apps.test', path: '/api', stripPath: true, bodyBytesMax: 10 }]
export const addRoutes = (...more: Route[]) => a.services.update('web', (spec) => ({ ...spec, routes: [...routes, ...more] }))
export const task = { ...webTask, health: { tcp: {}, timeoutMs: 60_000, startPeriodMs: 120_000, startIntervalMs: 100 } }

await deploy(a, { name: 'web', task, routes, placement: { constraints: [`node.id == ${a.id}`] }, update: { monitorMs: 200 } })
