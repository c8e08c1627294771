/** Connects the keyboard to the Raft lab's page, and keeps the focus from getting lost. */
import { shortcutOf } from '../shortcuts.js'
import type { Player } from './player.js'

export function bindShortcuts(player: Player): void {
  addEventListener('keydown', (event) => {
    const shortcut = shortcutOf(event, player.timeline.link)
    if (shortcut === undefined) return scrollSideways(event)
    event.preventDefault()
    if (typeof shortcut === 'number') player.selectServer(shortcut)
    else player[shortcut]()
  })
  // A browser may click the focused control when Space is released, although its press was cancelled.
  addEventListener('keyup', (event) => {
    if (shortcutOf(event, player.timeline.link) !== undefined) event.preventDefault()
  })
}

/** The arrows step through the run. With Shift they are left to a wide table, but browsers do not scroll for them. */
function scrollSideways({ key, shiftKey, target }: KeyboardEvent): void {
  const byPx = { ArrowLeft: -60, ArrowRight: 60 }[key]
  if (shiftKey && byPx !== undefined) (target as Element).scrollBy(byPx, 0)
}

/** If `draw` removes the focused control, the view's main button, Play or Next, gets the focus. */
export function keepingFocus(draw: () => void): void {
  const focused = document.activeElement
  draw()
  if (focused?.isConnected === false) document.querySelector<HTMLElement>('.primary')?.focus({ preventScroll: true })
}
