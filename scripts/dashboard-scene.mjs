// A real cluster for the dashboard's picture: a rollout under way, a failed task and tasks that fit nowhere.
import { once } from 'node:events'
import { createPeer, inlineDriver } from '../dist/lib/index.js'
import { openPage } from '../dist/test/support/browser.js'

const functions = {
  async serve({ log, signal }) {
    log('listening')
    await once(signal, 'abort')
  },
  async crash({ log }) {
    log('Error: SMTP_URL is not set')
    return 1
  },
}

export async function dashboardScene(browser, path, look) {
  const peers = []
  try {
    for (const name of ['m1', 'm2', 'm3', 'w1', 'w2', 'w3']) {
      const join = await peers[0]?.invite(name.startsWith('m') ? 'manager' : 'worker')
      peers.push(await createPeer({ name, join, dashboard: {}, drivers: [inlineDriver({ functions })] }))
    }
    const [{ services, nodes, dashboard }] = peers
    const { cpuNanos, memoryBytes } = (await nodes.get('m1')).description.resources
    const create = (name, replicas, share, { run = 'serve', ...spec } = {}) => {
      const reserve = { cpus: (share * cpuNanos) / 2e9, memoryBytes: Math.floor(share * memoryBytes) }
      return services.create({
        name,
        mode: { replicas },
        task: { driver: 'inline', command: [run], resources: { reserve } },
        ...spec,
      })
    }
    await create('db', 2, 0.25)
    await create('api', 8, 0.1, { labels: { team: 'shop' }, update: { parallelism: 3, monitorMs: 100, delayMs: 120_000 } })
    await create('web', 12, 0.05)
    await create('render', 2, 0.1, { placement: { constraints: ['node.labels.gpu == yes'] } })
    await create('mailer', 1, 0.05, { run: 'crash', restart: { when: 'none' } })
    const { page } = await openPage(browser, dashboard.link({ operate: true }), look)
    await page.getByText('8 / 8').waitFor()
    await services.update('api', (spec) => ({ ...spec, task: { ...spec.task, env: { RELEASE: '2' } } }))
    await page.getByText(/[1-7] of 8 updated,/).waitFor()
    await page.getByText('SMTP_URL').waitFor()
    await page.screenshot({ path, animations: 'disabled' })
  } finally {
    await Promise.all(peers.map((peer) => peer.stop()))
  }
}
