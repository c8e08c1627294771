/**
 * The leader's side of pub/sub topics. It keeps a bounded backlog of each namespace's recent messages in memory, and subscribers
 * long-poll it by position. A response reports a "gap" if the subscriber may have missed messages.
 */

import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { fairCap } from '../../base/fair-cap.js'
import { sum, sumBy } from '../../base/values/sum.js'
import { scanMessagePack } from '../../base/wire/scan.js'
import type { ControlDeps } from '../../control/manager/api/deps.js'
import type { Handlers } from '../../control/manager/api/handlers.js'
import type { LabelledBacklog } from '../../model/apps/backlog-pages.js'
import { pollMs, type RelayedMessage, type TopicPage, tenantsBacklogBytesMax } from '../../model/apps/topic.js'
import { backlogBytesOf, MessageBacklog } from '../../model/apps/topic-backlog.js'
import { defaultNamespace, type NamespaceRef, namespaceRemoved } from '../../model/tenants/namespace.js'
import type { topicMethods } from '../../protocol/contract/apps/topics.js'
import type { MethodParams } from '../../protocol/contract/control.js'
import { findNamespace } from '../../protocol/store/resources/namespace/queries.js'
import { quotaOf } from '../../protocol/store/resources/namespace/quotas.js'
import type { Store } from '../../protocol/store/store.js'
import type { BacklogHandover, Backlogs } from './handover.js'

interface TopicDeps extends Pick<ControlDeps, 'clock' | 'term'> {
  readonly store: Pick<Store, 'view' | 'onWrite'>
}

export function topicHandlers(relays: Pick<BacklogHandover<TopicRelays>, 'ready' | 'page'>): Handlers<keyof typeof topicMethods> {
  return {
    'topics.send': async (params, { namespace }) => (await relays.ready()).send(namespace, params),
    'topics.poll': async (params, { namespace, signal }) => await (await relays.ready()).poll(namespace, params, signal),
    'topics.handover': (params) => relays.page(params),
  }
}

interface RelayLabel {
  /** The Raft term in which this relay's message numbering began. */
  readonly term: number
  readonly namespace?: NamespaceRef
}

/** The relays of one term of leadership, one for each namespace that has used a topic. */
export class TopicRelays implements Backlogs<RelayLabel, RelayedMessage> {
  readonly #deps: TopicDeps
  readonly #term: number
  #ofDefault: TopicRelay | undefined
  readonly #ofTenants = new Map<string, { readonly namespace: NamespaceRef; readonly relay: TopicRelay }>()
  #tenantsBytes = 0
  #unwatch: (() => void) | undefined

