/**
 * Notifies the alert webhook when problems begin and end. It sends one message at a time, retries with backoff, and records each
 * delivery.
 */

import type { Clock } from '../../../base/clock.js'
import type { SentAlert } from '../../../model/problem.js'
import type { Problem } from '../../../protocol/contract/insight/problems.js'
import { type EpisodeChange, noticeOf, ProblemEpisodes } from './episodes.js'

/** Stores notices: the problems that the receiver has been told about, and whose end it has yet to be told. */
export interface NoticeStore {
  notices(): readonly SentAlert[]
  record(began: readonly SentAlert[], ended: readonly string[]): Promise<unknown>
}

export interface AnnouncerDeps {
  readonly clock: Clock
  readonly noticeStore: NoticeStore
  /** Resolves with whether the receiver has taken the message. Never rejects. */
  send(changes: readonly EpisodeChange[]): Promise<boolean>
}

/** The pause after a message. It doubles with each failure in a row. Slack takes one message a second. */
const pauseMs = { first: 2_000, max: 60_000 } as const

export class WebhookAnnouncer {
  readonly #deps: AnnouncerDeps
  readonly #episodes: ProblemEpisodes
  /** Changes that were delivered but not yet recorded. Only the recording is retried, so that the receiver gets no duplicate. */
  #unrecorded: readonly EpisodeChange[] = []
  #work: Promise<void> | undefined
  #failures = 0
  #nextAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: AnnouncerDeps) {
    this.#deps = deps
    this.#episodes = new ProblemEpisodes(deps.clock.now())
  }

  /** Resolves when no delivery is under way. */
  get idle(): Promise<void> {
    return this.#work ?? Promise.resolve()
  }

  /**
   * Takes the result of one check, and starts a delivery if one is due. A problem is announced only once it has lasted, or stayed
   * away, for a while. Returns at once, however slow the receiver is.
   * @param present The ids of all problems that have not ended, including those that are merged into another entry of `listed`.
   * @param reasons By id, why problems were closed without evidence of recovery.
   */
  step(listed: readonly Problem[], present: ReadonlySet<string>, reasons?: ReadonlyMap<string, string>): void {
    const { clock, noticeStore } = this.#deps
    this.#episodes.observe(listed, present, noticeStore.notices(), clock.now())
    if (this.#work !== undefined || clock.now() < this.#nextAtMs) return
    const changes = this.#episodes.due(noticeStore.notices(), reasons)
    if (changes.length === 0 && this.#unrecorded.length === 0) return
    this.#work = this.#deliver(changes).then((isDone) => {
      this.#failures = isDone ? 0 : this.#failures + 1
      this.#nextAtMs = clock.now() + Math.min(pauseMs.first * 2 ** Math.max(0, this.#failures - 1), pauseMs.max)
      this.#work = undefined
    })
  }

  /** Ends the backoff. Called when the receiver has accepted a test message. */
  retrySoon(): void {
    this.#nextAtMs = Number.NEGATIVE_INFINITY
  }

  async #deliver(changes: readonly EpisodeChange[]): Promise<boolean> {
    if (this.#unrecorded.length === 0) {
      if (!(await this.#deps.send(changes))) return false
      this.#unrecorded = changes
    }
    const began = this.#unrecorded.flatMap((change) => (change.type === 'began' ? noticeOf(change.problem) : []))
    const ended = this.#unrecorded.flatMap((change) => (change.type === 'ended' ? change.notice.id : []))
    try {
      await this.#deps.noticeStore.record(began, ended)
    } catch {
      // The leader has lost its majority, or the disk is full. The next step tries again.
      return false
    }
    this.#episodes.close(ended)
    this.#unrecorded = []
    return true
  }
}
