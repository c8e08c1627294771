/**
 * Tracks the health and readiness checks whose probes cannot reach their tasks, and reduces them to one error per driver for the
 * node's description.
 */
import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'

/**
 * Each change makes the node register with the leader again, which is a write to the Raft log. An error that resolves within this
 * time is not reported.
 */
const settleMs = 2_000

export class ProbeErrors {
  /** By driver. The first reason stays while the error lasts, because reasons may differ with every probe. */
  readonly reported = new Map<string, string>()
  readonly #unreached = new Map<object, { readonly driver: string; readonly reason: string }>()
  readonly #clock: Clock
  readonly #stopping: AbortSignal
  readonly #changed: () => void
  #isSettling = false

  constructor(clock: Clock, stopping: AbortSignal, changed: () => void) {
    this.#clock = clock
    this.#stopping = stopping
    this.#changed = changed
  }

  /** @param reason Undefined if the check's probe has reached its task, or if the check has ended. */
  set(check: { readonly spec: { readonly driver: string } }, reason: string | undefined): void {
    if (reason !== undefined) this.#unreached.set(check, { driver: check.spec.driver, reason })
    else if (!this.#unreached.delete(check)) return
    if (!this.#isSettling) void this.#settle()
  }

  async #settle(): Promise<void> {
    this.#isSettling = true
    await pause(this.#clock, settleMs, this.#stopping)
    this.#isSettling = false
    const now = new Map(Array.from(this.#unreached.values(), ({ driver, reason }) => [driver, reason]))
    const ended = [...this.reported.keys()].filter((driver) => !now.has(driver))
    const begun = [...now].filter(([driver]) => !this.reported.has(driver))
    for (const driver of ended) this.reported.delete(driver)
    for (const [driver, reason] of begun) this.reported.set(driver, `probes do not reach their tasks: ${reason}`)
    if (ended.length + begun.length > 0) this.#changed()
  }
}
