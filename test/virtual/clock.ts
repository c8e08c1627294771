/**
 * The virtual time of this process. It moves only when Node has nothing left to do: no promise, no read from a disk, no key to
 * compute. So waiting costs nothing, and no timer fires because the machine is slow.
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
/** Far more than the start or the stop of a cluster takes. */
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

/** As in Node, a timer takes at least a millisecond. Otherwise a loop of calls would stop the time. */
function set(delayMs: number, timer: Timer): () => void {
  timers.after(Math.max(1, Math.ceil(delayMs)), timer)
  return () => {
    timer.callback = undefined
  }
}

// Tap ends its tests when the event loop is empty. That has to wait until no virtual timer is left either.
t.pipe(process.stdout)
const enders = process.listeners('beforeExit')
process.removeAllListeners('beforeExit').on('beforeExit', (code) => {
  let timer = timers.next()
  while (timer !== undefined && timer.callback === undefined) timer = timers.next()
  fired++
  if (!t.idle) firedInTests = fired
  if (fired - firedInTests > firedBetweenTestsMax)
    giveUp('virtual time goes on without a test; a peer or a client was not stopped')
  if (timer !== undefined) setImmediate(() => timer.callback?.())
  else for (const end of enders.splice(0)) end(code)
})

// A real socket, process or interval keeps the event loop busy for good. Say so, instead of hanging.
let firedBefore = -1
setInterval(() => {
  const real = process.getActiveResourcesInfo().filter((kind) => /^(TCP|UDP|Process|Timeout)/.test(kind))
  if (fired === firedBefore && real.length > 0)
    giveUp(`virtual time stands still, because of ${real.join(', ')}; a test that needs these belongs in test/cluster`)
  firedBefore = fired
}, 10_000).unref()

/** Tap would catch an error, and the process would go on waiting. */
function giveUp(reason: string): never {
  console.error(reason)
  process.exit(1)
}
