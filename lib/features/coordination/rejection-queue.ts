/**
 * Retries a process's singletons and cron jobs whose registration the cluster has rejected, one at a time and with backoff. Each
 * attempt costs the managers a Raft log entry.
 */
import { abortable } from '../../base/async/abort.js'
import { backoffMs } from '../../base/backoff.js'
import { pause } from '../../base/pause.js'
import type { HolderDeps } from './deps.js'

const delay = { firstMs: 1_000, maxMs: 30_000 }

export class RejectionQueue {
  readonly #deps: Pick<HolderDeps, 'clock' | 'random'>
  #last: Promise<void> = Promise.resolve()
  /** The number of consecutive rejected retries. Undefined after an accepted attempt, so that the next one starts without delay. */
  #rejections: number | undefined = 0

  constructor(deps: Pick<HolderDeps, 'clock' | 'random'>) {
    this.#deps = deps
  }

  /**
   * Waits for the caller's turn. The returned function ends the turn, and only its first call counts.
   * @throws {SkeinError} ERR_SKEIN_ABORTED
   */
  async enter(signal: AbortSignal): Promise<(outcome: 'accepted' | 'refused') => void> {
    const { clock, random } = this.#deps
    const before = this.#last
    const settled = Promise.withResolvers<'accepted' | 'refused' | 'withdrawn'>()
    this.#last = before.then(async () => {
      const outcome = await settled.promise
      if (outcome !== 'withdrawn') this.#rejections = outcome === 'accepted' ? undefined : (this.#rejections ?? -1) + 1
    })
    try {
      await abortable(before, signal, 'retry')
      if (this.#rejections !== undefined) await pause(clock, backoffMs(this.#rejections, delay, random), signal)
      signal.throwIfAborted()
    } catch (error) {
      settled.resolve('withdrawn')
      throw error
    }
    return settled.resolve
  }
}
