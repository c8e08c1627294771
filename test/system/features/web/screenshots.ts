import type { Locator, Page } from 'playwright-core'

/** If SCREENSHOTS names a folder, saves the page there as a desktop and a phone show it. */
export async function saveScreenshots(page: Page, name: string, subject?: Locator): Promise<void> {
  const size = page.viewportSize()
  if (process.env.SCREENSHOTS === undefined || size === null) return
  for (const width of [1280, 390]) {
    await page.setViewportSize({ width, height: 720 })
    await subject?.scrollIntoViewIfNeeded()
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${width}.png` })
  }
  await page.setViewportSize(size)
}