  constructor(deps: TopicDeps, term: number) {
    this.#deps = deps
    this.#term = term
    deps.term().addEventListener('abort', () => this.#wakeAll())
  }

  inherit(backlogs: readonly LabelledBacklog<RelayLabel, RelayedMessage>[]): void {
    for (const { label, backlog } of backlogs) {
      const { namespace } = label
      const relay = new TopicRelay(this.#deps.clock, label.term, backlog)
      if (namespace === undefined) this.#ofDefault = relay
      else {
        this.#ofTenants.set(namespace.name, { namespace, relay })
        this.#tenantsBytes += backlog.bufferedBytes
      }
    }
  }

  backlogs(): readonly LabelledBacklog<RelayLabel, RelayedMessage>[] {
    const ofTenants = [...this.#ofTenants.values()].filter(({ namespace }) => !this.#isRemoved(namespace))
    const all = [...(this.#ofDefault === undefined ? [] : [{ relay: this.#ofDefault }]), ...ofTenants]
    return all.map(({ relay, ...owner }) => ({ label: { term: relay.term, ...owner }, backlog: relay.recent }))
  }

  send(namespace: string, params: MethodParams<'topics.send'>): null {
    if (namespace === defaultNamespace) return this.#default().send(params)
    const view = this.#deps.store.view()
    const { relay } = this.#of(namespace)
    const before = relay.recent.bufferedBytes
    // Never trim below the size of this batch, because no subscriber has had the chance to fetch it yet.
    const batchBytes = sumBy(params.messages, backlogBytesOf)
    relay.send(params)
    relay.recent.trim(Math.max(batchBytes, quotaOf(view, namespace, 'topicBytes') ?? 0))
    this.#tenantsBytes += relay.recent.bufferedBytes - before
    if (this.#tenantsBytes > 2 * tenantsBacklogBytesMax) this.#trim()
    return null
  }

  async poll(name: string, params: MethodParams<'topics.poll'>, signal: AbortSignal | undefined): Promise<TopicPage> {
    if (name === defaultNamespace) return await this.#default().poll(params, signal)
    const { namespace, relay } = this.#of(name)
    const page = await relay.poll(params, signal)
    if (this.#isRemoved(namespace)) throw namespaceRemoved(name)
    return { ...page, namespace }
  }

  close(): void {
    this.#unwatch?.()
  }

  #wakeAll(): void {
    this.#ofDefault?.wakeAll()
    for (const { relay } of this.#ofTenants.values()) relay.wakeAll()
  }

  #default(): TopicRelay {
    this.#ofDefault ??= new TopicRelay(this.#deps.clock, this.#term)
    return this.#ofDefault
  }

  #of(name: string) {
    const { store, clock } = this.#deps
    const { id } = findNamespace(store.view(), name)
    this.#unwatch ??= store.onWrite(['namespace'], () => this.#dropRemoved())
    const known = this.#ofTenants.get(name)
    if (known?.namespace.id === id) return known
    if (known !== undefined) this.#dropRemoved()
    const made = { namespace: { id, name }, relay: new TopicRelay(clock, this.#term) }
    this.#ofTenants.set(name, made)
    return made
  }

  #isRemoved({ id, name }: NamespaceRef): boolean {
    return this.#deps.store.view().namespace(name)?.id !== id
  }

  #dropRemoved(): void {
    for (const { namespace, relay } of this.#ofTenants.values()) {
      if (!this.#isRemoved(namespace)) continue
      this.#ofTenants.delete(namespace.name)
      this.#tenantsBytes -= relay.recent.bufferedBytes
      relay.wakeAll()
    }
  }

  /**
   * Caps all namespaces' backlogs at the same size, so that together they fit the shared limit. The largest lose their oldest
   * messages.
   */
  #trim(): void {
    const backlogs = Array.from(this.#ofTenants.values(), ({ relay }) => relay.recent)
    const sizes = () => backlogs.map(({ bufferedBytes }) => bufferedBytes)
    const cap = fairCap(sizes(), tenantsBacklogBytesMax)
    for (const backlog of backlogs) backlog.trim(cap)
    this.#tenantsBytes = sum(sizes())
  }
}

/** One namespace's backlog, and the long polls that wait on it. */
class TopicRelay {
  readonly #clock: Clock
  readonly term: number
  readonly recent: MessageBacklog<RelayedMessage>
  /** The function that wakes each waiting poll, with the poll's topics. */
  readonly #waiting = new Map<() => void, ReadonlySet<string>>()

  constructor(clock: Clock, term: number, recent = new MessageBacklog<RelayedMessage>()) {
    this.#clock = clock
    this.term = term
    this.recent = recent
  }

  send({ sender, messages }: MethodParams<'topics.send'>): null {
    // A message that does not decode would end the loop of every subscriber.
    if (messages.some(({ data }) => scanMessagePack(data) !== undefined))
      throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', 'topics.send: a message does not decode', { path: 'messages' })
    const topics = [...new Set(messages.map(({ topic }) => topic))]
    // Wake first, so that each poll continues from the position before these messages.
    for (const [wake, wanted] of this.#waiting) if (topics.some((topic) => wanted.has(topic))) wake()
    for (const message of messages) this.recent.push({ ...message, sender, index: this.recent.newest + 1 })
    return null
  }

  async poll({ topics, after, wait }: MethodParams<'topics.poll'>, signal: AbortSignal | undefined): Promise<TopicPage> {
    const wanted = new Set(topics)
    if (after !== undefined && after.term !== this.term) return { ...this.#page(wanted, 0), hasGap: true }
    const page = this.#page(wanted, after?.index ?? this.recent.newest)
    if (!wait || page.hasGap || page.messages.length > 0 || signal?.aborted) return page
    return this.#page(wanted, await this.#wait(wanted, signal))
  }

  wakeAll(): void {
    for (const wake of this.#waiting.keys()) wake()
  }

  /**
   * Waits for a message on a wanted topic, and resolves with the index just before it. Skipping ahead keeps a flood on other
   * topics from causing a gap.
   */
  #wait(wanted: ReadonlySet<string>, signal: AbortSignal | undefined): Promise<number> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel()
        signal?.removeEventListener('abort', wake)
        this.#waiting.delete(wake)
        resolve(this.recent.newest)
      }
      const cancel = this.#clock.after(pollMs, wake)
      signal?.addEventListener('abort', wake)
      this.#waiting.set(wake, wanted)
    })
  }

  #page(wanted: ReadonlySet<string>, after: number): TopicPage {
    const { items, last } = this.recent.batch(after, ({ topic }) => wanted.has(topic))
    return {
      messages: items,
      next: { term: this.term, index: last },
      newest: this.recent.newest,
      // Messages up to the number `gone` have been dropped from the backlog.
      hasGap: after < this.recent.gone,
    }
  }
}
