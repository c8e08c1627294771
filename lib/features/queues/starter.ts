/**
 * Starts the job handlers of all queue workers in a process, one after another. Each runs until it waits for I/O before the next
 * begins, so that its timeout does not include the others' work. After CPU-heavy handlers, it yields to the event loop so that
 * leases can be renewed.
 */
import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'
import { afterMicrotasks } from './batch.js'
import { Stopwatches } from './stopwatches.js'

export interface AttemptStart {
  readonly attempt: { start(): void; started(): void }
  /**
   * Makes a request to the leader. When it resolves, any lease renewal that was sent earlier has its response too. Never rejects.
   */
  readonly roundTrip: () => Promise<unknown>
}

/** Yields to the event loop after this much work. Each yield costs a millisecond, and splits the reports of quick jobs. */
const yieldAfterMs = 50
/**
 * A renewal needs several turns of the event loop, so a full round trip is awaited after this much work. It must be well below
 * the shortest lease.
 */
const roundTripAfterMs = 250

const starters = new WeakMap<Clock, AttemptStarter>()

/** Peers and clients that share an event loop also share their clock. */
export function starterOf(clock: Clock): AttemptStarter {
  const starter = starters.get(clock) ?? new AttemptStarter(clock)
  starters.set(clock, starter)
  return starter
}

export class AttemptStarter {
  readonly stopwatches: Stopwatches
  readonly #clock: Clock
  readonly #starts: AttemptStart[] = []
  readonly #atBreak: (() => void)[] = []
  #state: 'idle' | 'starting' | 'resting' = 'idle'
  #sinceYieldMs = 0
  #sinceRoundTripMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.stopwatches = new Stopwatches(clock)
  }

  add(start: AttemptStart): void {
    this.#starts.push(start)
    if (this.#state !== 'idle') return
    this.#state = 'starting'
    afterMicrotasks(() => this.#next(this.#clock.now()))
  }

  /** Runs `callback` once no further handler starts in this turn, so that quick jobs are reported together. */
  atBreak(callback: () => void): void {
    if (this.#state === 'starting') this.#atBreak.push(callback)
    else afterMicrotasks(callback)
  }

  #next(beganMs: number): void {
    const start = this.#starts.shift()
    this.#enter(start === undefined ? 'idle' : 'starting')
    if (start === undefined) return
    start.attempt.start()
    afterMicrotasks(() => {
      const nowMs = this.#clock.now()
      start.attempt.started()
      this.#sinceYieldMs += nowMs - beganMs
      if (this.#sinceYieldMs < yieldAfterMs) this.#next(nowMs)
      else void this.#yieldToEventLoop(start)
    })
  }

  async #yieldToEventLoop({ roundTrip }: AttemptStart): Promise<void> {
    this.#enter('resting')
    this.#sinceRoundTripMs += this.#sinceYieldMs
    this.#sinceYieldMs = 0
    await pause(this.#clock, 1)
    if (this.#sinceRoundTripMs >= roundTripAfterMs) {
      this.#sinceRoundTripMs = 0
      await roundTrip()
    }
    this.#next(this.#clock.now())
  }

  #enter(state: 'idle' | 'starting' | 'resting'): void {
    this.#state = state
    if (state !== 'starting') for (const callback of this.#atBreak.splice(0)) callback()
  }
}
