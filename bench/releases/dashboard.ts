/** Measures how long the dashboard's overview takes to show a cluster of 1,000 services in Chromium. */
import { once } from 'node:events'
import type { Browser } from 'playwright-core'
import type * as skein from '../../lib/index.js'
import { launchBrowser, noBrowser } from '../../test/support/browser.js'
import { alternate, type Comparison, type Pair } from './comparison.js'
import { entryOf } from './measures.js'

const name = "the dashboard's overview of 1,000 services, ms"
const services = 1_000

/** Resolves to the time since the navigation began, in the first frame that has the summary and the rows of services. */
const overviewShownMs = `new Promise((resolve) => {
  const check = () => document.querySelector('#tasks') && document.querySelector('.opener')
    ? setTimeout(() => resolve(performance.now()))
    : requestAnimationFrame(check)
  requestAnimationFrame(check)
})`

export async function dashboardRows(builds: Pair<string>, runs: number): Promise<Comparison[]> {
  if (noBrowser) throw new Error(noBrowser)
  await using ours = await peerOf(builds.ours)
  await using released = await peerOf(builds.released)
  await using browser = await launchBrowser()
  const sample = (peer: skein.Peer): Promise<number> => loadMs(browser, peer)
  await alternate({ ours, released }, 2, sample) // V8 compiles the hot code meanwhile
  return [{ name, better: 'less', samples: await alternate({ ours, released }, 5 * runs, sample) }]
}

async function peerOf(build: string): Promise<skein.Peer> {
  const { createPeer, inlineDriver }: typeof skein = await import(entryOf(build))
  const driver = inlineDriver({ functions: { idle: async ({ signal }) => void (await once(signal, 'abort')) } })
  const peer = await createPeer({ dashboard: {}, drivers: [driver] })
  try {
    const spec = { task: { driver: 'inline', command: ['idle'] }, update: { monitorMs: 1 } }
    const created: skein.Service[] = []
    for (let at = 0; at < services; at++) created.push(await peer.services.create({ name: `service-${at}`, ...spec }))
    await peer.services.wait(created)
    return peer
  } catch (error) {
    await peer.stop()
    throw error
  }
}

async function loadMs(browser: Browser, peer: skein.Peer): Promise<number> {
  await using page = await browser.newPage({ viewport: { width: 1280, height: 1000 } })
  await page.goto(String(peer.dashboard?.link({ operate: true })), { waitUntil: 'commit' })
  return await page.evaluate<number>(overviewShownMs)
}
