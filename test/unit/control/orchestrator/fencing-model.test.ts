/**
 * Simulates self-fencing: a worker that has lost contact with the leader for `afterMs` stops its task, and the leader waits for
 * longer than that before it starts a replacement. Both sides run together, with lost and late messages, deposed leaders and
 * clock drift. A replacement must never start before the old task has stopped, and must start eventually.
 */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import type { Clock } from '../../../../lib/base/clock.js'
import { momentOf } from '../../../../lib/base/moment.js'
import { NodeContacts } from '../../../../lib/control/dispatcher/contacts.js'
import { LeaderConfirmation } from '../../../../lib/control/dispatcher/leader-confirmation.js'
import { fencedAfterMs } from '../../../../lib/control/orchestrator/index.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { plainTask } from '../../../../lib/lab/testing/plain-task.js'
import { Fence, type FencedTask } from '../../../../lib/runtime/agent/fence.js'

/** A clock that runs at a fixed multiple of true time. */
class DriftingClock implements Clock {
  readonly #true: Clock
  readonly #rate: number

  constructor(trueClock: Clock, rate: number) {
    this.#true = trueClock
    this.#rate = rate
  }

  now(): number {
    return this.#true.now() * this.#rate
  }

  wallMs(): number {
    return this.now()
  }

  after(delayMs: number, action: () => void): () => void {
    return this.#true.after(delayMs / this.#rate, action)
  }

  every(periodMs: number, action: () => void): () => void {
    return this.#true.every(periodMs / this.#rate, action)
  }
}

/** In each phase the worker opens a session and then sends one heartbeat a second. Durations are in true time. */
interface Phase {
  readonly forMs: number
  /** Which leader the worker contacts: 0 is the current leader, 1 its predecessor, and so on. */
  readonly before: number
  /** The latency of a request. */
  readonly thereMs: number
  /** The latency of a reply. */
  readonly backMs: number
  /** Which messages the network delivers: requests and replies (`all`), only requests (`words`), or nothing. */
  readonly passes: 'all' | 'words' | 'nothing'
}

interface Scenario {
  readonly afterMs: number
  readonly graceMs: number
  readonly workerRate: number
  /** Successive leaders: the time until the next one takes over, the clock rate, and how long a quorum check takes. */
  readonly leaders: readonly { readonly gapMs: number; readonly rate: number; readonly roundMs: number }[]
  readonly phases: readonly Phase[]
}

/**
 * `contacts` tracks how long ago this leader last replied to the worker, and `confirmation` how long ago a quorum last confirmed
 * its leadership.
 */
interface Leader {
  readonly contacts: NodeContacts
  readonly confirmation: LeaderConfirmation
  readonly sessions: Set<string>
}

const rate = fc.double({ min: 0.99, max: 1.01, noNaN: true })
const span = (max: number) => fc.integer({ min: 0, max })
const latencyMs = fc.oneof(span(50), span(2_000), span(30_000))

const scenario: fc.Arbitrary<Scenario> = fc.record({
  afterMs: fc.integer({ min: 5_000, max: 60_000 }),
  graceMs: fc.oneof(fc.constant(0), span(15_000)),
  workerRate: rate,
  leaders: fc.array(fc.record({ gapMs: span(30_000), rate, roundMs: latencyMs }), { minLength: 1, maxLength: 4 }),
  phases: fc.array(
    fc.record({
      forMs: span(30_000),
      before: fc.oneof(fc.constant(0), span(3)),
      thereMs: latencyMs,
      backMs: latencyMs,
      passes: fc.constantFrom('all', 'all', 'words', 'nothing'),
    }),
    { maxLength: 6 },
  ),
})

const stepMs = 100

