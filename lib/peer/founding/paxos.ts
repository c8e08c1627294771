/**
 * Single-decree Paxos by which N processes that share only a founding token agree on one cluster. A quorum is any N distinct
 * processes. The value is the cluster's whole initial state, so a learner can continue without the proposer.
 *
 * Two quorums intersect, and only one value is chosen, as long as fewer than 2N processes ever take part. That count includes
 * extra holders of the token and processes that restarted without their state. Fewer than N choose nothing.
 * Source: Lamport 2001 (Paxos Made Simple) §2. Pure: time and randomness are parameters.
 * @module
 */
import type { Random } from '../../base/random.js'

/** A process that takes part in bootstrapping (founding) the cluster. */
export interface PaxosParticipant {
  readonly id: string
  readonly name: string
  /** host:port. */
  readonly address: string
}

/** Ordered by round, then by id. */
export interface Ballot {
  readonly round: number
  readonly id: string
}

/** Acceptor state. It must be durable before any message that depends on it is sent. */
export interface AcceptorState<V> {
  readonly promised: Ballot
  readonly accepted: { readonly ballot: Ballot; readonly value: V } | undefined
  /** True once `accepted` is known to be chosen. */
  readonly decided: boolean
}

export type PaxosRequest<V> =
  | { readonly type: 'hello' }
  | { readonly type: 'prepare'; readonly ballot: Ballot }
  | { readonly type: 'accept'; readonly ballot: Ballot; readonly value: V }

export type PaxosResponse<V> =
  | { readonly type: 'present' }
  | { readonly type: 'promised'; readonly ballot: Ballot; readonly accepted: AcceptorState<V>['accepted'] }
  | { readonly type: 'accepted'; readonly ballot: Ballot }
  | { readonly type: 'refused'; readonly promised: Ballot }
  | { readonly type: 'decided'; readonly value: V }
  /** The cluster already exists; the receiver should join it. */
  | { readonly type: 'founded' }

/** How the bootstrap ended for this process: a value was chosen, or the cluster already exists. */
export type PaxosDecision<V> = { readonly type: 'decided'; readonly value: V } | { readonly type: 'founded' }

/** What the runner, the caller that owns the network and the disk, must do next. */
export interface PaxosEffects<V> {
  /** This and every earlier state must be durable before the other effects are carried out. */
  readonly memory?: AcceptorState<V>
  readonly request?: { readonly to: readonly PaxosParticipant[]; readonly question: PaxosRequest<V> }
  /** No acceptor in the quorum has a value. The runner builds one and calls `made`. */
  readonly make?: { readonly ballot: Ballot; readonly members: readonly PaxosParticipant[] }
  readonly outcome?: PaxosDecision<V>
}

/** This process's current attempt, as the proposer, to have a value chosen. */
interface Campaign<V> {
  readonly ballot: Ballot
  readonly invited: readonly PaxosParticipant[]
  readonly untilMs: number
  readonly promises: Map<string, { readonly who: PaxosParticipant; readonly accepted: AcceptorState<V>['accepted'] }>
  readonly accepts: Set<string>
  phase: 'preparing' | 'making' | 'accepting'
  value: V | undefined
}

/** A participant counts as present for this long after its last response. */
const presentMs = 5_000
/** Timeout of the first ballot, and the upper bound of the random pause before the next one. */
const campaignMs = 4_000
/** The timeout doubles up to this, or throttled processes would never finish a ballot. A lost founder costs this much time. */
const campaignMsMax = 16_000
const fresh = { promised: { round: 0, id: '' }, accepted: undefined, decided: false } as const

export class FoundingCore<V> {
  readonly self: PaxosParticipant
  readonly #expect: number
  readonly #random: Random
  readonly #seenMs = new Map<string, { readonly who: PaxosParticipant; readonly atMs: number }>()
  #acceptorState: AcceptorState<V>
  #campaign: Campaign<V> | undefined
  #round = 0
  #notBeforeMs = 0
  #timeoutMs = campaignMs

