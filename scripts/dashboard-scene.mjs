// A real cluster for the dashboard's picture: services under load, a canary, a service that sleeps, and two problems.
import { get } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { createPeer } from '../dist/lib/index.js'
import { openPage } from '../dist/test/support/browser.js'
import { freePorts } from '../dist/test/support/ports.js'

const server = `console.log('listening')
require('http').createServer((_, response) => setTimeout(() => response.end(), Math.random() * 30)).listen(process.env.PORT)`

export async function dashboardScene(browser, path, pageOptions) {
  const { peers, stop } = await startScene()
  try {
    const { page } = await openPage(browser, peers[0].dashboard.link({ operate: true }), pageOptions)
    for (const text of ['asleep', 'canary', 'Latency', 'mailer']) await page.getByText(text).first().waitFor()
    await page.screenshot({ path, animations: 'disabled' })
  } finally {
    await stop()
  }
}

async function startScene() {
  const peers = []
  const stopping = new AbortController()
  const stop = () => {
    stopping.abort()
    return Promise.all(peers.map((peer) => peer.stop()))
  }
  try {
    const [port] = await freePorts(1)
    for (const name of ['m1', 'm2', 'm3']) {
      const join = await peers[0]?.invite('manager')
      const httpPort = name === 'm1' ? port : 0
      peers.push(await createPeer({ name, join, dashboard: {}, publishAddress: '127.0.0.1', httpPort, httpsPort: 0 }))
    }
    const [{ services }] = peers
    const serving = (host) => ({ task: { command: ['node', '-e', server] }, routes: [{ host }], update: { monitorMs: 100 } })
    const create = (name, spec) => services.create({ name, ...spec })
    await create('render', { task: { command: ['sleep', '600'] }, placement: { constraints: ['node.labels.gpu == yes'] } })
    await create('mailer', { task: { command: ['sh', '-c', 'echo SMTP_URL is not set >&2; exit 1'] }, restart: { when: 'none' } })
    await create('docs', { ...serving('docs.example.com'), autoscale: { min: 0, max: 2, downAfterMs: 1_000 } })
    const loaded = [
      await create('web', { ...serving('web.example.com'), autoscale: { min: 4, max: 10, requestsPerSecond: 50 } }),
      await create('api', { ...serving('api.example.com'), mode: { replicas: 3 } }),
    ]
    await services.wait(loaded)
    await services.update('api', (spec) => ({
      ...spec,
      task: { ...spec.task, env: { RELEASE: '2' } },
      update: { ...spec.update, canary: { replicas: 1, promote: 'manual' } },
    }))
    for (const [at, { name }] of loaded.entries()) void load(port, `${name}.example.com`, 20 + 60 * at, stopping.signal)
    // The stats need some seconds of load.
    await sleep(12_000)
    return { peers, stop }
  } catch (error) {
    await stop()
    throw error
  }
}

async function load(port, host, pauseMs, signal) {
  while (!signal.aborted) {
    get({ host: '127.0.0.1', port, headers: { host } }, (response) => response.resume()).on('error', () => undefined)
    await sleep(pauseMs)
  }
}
