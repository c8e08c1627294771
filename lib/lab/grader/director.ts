/**
 * The scripting API for the grader's scenarios, which test a student's Raft on simulated servers with ids from 1. Nothing happens
 * unless a scenario asks for it: it delivers each message, and advances each server's clock. Every action is recorded so that a
 * failure can be replayed.
 */
import { type Random, randomBelow, shuffle } from '../../base/random.js'
import {
  type CrashPoint,
  type GraderAction,
  type GraderMessage,
  type GraderStep,
  idSpacing,
  type LivenessTrial,
} from './actions.js'
import { leaderStickinessTimeouts, replyWaitMs } from './reactions.js'
import type { GraderSimulation } from './simulation.js'
import { performGraderAction } from './trials.js'

export interface FlowOptions {
  readonly only?: (message: GraderMessage) => boolean
  /** Checked after each request and its reply. */
  readonly until?: () => boolean
  readonly exchangesMax?: number
}

/**
 * The most messages that `flow` keeps pending from one server to another. Without a limit, a Raft that sends on every command
 * would take quadratic time.
 */
const backlogMax = 6
/** Old requests that a server receives again, to make it show its term and its vote. */
const redeliveriesMax = 4

/**
 * The moves from which scenarios are written. A move reacts to what the Raft has sent, so it fits any style of Raft, and it gives
 * up quietly where a correct Raft refuses. Only the checker fails a run.
 */
export class ScenarioDirector {
  readonly sim: GraderSimulation
  readonly random: Random
  /** How many times this scenario has run before. Scenarios vary with it, and are simplest in round 0. */
  readonly round: number
  readonly actions: GraderAction[] = []
  /** Adds faults to a scenario. Receives the server that has just handled a message. */
  afterDelivery: ((server: number) => void) | undefined
  #pending: GraderMessage[] = []
  #seen = 0

  constructor(sim: GraderSimulation, random: Random, round: number) {
    this.sim = sim
    this.random = random
    this.round = round
  }

  get all(): readonly number[] {
    return this.sim.ids
  }

  /** Two rivals, and the fewest other servers that make a majority with either. */
  get cast(): { readonly a: number; readonly b: number; readonly voters: readonly [number, ...number[]] } {
    return { a: 1, b: 2, voters: this.all.length === 3 ? [3] : [3, 4] }
  }

  allBut(id: number): number[] {
    return this.all.filter((other) => other !== id)
  }

  chance(probability: number): boolean {
    return this.random() < probability
  }

  /** A whole number from `min` to `max`; `min` in round 0. */
  some(min: number, max: number): number {
    return this.round === 0 ? min : min + randomBelow(this.random, max - min + 1)
  }

  /** Other servers that make a majority with `id`. */
  majorityWith(id: number): number[] {
    return shuffle(this.random, this.allBut(id)).slice(0, this.sim.checker.majority - 1)
  }

  /** Returns the messages that the action has caused. */
  perform(move: GraderStep | LivenessTrial): GraderMessage[] {
    const { messages } = this.sim
    const action = { ...move, id: (this.actions.length + 1) * idSpacing }
    const before = messages.length
    this.actions.push(action)
    performGraderAction(this.sim, action)
    if (move.kind === 'settle') this.loseAll()
    return messages.slice(before)
  }

  /** Messages that have been neither delivered nor lost, oldest first. */
  pending(only: (message: GraderMessage) => boolean = () => true): GraderMessage[] {
    const { messages } = this.sim
    this.#pending = [...this.#pending, ...messages.slice(this.#seen)].filter(({ deliveries }) => deliveries === 0)
    this.#seen = messages.length
    return this.#pending.filter(only)
  }

  requests(from: number, to: readonly number[]): GraderMessage[] {
    return this.pending((message) => message.from === from && to.includes(message.to) && message.replyTo === undefined)
  }

  /** Drops all pending messages. A scenario can still deliver those that it holds a reference to. */
  loseAll(): void {
    this.#pending = []
    this.#seen = this.sim.messages.length
  }

  /** Runs the server's clock until it sends a request, such as a heartbeat or a vote request. */
  wake(server: number): GraderMessage[] {
    return this.perform({ kind: 'wake', server })
  }

