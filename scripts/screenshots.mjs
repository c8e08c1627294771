// Makes the pictures that the README shows, in screenshots/. Needs a build and Chromium.
// Usage: node scripts/screenshots.mjs [SCENE...]
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { lessons } from '../dist/lib/lab/raft-lab/lessons.js'
import { launchBrowser, openPage } from '../dist/test/support/browser.js'
import { dashboardScene } from './dashboard-scene.mjs'

const root = dirname(import.meta.dirname)
const pageOptions = { colorScheme: 'dark', viewport: { width: 1280, height: 860 } }

/** Each scene sets up a page and saves its picture at `path`. */
const scenes = {
  dashboard: (browser, path) => dashboardScene(browser, path, pageOptions),
  async lab(browser, path) {
    const twoLeaders = lessons[3].link.replace(/&at=\d+/, '&at=1050')
    const { page } = await openPage(browser, `${pathToFileURL(join(root, 'dist/npm/raft-lab.html'))}${twoLeaders}`, pageOptions)
    await page.screenshot({ path })
  },
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(scenes)
const browser = await launchBrowser()
try {
  for (const name of names) await scenes[name](browser, join(root, 'screenshots', `${name}.png`))
} finally {
  await browser.close()
}
