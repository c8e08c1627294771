/**
 * The virtual clock that all peers in test/virtual share. It jumps to the next timer only when Node's event loop is empty, with
 * no promise, disk read or key generation pending. Waiting therefore takes no real time, and a slow machine cannot make a timeout
 * fire.
 */
import t from 'tap'
import type { Clock } from '../../lib/base/clock.js'
import { EventQueue } from '../../lib/lab/sim/event-queue.js'

interface Timer {
  callback: (() => void) | undefined
}

const timers = new EventQueue<Timer>()
const wallStartMs = Date.now()
let fired = 0
let firedInTests = 0
/** The limit on timers that fire while no test runs. It is far more than starting or stopping a cluster needs. */
const firedBetweenTestsMax = 20_000

export const clock: Clock = {
  now: () => timers.now,
  wallMs: () => wallStartMs + timers.now,
  after: (delayMs, callback) => set(delayMs, { callback }),
  every(periodMs, callback) {
    const timer: Timer = {
      callback() {
        set(periodMs, timer)
        callback()
      },
    }
    return set(periodMs, timer)
  },
}

/** As in Node, a timer takes at least a millisecond. Otherwise a loop of zero-delay timers would keep time from advancing. */
function set(delayMs: number, timer: Timer): () => void {
  timers.after(Math.max(1, Math.ceil(delayMs)), timer)
  return () => {
    timer.callback = undefined
  }
}

// Tap ends its tests when the event loop is empty. That has to wait until no virtual timer is left either.
t.pipe(process.stdout)
const tapExitListeners = process.listeners('beforeExit')
process.removeAllListeners('beforeExit').on('beforeExit', (code) => {
  let timer = timers.next()
  while (timer !== undefined && timer.callback === undefined) timer = timers.next()
  fired++
  if (!t.idle) firedInTests = fired
  if (fired - firedInTests > firedBetweenTestsMax)
    giveUp('virtual time goes on without a test; a peer or a client was not stopped')
  if (timer !== undefined) setImmediate(() => timer.callback?.())
  else for (const end of tapExitListeners.splice(0)) end(code)
})

// A real socket, process or interval keeps the event loop busy, so virtual time never advances. Report that instead of hanging.
let firedBefore = -1
setInterval(() => {
  const real = process.getActiveResourcesInfo().filter((kind) => /^(TCP|UDP|Process|Timeout)/.test(kind))
  if (fired === firedBefore && real.length > 0)
    giveUp(`virtual time stands still, because of ${real.join(', ')}; a test that needs these belongs in test/cluster`)
  firedBefore = fired
}, 10_000).unref()

/** Exits instead of throwing, because tap would catch an error and the process would keep waiting. */
function giveUp(reason: string): never {
  console.error(reason)
  process.exit(1)
}
