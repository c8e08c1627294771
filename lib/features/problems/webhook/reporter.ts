/**
 * Sends one manager's alerts to the webhook. The leader reports all problems, and records each delivery (a "notice") in the
 * cluster state for its successor.
 *
 * The alert for a lost quorum is called the alarm. The surviving manager with the lowest id sends it, and later its resolution.
 * If that manager may be gone, the next leader sends the resolution.
 */

import type { Clock } from '../../../base/clock.js'
import type { Storage } from '../../../base/storage/storage.js'
import type { AlarmState, WebhookSpec } from '../../../protocol/contract/insight/problems.js'
import type { Store } from '../../../protocol/store/store.js'
import type { ProblemCollector } from '../collector.js'
import { listFor } from '../list.js'
import { type NoticeStore, WebhookAnnouncer } from './announcer.js'
import { type EpisodeChange, episodeTimes } from './episodes.js'
import { LocalNotices } from './local-notices.js'
import { messageOfChanges, testMessage, type WebhookSender } from './message.js'
import { postWebhook } from './post.js'

export interface ReporterDeps {
  readonly clock: Clock
  readonly store: Pick<Store, 'view' | 'submit'>
  readonly storage: Storage
  readonly collector: Pick<ProblemCollector, 'isLed' | 'collect' | 'seenIds' | 'endOf' | 'regainedAtMs' | 'lacksVoter'>
  readonly node: string
  readonly stopping: AbortSignal
  /** Aborts when this manager's leadership ends. Undefined unless it leads. */
  term(): AbortSignal | undefined
  sender(): WebhookSender
  spec(): WebhookSpec | undefined
  /**
   * The state of each other reachable manager, by node id: it has sent the alarm (`raised`), still has a leader (`led`), could
   * send the alarm (`ready`), or cannot (`none`). Never rejects.
   */
  alarmsOfOthers(): Promise<ReadonlyMap<string, AlarmState>>
  /** Receives the outcome of each message. */
  sent(failure: string | undefined): void
}

const everything = { seesCluster: true }

export class WebhookReporter {
  readonly receiver: string
  readonly #deps: ReporterDeps
  readonly #localNotices: LocalNotices
  readonly #alarm: WebhookAnnouncer
  /** When this leader took over after an outage for which no reachable manager has raised the alarm. */
  #unclaimedAtMs: number | undefined
  #leading: { readonly term: AbortSignal; readonly announcer: WebhookAnnouncer } | undefined

  private constructor(deps: ReporterDeps, receiver: string, noticeStore: LocalNotices) {
    this.#deps = deps
    this.receiver = receiver
    this.#localNotices = noticeStore
    this.#alarm = this.#announcer(noticeStore)
  }

  static async open(deps: ReporterDeps, receiver: string): Promise<WebhookReporter> {
    return new WebhookReporter(deps, receiver, await LocalNotices.open(deps.storage, receiver))
  }

  get hasRaisedAlarm(): boolean {
    return this.#localNotices.notices().length > 0
  }

  get idle(): Promise<unknown> {
    return Promise.all([this.#alarm.idle, this.#leading?.announcer.idle])
  }

  async step(): Promise<void> {
    const { collector, store } = this.#deps
    const term = this.#deps.term()
    if (!collector.isLed) {
      const isMine = this.hasRaisedAlarm || (await this.#isFirstSurvivor())
      const lost = isMine ? listFor(collector.collect(), everything).filter(({ id }) => id === 'quorum') : []
      return this.#alarm.step(lost, new Set(lost.map(({ id }) => id)))
    }
    // There is a leader, so report no lost quorum. This resolves an alarm that was raised earlier.
    this.#alarm.step([], new Set())
    if (term === undefined) return
    const isNewTerm = this.#leading?.term !== term
    if (this.#leading?.term !== term) this.#leading = { term, announcer: this.#announcer(this.#replicatedNotices(term)) }
    const all = collector.collect().filter(({ id }) => id !== 'webhook')
    const listed = listFor(all, everything)
    const [present, reasons] = [new Set(collector.seenIds()), new Map<string, string>()]
    for (const { id } of store.view().notices()) {
      const end = collector.endOf(id)
      if (end === undefined) present.add(id)
      else if (end.is === 'closed') reasons.set(id, end.reason)
    }
    this.#leading.announcer.step(listed, present, reasons)
    await this.#adoptAlarm(isNewTerm)
  }

  /** Resolves with the reason of a failure. */
  async test(): Promise<string | undefined> {
    const failure = await this.#post(testMessage(this.#deps.sender()))
    if (failure === undefined) this.#leading?.announcer.retrySoon()
    return failure
  }

  /**
   * Only the sender knows that an alarm was raised. If a manager is still missing after an outage, the leader assumes that it
   * raised one, and takes over sending the resolution. A needless resolution does less harm than an alarm that never resolves.
   */
  async #adoptAlarm(isNewTerm: boolean): Promise<void> {
    const { clock, collector, alarmsOfOthers } = this.#deps
    if (isNewTerm) {
      const mayBeOwed = clock.now() - collector.regainedAtMs < episodeTimes.holdMs && collector.lacksVoter && !this.hasRaisedAlarm
      const isUnclaimed = mayBeOwed && ![...(await alarmsOfOthers()).values()].includes('raised')
      this.#unclaimedAtMs = isUnclaimed ? clock.now() : undefined
    }
    if (this.#unclaimedAtMs === undefined || clock.now() - this.#unclaimedAtMs < episodeTimes.warmUpMs) return
    const sinceMs = clock.wallMs() - (clock.now() - this.#unclaimedAtMs)
    this.#unclaimedAtMs = undefined
    if (collector.lacksVoter)
      await this.#localNotices.record([
        { id: 'quorum', kind: 'quorum', severity: 'critical', title: 'The cluster has no quorum', sinceMs },
      ])
  }

  /**
   * True if this manager should raise the alarm. If another manager still has a leader, only this one is cut off, and the leader
   * reports that.
   */
  async #isFirstSurvivor(): Promise<boolean> {
    const others = [...(await this.#deps.alarmsOfOthers())]
    return !others.some(([node, state]) => state === 'led' || state === 'raised' || (state === 'ready' && node < this.#deps.node))
  }

  #announcer(noticeStore: NoticeStore): WebhookAnnouncer {
    const { clock, sender } = this.#deps
    const send = async (changes: readonly EpisodeChange[]) =>
      (await this.#post(messageOfChanges(changes, sender()))) === undefined
    return new WebhookAnnouncer({ clock, noticeStore, send })
  }

  #replicatedNotices(signal: AbortSignal): NoticeStore {
    const { store } = this.#deps
    const { receiver } = this
    return {
      notices: () => [...store.view().notices()],
      record: (began, ended) => store.submit([{ op: 'webhook.delivered', receiver, began, ended }], { by: 'leader', signal }),
    }
  }

  async #post(body: string): Promise<string | undefined> {
    const { clock, stopping, spec, sent } = this.#deps
    const target = spec()
    const failure = target === undefined ? 'the stored URL cannot be read' : await postWebhook(target, body, clock, stopping)
    if (!stopping.aborted) sent(failure)
    return failure
  }
}