  /** @param memory the acceptor state saved before this process restarted */
  constructor(self: PaxosParticipant, expect: number, random: Random, memory: AcceptorState<V> | undefined) {
    this.self = self
    this.#expect = expect
    this.#random = random
    this.#acceptorState = memory ?? fresh
  }

  get outcome(): PaxosDecision<V> | undefined {
    const { decided, accepted } = this.#acceptorState
    return decided && accepted !== undefined ? { type: 'decided', value: accepted.value } : undefined
  }

  /** True once this process has accepted a value, which may then be chosen. */
  get hasAccepted(): boolean {
    return this.#acceptorState.accepted !== undefined
  }

  /** The present participants, including this process, sorted by id. */
  present(nowMs: number): readonly PaxosParticipant[] {
    const seen = [...this.#seenMs.values()].filter(({ atMs }) => nowMs - atMs <= presentMs).map(({ who }) => who)
    return [this.self, ...seen].sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  /** The deadline of a call. It grows with the ballot's timeout, so that a response from a slow disk arrives in the end. */
  get callMs(): number {
    return 0.75 * this.#timeoutMs
  }

  /**
   * Call periodically. The runner sends the `hello` messages itself.
   * @param mayBootstrap False while a join address may still turn out to belong to an existing cluster. Meanwhile this process
   * neither proposes nor promises.
   */
  tick(nowMs: number, mayBootstrap = true): PaxosEffects<V> {
    if (this.outcome !== undefined) return { outcome: this.outcome }
    if (!mayBootstrap) return {}
    const campaign = this.#campaign
    if (campaign !== undefined) {
      if (nowMs < campaign.untilMs) return this.#resend(campaign)
      this.#timeoutMs = Math.min(2 * this.#timeoutMs, campaignMsMax)
      this.#giveUp(nowMs)
    }
    const invited = this.present(nowMs)
    // The present participant with the smallest id proposes. If views differ, ballots order the competing proposers.
    const isFirst = invited[0]?.id === this.self.id
    if (invited.length < this.#expect || !isFirst || nowMs < this.#notBeforeMs) return {}
    const round = Math.max(this.#round, this.#acceptorState.promised.round) + 1
    this.#round = round
    const begun: Campaign<V> = {
      ballot: { round, id: this.self.id },
      invited,
      untilMs: nowMs + this.#timeoutMs,
      promises: new Map(),
      accepts: new Set(),
      phase: 'preparing',
      value: undefined,
    }
    this.#campaign = begun
    // Persist the ballot before sending it, so that a restart cannot propose a second value under it.
    return { memory: this.#remember({ ...this.#acceptorState, promised: begun.ballot }), ...this.#resend(begun) }
  }

  /** Handles a request. The response may be sent only after `memory`, and every earlier one, is durable. */
  handleRequest(
    question: PaxosRequest<V>,
    mayBootstrap = true,
  ): { readonly answer: PaxosResponse<V>; readonly memory?: AcceptorState<V> } {
    const outcome = this.outcome
    if (outcome !== undefined) return { answer: outcome }
    if (question.type === 'hello' || !mayBootstrap) return { answer: { type: 'present' } }
    const { ballot } = question
    const { promised, accepted } = this.#acceptorState
    if (isBelow(ballot, promised)) return { answer: { type: 'refused', promised } }
    if (question.type === 'prepare') {
      const answer = { type: 'promised', ballot, accepted } as const
      return isSaved(ballot, promised)
        ? { answer }
        : { answer, memory: this.#remember({ ...this.#acceptorState, promised: ballot }) }
    }
    if (isSaved(ballot, accepted?.ballot)) return { answer: { type: 'accepted', ballot } }
    const memory = this.#remember({ promised: ballot, accepted: { ballot, value: question.value }, decided: false })
    return { answer: { type: 'accepted', ballot }, memory }
  }

  /** Handles a response. `from` is the identity that the sender claims. */
  onResponse(from: PaxosParticipant, response: PaxosResponse<V>, nowMs: number): PaxosEffects<V> {
    if (from.id !== this.self.id) this.#seenMs.set(from.id, { who: from, atMs: nowMs })
    if (this.outcome !== undefined) return { outcome: this.outcome }
    switch (response.type) {
      case 'present':
        return {}
      case 'founded':
        return { outcome: response }
      case 'decided':
        return this.#decide(this.#acceptorState.promised, response.value)
      case 'refused':
        this.#round = Math.max(this.#round, response.promised.round)
        if (this.#campaign !== undefined && isBelow(this.#campaign.ballot, response.promised)) this.#giveUp(nowMs)
        return {}
      case 'promised':
        return this.#promised(from, response)
      case 'accepted':
        return this.#accepted(from, response.ballot)
    }
  }

  /** Proposes the value that the runner built for a `make` effect. */
  made(ballot: Ballot, value: V): PaxosEffects<V> {
    const campaign = this.#campaign
    if (campaign === undefined || !isSame(campaign.ballot, ballot) || campaign.phase !== 'making') return {}
    return this.#propose(campaign, value)
  }

  #promised(who: PaxosParticipant, { ballot, accepted }: Extract<PaxosResponse<V>, { type: 'promised' }>): PaxosEffects<V> {
    const campaign = this.#campaign
    if (campaign === undefined || !isSame(campaign.ballot, ballot) || campaign.phase !== 'preparing') return {}
    campaign.promises.set(who.id, { who, accepted })
    if (campaign.promises.size < this.#expect) return {}
    const [latest] = [...campaign.promises.values()]
      .flatMap((each) => each.accepted ?? [])
      .sort((a, b) => (isBelow(a.ballot, b.ballot) ? 1 : -1))
    // The value with the highest ballot may already be chosen, so it must be proposed again.
    if (latest !== undefined) return this.#propose(campaign, latest.value)
    campaign.phase = 'making'
    const members = [...campaign.promises.values()].map(({ who }) => who)
    return { make: { ballot, members } }
  }

  #propose(campaign: Campaign<V>, value: V): PaxosEffects<V> {
    campaign.phase = 'accepting'
    campaign.value = value
    return this.#resend(campaign)
  }

  #accepted({ id }: PaxosParticipant, ballot: Ballot): PaxosEffects<V> {
    const campaign = this.#campaign
    if (campaign?.value === undefined || !isSame(campaign.ballot, ballot)) return {}
    campaign.accepts.add(id)
    return campaign.accepts.size < this.#expect ? {} : this.#decide(ballot, campaign.value)
  }

  #decide(ballot: Ballot, value: V): PaxosEffects<V> {
    const memory = this.#remember({ promised: ballot, accepted: { ballot, value }, decided: true })
    return { memory, outcome: { type: 'decided', value } }
  }

  /** Sends the current request to participants that have not answered. Messages may be lost or duplicated. */
  #resend({ ballot, phase, value, invited, promises, accepts }: Campaign<V>): PaxosEffects<V> {
    if (phase === 'preparing')
      return { request: { to: invited.filter(({ id }) => !promises.has(id)), question: { type: 'prepare', ballot } } }
    if (phase === 'making' || value === undefined) return {}
    return { request: { to: invited.filter(({ id }) => !accepts.has(id)), question: { type: 'accept', ballot, value } } }
  }

  #giveUp(nowMs: number): void {
    this.#campaign = undefined
    this.#notBeforeMs = nowMs + Math.floor(this.#random() * campaignMs)
  }

  #remember(memory: AcceptorState<V>): AcceptorState<V> {
    this.#acceptorState = memory
    return memory
  }
}

/** A repeated request is not saved again. On a slow disk, the writes would queue up faster than they finish. */
function isSaved(ballot: Ballot, saved: Ballot | undefined): boolean {
  return saved !== undefined && isSame(ballot, saved)
}

function isBelow(a: Ballot, b: Ballot): boolean {
  return a.round < b.round || (a.round === b.round && a.id < b.id)
}

function isSame(a: Ballot, b: Ballot): boolean {
  return a.round === b.round && a.id === b.id
}