/** Returns the true times at which the replacement started and the old task stopped. */
async function simulate({ afterMs, graceMs, workerRate, leaders, phases }: Scenario) {
  const clock = new ManualClock()
  const workerClock = new DriftingClock(clock, workerRate)
  const task: FencedTask = { id: 'web.1.1', afterMs }
  let hasTask = false
  let stopsAtMs: number | undefined
  // The worker's side: it calls `stop` once `afterMs` has passed since the last confirmed contact.
  const fence = new Fence({
    clock: workerClock,
    tasks: () => (hasTask && stopsAtMs === undefined ? [task] : []),
    // The worst case: the full grace period on the worker's clock, plus almost the whole kill margin.
    stop: () => {
      stopsAtMs = clock.now() + graceMs / workerRate + 1_950
    },
  })
  const elected: Leader[] = []
  // Elects a new leader, whose clock runs at this rate.
  const begin = (clockRate: number, roundMs: number): void => {
    const leaderClock = new DriftingClock(clock, clockRate)
    const nth = elected.length + 1
    const confirmation = new LeaderConfirmation({
      clock: leaderClock,
      // A round succeeds if no newer leader existed when it began. Its replies may arrive late.
      confirm: () =>
        new Promise((resolve, reject) => {
          const isLast = elected.length === nth
          clock.after(roundMs, () => (isLast ? resolve() : reject(new Error('another leads'))))
        }),
    })
    elected.push({ contacts: new NodeContacts(leaderClock), confirmation, sessions: new Set() })
    confirmation.begin(1_000)
  }
  // Delivers the worker's request to a leader. The reply carries `ledAgoMs`, the age of that leader's last quorum confirmation.
  // The worker backdates the contact by that much, so a deposed leader cannot keep the task running.
  const arrive = (action: 'open' | 'beat', { before, backMs, passes }: Phase, sent: ReturnType<typeof momentOf>): void => {
    const leader = elected.at(-1 - before)
    if (leader === undefined) return
    if (action === 'beat' && !leader.sessions.has('worker')) return
    leader.contacts.recordResponse('worker')
    // Opening a session needs a quorum, which a deposed leader lacks.
    if (action === 'open' && before > 0) return
    leader.sessions.add('worker')
    const ledAgoMs = action === 'open' ? 0 : leader.confirmation.agoMs()
    if (passes === 'all' && ledAgoMs !== undefined) clock.after(backMs, () => fence.confirmContact(sent, ledAgoMs))
  }
  const send = (action: 'open' | 'beat', phase: Phase): void => {
    const sent = momentOf(workerClock)
    if (phase.passes !== 'nothing') clock.after(phase.thereMs, () => arrive(action, phase, sent))
  }
  let atMs = 0
  for (const { gapMs, rate, roundMs } of leaders) {
    if (atMs === 0) begin(rate, roundMs)
    else clock.after(atMs, () => begin(rate, roundMs))
    atMs += gapMs + 1
  }
  // The task starts during an established session.
  elected[0]?.sessions.add('worker')
  fence.confirmContact(momentOf(workerClock), 0)
  hasTask = true
  fence.check()
  let phaseMs = 0
  for (const phase of phases) {
    clock.after(phaseMs, () => send('open', phase))
    for (let at = 1_000; at < phase.forMs; at += 1_000) clock.after(phaseMs + at, () => send('beat', phase))
    phaseMs += phase.forMs
  }
  // The leader's side: it starts the replacement once it has not replied to the worker for this long.
  const waitMs = fencedAfterMs({ ...plainTask, stopGraceMs: graceMs }, afterMs)
  for (;;) {
    clock.advance(stepMs)
    for (let tick = 0; tick < 4; tick++) await Promise.resolve()
    const leader = elected.at(-1) as Leader
    if (leader.contacts.silentMs('worker') >= waitMs) break
    assert(clock.now() < 600_000, 'a replacement starts eventually')
  }
  for (const { confirmation } of elected) confirmation.end()
  fence.close()
  return { startedAtMs: clock.now(), overAtMs: stopsAtMs }
}

t.test('a replacement never starts before the old task has stopped, and starts eventually', async () => {
  await fc.assert(
    fc.property(scenario, async (each) => {
      const { startedAtMs, overAtMs } = await simulate(each)
      assert(overAtMs !== undefined, 'the old task was stopped')
      assert(overAtMs <= startedAtMs, `over at ${overAtMs}, the next at ${startedAtMs}`)
    }),
    { numRuns: 150 },
  )
})
