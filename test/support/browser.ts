/** Launches the installed Chromium through Playwright for browser tests. It resolves only loopback hosts. */
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import type { Browser, BrowserContextOptions, Page } from 'playwright-core'

const onPath = (process.env.PATH ?? '').split(delimiter).map((folder) => join(folder, 'chromium'))
const executablePath = process.env.CHROMIUM ?? onPath.find((path) => existsSync(path))

/** The reason to skip a browser test, or false. */
export const noBrowser = executablePath === undefined && 'needs chromium on PATH, or its path in CHROMIUM'

export async function launchBrowser(): Promise<Browser> {
  if (executablePath === undefined) throw new Error(String(noBrowser))
  const { chromium } = await import('playwright-core')
  const offline = ['--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync']
  const loopbackOnly = '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE localhost'
  return chromium.launch({ executablePath, args: ['--disable-gpu', '--no-first-run', ...offline, loopbackOnly] })
}

/** Opens a page in a fresh profile. `problems` collects console errors, exceptions and requests to any other origin. */
export async function openPage(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<{ page: Page; problems: string[] }> {
  const page = await browser.newPage({ viewport: { width: 1280, height: 860 }, ...options })
  const problems: string[] = []
  page.on('console', (message) => {
    if (message.type() === 'error') problems.push(message.text())
  })
  page.on('pageerror', (error) => problems.push(String(error)))
  page.on('request', (request) => {
    if (new URL(request.url()).origin !== new URL(url).origin) problems.push(`request to ${request.url()}`)
  })
  await page.goto(url)
  return { page, problems }
}