  wait(server: number, delayMs: number, crash?: CrashPoint): GraderMessage[] {
    return this.perform({ kind: 'wait', server, atMs: this.sim.instance(server).nowMs + delayMs, ...(crash && { crash }) })
  }

  restart(server: number): void {
    this.perform({ kind: 'restart', server })
  }

  snapshot(server: number): void {
    this.perform({ kind: 'snapshot', server })
  }

  /** Gives these servers a healthy network and synchronised clocks, to test that they make progress. */
  settle(servers: readonly number[] = this.all): void {
    this.perform({ kind: 'settle', servers })
  }

  submit(server: number, count = 1): void {
    for (let done = 0; done < count; done++) this.perform({ kind: 'submit', server })
  }

  /** Returns the replies, which have not been delivered. */
  deliver(message: GraderMessage, crash?: CrashPoint): GraderMessage[] {
    const isReply = ({ replyTo }: GraderMessage): boolean => replyTo === message
    const replies = this.perform({ kind: 'deliver', message: message.name, ...(crash && { crash }) }).filter(isReply)
    message.deliveries ||= 1 // a reply to a server that has restarted is lost
    const isAwaited = replies.length === 0 && message.replyTo === undefined && crash === undefined
    if (isAwaited) replies.push(...this.wait(message.to, replyWaitMs).filter(isReply))
    this.afterDelivery?.(message.to)
    return replies
  }

  /** Delivers the last few requests that were ever sent to `id`. The replies are not delivered. */
  redeliver(id: number, only: (message: GraderMessage) => boolean): void {
    const requests = this.sim.messages.filter(
      ({ to, rpc, replyTo }) => to === id && rpc.kind !== 'other' && replyTo === undefined,
    )
    for (const request of requests.filter(only).slice(-redeliveriesMax)) this.deliver(request)
  }

  /** Restarts a server, and makes it show the term, the vote and the log that it has kept. */
  examine(id: number): void {
    this.restart(id)
    const { term, votes } = this.sim.checker.of(id)
    this.redeliver(id, ({ rpc }) => rpc.term < term)
    this.redeliver(id, ({ rpc, from }) => rpc.kind === 'requestVote' && rpc.term === term && from !== votes.get(term)?.candidate)
    this.campaign(id)
  }

  /**
   * A Raft with pre-vote may refuse it if it has recently heard from a leader (§6). This lets that period expire, which changes
   * no term.
   */
  forgetLeader(ids: readonly number[]): void {
    const { preVoteMethod, timeoutMs } = this.sim.options
    if (preVoteMethod !== undefined) for (const id of ids) this.wait(id, leaderStickinessTimeouts * timeoutMs)
  }

  /** Delivers a request and its reply. */
  exchange(message: GraderMessage, crash?: CrashPoint): void {
    for (const reply of this.deliver(message, crash)) this.deliver(reply)
  }

  /** Exchanges the pending messages between `center` and `others`, and those that they cause. */
  flow(center: number, others: readonly number[], { only, until, exchangesMax = 40 }: FlowOptions = {}): void {
    const isBetween = (message: GraderMessage): boolean =>
      ((message.from === center && others.includes(message.to)) || (message.to === center && others.includes(message.from))) &&
      (only?.(message) ?? true)
    for (let done = 0; done < exchangesMax && !until?.(); done++) {
      const [next, ...rest] = this.pending(isBetween)
      if (next === undefined) return
      const backlog = rest.filter(({ from, to }) => from === next.from && to === next.to)
      const lost = new Set(backlog.slice(backlogMax / 2, -backlogMax / 2))
      this.#pending = this.#pending.filter((message) => !lost.has(message))
      this.exchange(next)
    }
  }

  leads(id: number, others: readonly number[] = []): boolean {
    return this.sim.checker.leaderAmong([id, ...others])?.id === id
  }

