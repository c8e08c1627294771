/** Checks that every page in a browser test must pass. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { Page } from 'playwright-core'

/** The serious and critical findings of axe-core, each with its first elements. */
export async function accessibilityViolations(page: Page): Promise<string[]> {
  // A script element would be refused by the page's Content Security Policy.
  if (await page.evaluate('typeof axe === "undefined"'))
    await page.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8'))
  return await page.evaluate<string[]>(`axe.run({ resultTypes: ['violations'] }).then(({ violations }) => violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) => nodes.slice(0, 3).map(({ html, failureSummary }) => id + ': ' + html + failureSummary)))`)
}

/** The page if it scrolls sideways, and the panels, graphs and controls that are cut off at its side. */
export function sidewaysOverflows(page: { evaluate<T>(expression: string): Promise<T> }): Promise<string[]> {
  return page.evaluate<string[]>(`[...document.querySelectorAll('html, .panel, figure, button, select, input, nav a')]
    .filter((box) => box.getBoundingClientRect().right > innerWidth + 1 || (box.matches('html, .panel') && box.scrollWidth > box.clientWidth + 1))
    .map((box) => box.outerHTML.slice(0, 100))`)
}

/** Reaches a link or a button with the Tab key alone, and presses Enter. */
export async function pressByKeyboard(page: Page, label: string): Promise<void> {
  for (let tabs = 0; tabs < 200; tabs++) {
    if (
      await page.evaluate(
        `document.activeElement.matches('a, button') && document.activeElement.textContent === ${JSON.stringify(label)}`,
      )
    )
      return page.keyboard.press('Enter')
    await page.keyboard.press('Tab')
  }
  throw new Error(`Tab does not reach "${label}"`)
}
