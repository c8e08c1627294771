/** The kinds of problem with ACME certificates. They need Pebble, which cannot resolve the host until the user fixes that. */
import type { Route } from '../../../../../lib/index.js'
import { freshDir } from '../../../../support/cluster.js'
import { startPebble } from '../../../../support/pebble.js'
import { freePort } from '../../../../support/ports.js'
import type { Row, Scene } from './play.js'
import { create, update } from './specs.js'

const host = 'shop.test'
const records: Record<string, string> = {}
const addRecord = () => Object.assign(records, { [host]: '127.0.0.1' })

async function startSite(scene: Scene, route: Route) {
  const [httpPort, httpsPort, acmePort] = [await freePort(), await freePort(), await freePort()]
  delete records[host]
  const pebble = await startPebble(freshDir(scene.t), acmePort, httpPort, records)
  scene.t.teardown(pebble.stop)
  await scene.peer.stop()
  const acme = { directory: `https://127.0.0.1:${acmePort}/dir` }
  await scene.startManager({ name: 'm1', httpPort, httpsPort, publishAddress: '127.0.0.1', acme })
  await scene.peer.namespaces.create({ name: 'team', allow: ['all'], hosts: [host] })
  await create(scene, 'http', { ports: [{ name: 'http' }], routes: [route], update: { monitorMs: 1_000 } }, true)
  return pebble
}

export const acmeRows: readonly Row[] = [
  {
    topic: 'certificate',
    name: 'a certificate that cannot be obtained',
    remedy: /then run skein certificate renew/,
    async cause(scene) {
      const pebble = await startSite(scene, { host, tls: 'acme' })
      // The third order is minutes away, so only the command can end the problem in time.
      await scene.until('the order has been retried', async () => pebble.orders() === 2)
    },
    fix: async () => addRecord(),
    cures: ['certificate renew'],
  },
  {
    topic: 'switch',
    name: 'a host that waits for its first certificate',
    remedy: /see skein certificate ls/,
    async cause(scene) {
      await startSite(scene, { host })
      await update(scene, { routes: [{ host, tls: 'acme' }] })
    },
    async fix({ app }) {
      addRecord()
      await app.certificates.renew(host, { wait: true })
    },
  },
]
