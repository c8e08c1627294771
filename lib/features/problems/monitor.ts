/**
 * The background loop on every manager that checks for problems (the built-in alerts in `skein status`) and drives their webhook.
 * On the leader, it also tracks when each problem began, probes the services' ports, and repeats failed host checks.
 */

import { messageOf } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { pause, settlesWithin } from '../../base/pause.js'
import { systemRandom } from '../../base/system.js'
import { checkHosts } from '../../control/manager/engines/check-hosts.js'
import type { AlarmState, WebhookSpec } from '../../protocol/contract/insight/problems.js'
import { isRehearsal } from '../../protocol/store/resources/cluster/rebuild.js'
import { type CollectorDeps, ProblemCollector } from './collector.js'
import type { WebhookReporter } from './webhook/reporter.js'

const checkIntervalMs = { withWebhook: 1_000, without: 10_000 } as const
const requestTimeoutMs = 1_000
/** A check starts two containers. So a host with findings is checked again after the age of those findings, within these bounds. */
const recheckMs = { least: 30_000, most: 3_600_000 } as const
const checkDeadlineMs = 60_000
/**
 * How long a stopping leader lets a webhook delivery finish. Its successor would repeat a message whose delivery was not
 * recorded.
 */
const finishMs = 1_000

export class ProblemMonitor {
  readonly collector: ProblemCollector
  readonly #deps: CollectorDeps
  readonly #stopping = new AbortController()
  readonly #ending = new AbortController()
  #sleep = new AbortController()
  #reporter: { readonly receiver: string; readonly opened: Promise<WebhookReporter> } | undefined
  #work: Promise<void> = Promise.resolve()
  #checkAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: CollectorDeps) {
    this.#deps = deps
    this.collector = new ProblemCollector(deps)
  }

  start(): void {
    const unlisten = this.#deps.store.onWrite(['webhook'], () => {
      this.collector.webhookFailure = undefined
      this.#sleep.abort()
    })
    this.#work = this.#run().finally(unlisten)
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#sleep.abort()
    const idle = this.#work.then(async () => await (await this.#reporter?.opened)?.idle)
    if (this.#reporter !== undefined) await settlesWithin(idle, this.#deps.clock, finishMs)
    this.#ending.abort()
  }

  /** The stored webhook. */
  spec(): WebhookSpec | undefined {
    const record = this.#deps.store.view().webhook()
    try {
      return record && (JSON.parse(Buffer.from(this.#deps.openSecret(record)).toString()) as WebhookSpec)
    } catch {
      // Its deliveries fail with that reason, and setting the webhook again fixes it.
      return undefined
    }
  }

  /** Sends a test message, and resolves with the reason of a failure. */
  async test(): Promise<string | undefined> {
    return await (await this.#openReporter())?.test()
  }

  /**
   * This manager's state regarding the webhook alert about a lost quorum, for which the other managers ask. It has sent that
   * alert (`raised`), still has a leader (`led`), could send it (`ready`), or has no webhook (`none`).
   */
  async alarm(): Promise<AlarmState> {
    const reporter = await this.#openReporter()
    if (reporter?.hasRaisedAlarm) return 'raised'
    return this.collector.isLed ? 'led' : reporter === undefined ? 'none' : 'ready'
  }

  async #run(): Promise<void> {
    const { clock, store, logger, leading } = this.#deps
    for (;;) {
      this.#sleep = new AbortController()
      if (this.#stopping.signal.aborted) return
      await pause(
        clock,
        store.view().webhook() === undefined ? checkIntervalMs.without : checkIntervalMs.withWebhook,
        this.#sleep.signal,
      )
      if (this.#stopping.signal.aborted) return
      try {
        // The failure of an earlier term says nothing about the next leader's deliveries.
        if (this.collector.isLed && !leading()) this.collector.webhookFailure = undefined
        if (leading()) this.#checkHostAgain()
        if (leading()) void this.collector.listeners.step(new Set(this.collector.seenIds()))
        else this.collector.listeners.forget()
        // A rehearsal (a test restore) sends no alerts.
        const reporter = isRehearsal(store.view()) ? undefined : await this.#openReporter()
        if (reporter !== undefined) await reporter.step()
        else if (leading()) this.collector.collect()
      } catch (error) {
        logger.error({ error: messageOf(error) }, 'the look for problems failed')
      }
    }
  }

  /** One host at a time. */
  #checkHostAgain(): void {
    const { clock, store, logger } = this.#deps
    if (clock.now() < this.#checkAtMs) return
    const view = store.view()
    const due = [...view.hostChecks()].find(({ node, sinceMs, checkedAtMs }) => {
      const waitMs = Math.min(Math.max(checkedAtMs - sinceMs, recheckMs.least), recheckMs.most)
      return view.node(node) === undefined || (view.node(node)?.state === 'ready' && store.time.peek() - checkedAtMs >= waitMs)
    })
    if (due === undefined) return
    this.#checkAtMs = clock.now() + recheckMs.least
    const head = { requestId: makeId(systemRandom), deadlineMs: checkDeadlineMs, signal: this.#ending.signal }
    const work =
      view.node(due.node) === undefined
        ? store.submit([{ op: 'host.checked', node: due.node, findings: [] }], { by: 'leader' })
        : checkHosts(this.#deps, due.node, head)
    work.catch((error: unknown) => logger.debug({ error: messageOf(error) }, 'a host could not be checked again'))
  }

  #openReporter(): Promise<WebhookReporter> | undefined {
    const receiver = this.#deps.store.view().webhook()?.receiver
    if (receiver !== this.#reporter?.receiver)
      this.#reporter = receiver === undefined ? undefined : { receiver, opened: this.#open(receiver) }
    return this.#reporter?.opened
  }

  async #open(receiver: string): Promise<WebhookReporter> {
    const { clock, store, storage, node, cluster, logger, leading, term } = this.#deps
    const { collector } = this
    const { WebhookReporter: Reporter } = await import('./webhook/reporter.js')
    const deps = {
      clock,
      store,
      storage,
      node,
      collector,
      stopping: this.#ending.signal,
      term: () => (leading() ? term() : undefined),
      sender: () => ({ cluster, manager: store.view().node(node)?.name ?? node, wallMs: clock.wallMs() }),
      spec: () => this.spec(),
      alarmsOfOthers: () => this.#alarmsOfOthers(),
      sent(failure: string | undefined): void {
        if (store.view().webhook()?.receiver !== receiver) return
        if (failure !== undefined && collector.webhookFailure === undefined)
          logger.warn({ reason: failure }, 'the webhook failed')
        collector.webhookFailure = failure
      },
    }
    return await Reporter.open(deps, receiver)
  }

  async #alarmsOfOthers(): Promise<ReadonlyMap<string, AlarmState>> {
    const { store, node: self, forward } = this.#deps
    const isSilent = this.collector.unrecordedSilence()
    const others = [...store.view().nodes()].filter((node) => node.role === 'manager' && node.id !== self && !isSilent?.(node))
    const head = { requestId: makeId(systemRandom), deadlineMs: requestTimeoutMs, signal: this.#stopping.signal }
    const sendRequest = async (id: string) =>
      [id, await forward(id, 'webhook.alarm', {}, head).catch((): AlarmState => 'none')] as const
    return new Map(await Promise.all(others.map(({ id }) => sendRequest(id))))
  }
}