  /** Lets `id` campaign among `voters`, several times if needed. No entry of the new leader is delivered. */
  elect(id: number, voters: readonly number[]): boolean {
    const { checker, options } = this.sim
    const only = ({ from, to, rpc, replyTo }: GraderMessage): boolean =>
      replyTo !== undefined ||
      (from === id && (rpc.kind === 'requestVote' || rpc.kind === 'other' || rpc.term < checker.of(to).term))
    this.loseAll()
    for (let attempt = 0; attempt < 6 && !this.leads(id, voters); attempt++) {
      // Some Rafts refuse to vote if they have recently heard from a leader (§6).
      if (attempt === 3) for (const voter of voters) this.wait(voter, leaderStickinessTimeouts * options.timeoutMs)
      this.wake(id)
      this.flow(id, voters, { only, until: () => this.leads(id, voters) })
    }
    return this.leads(id, voters)
  }

  /** Elects `id` by all servers, and lets them follow it. */
  install(id: number): void {
    this.elect(id, this.allBut(id))
    this.flow(id, this.allBut(id))
  }

  /** Whether the follower has acknowledged this command to the leader. */
  has(follower: number, leader: number, command: number): boolean {
    const { checker } = this.sim
    const term = checker.of(leader).ledTerm
    const acknowledged = checker.leaders.of(term)?.acknowledged.get(follower) ?? 0
    for (let index = acknowledged; index > 0; index--) {
      const number = checker.leaders.commandAt(term, index) ?? 0
      if (number > 0) return number >= command
    }
    return false
  }

  /** Lets the leader work with `followers` until they have acknowledged the command, by default the latest. */
  replicate(leader: number, followers: readonly number[], command = this.sim.commands): void {
    for (const follower of followers) {
      const until = (): boolean => this.has(follower, leader, command) || !this.leads(leader)
      const only = ({ from }: GraderMessage): boolean => from === leader
      for (let beat = 0; beat < 8 + 2 * this.sim.commands && !until(); beat++) {
        if (this.requests(leader, [follower]).length === 0) this.wake(leader)
        this.flow(leader, [follower], { only, until })
      }
    }
  }

  /** Submits commands one by one, and replicates each. */
  commit(leader: number, followers: readonly number[], count = 1): void {
    for (let done = 0; done < count; done++) {
      this.submit(leader)
      this.replicate(leader, followers)
    }
  }

  /** Sends one round of heartbeats, which carries the leader's commitIndex. */
  heartbeat(leader: number, followers: readonly number[]): void {
    this.wake(leader)
    this.flow(leader, followers, { only: ({ from }) => from === leader })
  }

  /** The followers learn the leader's commitIndex, and get a moment in case they apply entries from a timer. */
  announceCommit(leader: number, followers: readonly number[]): void {
    this.heartbeat(leader, followers)
    for (const id of followers) this.wait(id, Math.ceil(this.sim.options.timeoutMs / 8))
  }

  /** Makes a leader show its commitIndex, in case it applies entries from a timer. */
  sound(leader: number): void {
    if (this.sim.violations.mistake === undefined) this.wake(leader)
  }

  /** Makes `id` a candidate, passing any pre-vote. Returns its requests for votes, which have not been delivered. */
  campaign(id: number): GraderMessage[] {
    const isBallot = ({ from, rpc, replyTo }: GraderMessage): boolean =>
      from === id && rpc.kind === 'requestVote' && replyTo === undefined
    const { checker } = this.sim
    // A reply with a later term would end the pre-vote, and two candidates would never share a term.
    const notAhead = this.allBut(id).filter((other) => checker.of(other).term <= checker.of(id).term)
    const targets = notAhead.length + 1 >= checker.majority ? notAhead : this.allBut(id)
    this.loseAll()
    this.wake(id)
    this.flow(id, targets, { only: ({ rpc }) => rpc.kind === 'other', until: () => this.pending(isBallot).length > 0 })
    return this.pending(isBallot)
  }
}

export interface Scenario {
  /** What happens in it, for the report. */
  readonly name: string
  /** By default rounds alternate between three servers and five. */
  readonly size?: 5
  readonly play: (director: ScenarioDirector) => void
}

export function addressedTo(messages: readonly GraderMessage[], ids: readonly number[]): GraderMessage[] {
  return messages.filter(({ to }) => ids.includes(to))
}
