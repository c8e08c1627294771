/**
 * Carries a leader's recent messages across a transfer of leadership. The new leader fetches them from its predecessor before it
 * serves subscribers, and continues their numbering. If that fails, it starts a new numbering, so subscribers see a gap.
 *
 * This follows Raft directly, because a stopping manager runs no controllers, and may still receive leadership and pass it on.
 */
import { pause } from '../../base/pause.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { type BacklogPage, fromPages, type LabelledBacklog, toPages } from '../../model/apps/backlog-pages.js'
import type { BacklogItem } from '../../model/apps/topic-backlog.js'
import type { MethodParams } from '../../protocol/contract/control.js'

/** What a leader keeps in memory for its subscribers. */
export interface Backlogs<Label = unknown, Item extends BacklogItem = BacklogItem> {
  /** Called once, with an empty list if there was no handover. */
  inherit(backlogs: readonly LabelledBacklog<Label, Item>[]): void
  /** Empty if nobody has subscribed. */
  backlogs(): readonly LabelledBacklog<Label, Item>[]
  close(): void
}

interface OwnTerm<State> {
  readonly term: number
  readonly state: State
  /** Never rejects. */
  readonly inherited: Promise<void>
  pages?: readonly BacklogPage[]
  successor?: string | undefined
  /** Set once the term is over. */
  cancelExpiry?: () => void
}

type HandoverMethod = 'topics.handover' | 'queues.handover'

/** The longest time for which a handover delays broadcasts. */
const fetchMs = 2_000
/** How long a former leader keeps its backlogs, and so the longest time for which a handover delays its stop. */
const keepMs = 3_000
const checkEveryMs = 5

export class BacklogHandover<State extends Backlogs> {
  readonly #deps: FeatureDeps
  readonly #method: HandoverMethod
  readonly #create: (term: number) => State
  /** By term. Leadership can return before the successor has fetched everything. */
  readonly #terms = new Map<number, OwnTerm<State>>()
  #predecessor: string | undefined

  constructor(deps: FeatureDeps, method: HandoverMethod, create: (term: number) => State) {
    this.#deps = deps
    this.#method = method
    this.#create = create
  }

  start(): void {
    const { raft, leaderNode } = this.#deps
    raft.observe((event) => {
      if (event.type !== 'role') return
      const { role, term } = event
      for (const own of this.#terms.values()) if (role !== 'leader' || own.term !== term) this.#retire(own)
      if (role === 'leader' && !this.#terms.has(term)) this.#begin(term)
      // Fetch from the predecessor only after a leadership transfer, which is the only election without a pre-vote. Waiting for a
      // leader that has failed would prolong the outage.
      this.#predecessor = role === 'leader' || role === 'pre-candidate' ? undefined : (leaderNode() ?? this.#predecessor)
    })
    void raft.ended.then(() => {
      for (const own of this.#terms.values()) this.#drop(own)
    })
  }

  /** The state of the current term, which may still be waiting for its predecessor's. @throws {SkeinError} ERR_SKEIN_NOT_LEADER */
  get state(): State {
    return this.#current().state
  }

  /** Resolves once the state is ready for subscribers. @throws {SkeinError} ERR_SKEIN_NOT_LEADER */
  async ready(): Promise<State> {
    const own = this.#current()
    await own.inherited
    if (own !== this.#current() || !this.#deps.leading()) throw this.#deps.notLeader()
    return own.state
  }

  /**
   * Serves a page of the backlogs, but only to the leader of the very next term. In any later term, a third leader may have
   * relayed messages meanwhile.
   */
  async page({ term, version, page }: MethodParams<HandoverMethod>): Promise<BacklogPage | null> {
    const { store } = this.#deps
    const own = this.#terms.get(term - 1)
    if (own === undefined) return null
    await own.inherited
    const isComplete = await this.#until(() => own.cancelExpiry !== undefined && store.appliedIndex >= version)
    if (!isComplete || !this.#terms.has(own.term)) return null
    own.pages ??= toPages(own.state.backlogs())
    // Asking for a page beyond the last confirms that all have arrived.
    if (page >= own.pages.length) this.#drop(own)
    return own.pages[page] ?? null
  }

  /** Resolves when no successor needs this manager any more. */
  async finished(): Promise<void> {
    const { raft, pool } = this.#deps
    for (const own of this.#terms.values()) {
      if (raft.status().term === own.term) continue
      await own.inherited
      if (own.state.backlogs().length === 0) continue
      await this.#until(() => !this.#terms.has(own.term) || (own.successor !== undefined && !pool.link(own.successor)))
    }
  }

  #current(): OwnTerm<State> {
    for (const own of this.#terms.values()) if (own.cancelExpiry === undefined) return own
    throw this.#deps.notLeader()
  }

  #begin(term: number): void {
    const state = this.#create(term)
    const inherited = this.#fetch(term).then((pages) => {
      if (this.#terms.has(term)) state.inherit(fromPages(pages))
    })
    this.#terms.set(term, { term, state, inherited })
  }

  async #fetch(term: number): Promise<readonly BacklogPage[]> {
    const { clock, store, forward } = this.#deps
    const from = this.#predecessor
    const version = store.appliedIndex
    const endMs = clock.now() + fetchMs
    const pages: BacklogPage[] = []
    if (from === undefined) return pages
    while (clock.now() < endMs) {
      const head = { requestId: `handover-${term}`, deadlineMs: Math.ceil(endMs - clock.now()) }
      // Subscribers get a gap for whatever is missing.
      const page = await forward(from, this.#method, { term, version, page: pages.length }, head).catch(() => null)
      if (page === null) break
      pages.push(page)
    }
    return pages
  }

  #retire(own: OwnTerm<State>): void {
    own.successor ??= this.#deps.leaderNode()
    own.cancelExpiry ??= this.#deps.clock.after(keepMs, () => this.#drop(own))
  }

  #drop({ term, state, cancelExpiry }: OwnTerm<State>): void {
    this.#terms.delete(term)
    cancelExpiry?.()
    state.close()
  }

  async #until(holds: () => boolean): Promise<boolean> {
    const { clock } = this.#deps
    for (const endMs = clock.now() + keepMs; !holds() && clock.now() < endMs;) await pause(clock, checkEveryMs)
    return holds()
  }
}
