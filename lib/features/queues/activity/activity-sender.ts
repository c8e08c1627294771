/**
 * Sends the progress and log lines ("activity") of a queue worker's running jobs to the leader, in periodic batches. A job's last
 * update is sent with its result instead.
 */
import { makeId } from '../../../base/ids.js'
import type { HolderDeps } from '../../coordination/deps.js'
import { countFitting } from '../batch.js'
import type { AttemptActivity } from './attempt-activity.js'

type SenderDeps = Pick<HolderDeps, 'caller' | 'clock' | 'random'> & { readonly queue: string }

const sendEveryMs = 100
/** After this many ticks without updates, an empty batch is sent to find out whether the leader has changed. */
const idleTicks = 10
const deadlineMs = 2_000

export class ActivitySender {
  readonly #deps: SenderDeps
  readonly #lease: string
  /** Those that were sent longest ago come first. */
  readonly #running = new Set<AttemptActivity>()
  #cancel: (() => void) | undefined
  #isSending = false
  #ticks = 0
  #term: number | undefined

  constructor(deps: SenderDeps, lease: string) {
    this.#deps = deps
    this.#lease = lease
  }

  add(activity: AttemptActivity): void {
    this.#running.add(activity)
    this.#cancel ??= this.#deps.clock.every(sendEveryMs, () => void this.#send())
  }

  remove(activity: AttemptActivity): void {
    if (!this.#running.delete(activity) || this.#running.size > 0) return
    this.#cancel?.()
    this.#cancel = undefined
  }

  /** Never rejects. What a failed call carried stays unconfirmed. */
  async #send(): Promise<void> {
    if (this.#isSending) return
    const updates = [...this.#running]
      .filter(({ hasUpdates }) => hasUpdates)
      .map((activity) => ({ activity, ...activity.unconfirmed() }))
    if (updates.length === 0 && ++this.#ticks < idleTicks) return
    const { caller, random, queue } = this.#deps
    const batch = updates.slice(0, countFitting(updates))
    for (const { activity } of batch) if (this.#running.delete(activity)) this.#running.add(activity)
    this.#ticks = 0
    this.#isSending = true
    const request = { queue, lease: this.#lease, notes: batch.map(({ update }) => update) }
    const term = await caller.call('queues.note', request, { requestId: makeId(random), deadlineMs }).catch(() => undefined)
    this.#isSending = false
    if (term === undefined) return
    // The response is the leader's Raft term. A new leader has none of the earlier progress.
    if (term !== this.#term) for (const activity of this.#running) activity.resendProgress()
    this.#term = term
    for (const { activity, update } of batch) activity.confirm(update)
  }
}
