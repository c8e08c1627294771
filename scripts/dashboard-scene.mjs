// A real cluster for the dashboard's picture: stacks and services under load, one of which is in a rolling update.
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
    for (const text of ['Nothing is wrong.', 'Latency', '3 of 6 updated']) await page.getByText(text).first().waitFor()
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
    for (const name of ['m1', 'm2', 'm3', 'w1', 'w2']) {
      const join = await peers[0]?.invite(name.startsWith('m') ? 'manager' : 'worker')
      const httpPort = name === 'm1' ? port : 0
      peers.push(await createPeer({ name, join, dashboard: {}, publishAddress: '127.0.0.1', httpPort, httpsPort: 0 }))
    }
    const [{ services, stacks }] = peers
    const serving = (host) => ({ task: { command: ['node', '-e', server] }, routes: [{ host }], update: { monitorMs: 100 } })
    const create = (name, spec) => services.create({ name, ...spec })
    const idle = { command: ['sleep', '600'], deploy: { update_config: { monitor: '100ms' } } }
    const members = { billing: ['api', 'db', 'invoices'], metrics: ['grafana', 'prometheus'], search: ['index', 'crawler'] }
    for (const [name, names] of Object.entries(members))
      await stacks.deploy({ name, text: JSON.stringify({ services: Object.fromEntries(names.map((each) => [each, idle])) }) })
    await create('docs', { ...serving('docs.example.com'), autoscale: { min: 0, max: 2, downAfterMs: 1_000 } })
    const loaded = [
      await create('web', { ...serving('web.example.com'), autoscale: { min: 4, max: 10, requestsPerSecond: 50 } }),
      await create('api', { ...serving('api.example.com'), mode: { replicas: 6 } }),
    ]
    await services.wait(loaded)
    for (const [at, { name }] of loaded.entries()) void load(port, `${name}.example.com`, 20 + 60 * at, stopping.signal)
    // The stats need some seconds of load.
    await sleep(8_000)
    // The update pauses after its first half, for long enough to take the picture.
    await services.update('api', (spec) => ({
      ...spec,
      task: { ...spec.task, env: { RELEASE: '2' } },
      update: { ...spec.update, parallelism: 3, delayMs: 60_000 },
    }))
    await sleep(8_000)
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
