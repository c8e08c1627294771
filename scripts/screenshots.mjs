// Makes the pictures of the README and of the lab's guide, in screenshots/. Needs Chromium.
// Usage: node scripts/build.mjs --if-stale --test-deps && node scripts/screenshots.mjs [SCENE...]
import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { readPage } from '../dist/lib/features/web/read-page.js'
import { lessons } from '../dist/lib/lab/raft-lab/lessons.js'
import { launchBrowser, openPage } from '../dist/test/support/browser.js'
import { dashboardScene } from './dashboard-scene.mjs'

const root = dirname(import.meta.dirname)
const pageOptions = { colorScheme: 'dark', viewport: { width: 1280, height: 752 } }

/** Each scene sets up a page and saves its picture in `folder`. */
const scenes = {
  dashboard: (browser, folder) => dashboardScene(browser, join(folder, 'dashboard.png'), pageOptions),
  async lab(browser, folder) {
    const twoLeaders = lessons[3].link.replace(/&at=\d+/, '&at=1050')
    const file = join(root, 'dist', 'raft-lab.html')
    writeFileSync(file, (await readPage('raft-lab')).html)
    const { page } = await openPage(browser, `${pathToFileURL(file)}${twoLeaders}`, {
      ...pageOptions,
      viewport: { width: 1280, height: 962 },
    })
    // As a PNG, this picture would take the package over its size limit.
    await page.screenshot({ path: join(folder, 'lab.webp'), quality: 75 })
  },
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(scenes)
const browser = await launchBrowser()
try {
  for (const name of names) await scenes[name](browser, join(root, 'screenshots'))
} finally {
  await browser.close()
}
