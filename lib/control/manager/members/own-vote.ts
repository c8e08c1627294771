/**
 * This manager's part in deciding who votes. It tells the leader when its process started, and that it is stopping. Its start
 * waits until the votes are at rest, so that a rolling deploy can safely stop the next instance.
 */

import { messageOf } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { array, boolean, natural } from '../../../base/wire/decode.js'
import { supports } from '../../../model/capabilities.js'
import type { ProcessReport } from '../../../model/nodes/voting.js'
import { votersOf } from '../../../raft/core/membership.js'
import type { ConfState } from '../../../raft/core/state.js'
import type { FeatureDeps } from '../feature-list.js'
import { trialElections, type VoteFacts } from './electorate.js'
import { isSettledUnderLastRelease } from './last-release.js'
import type { VoteDesk } from './vote-desk.js'

interface OwnVoteDeps
  extends Pick<FeatureDeps, 'clock' | 'electionMs' | 'logger' | 'node' | 'pool' | 'raft' | 'store' | 'leaderNode'> {
  readonly desk: VoteDesk
  facts(): VoteFacts
  /** True if the peer has started already, and now becomes a manager. */
  readonly isPromoted: boolean
}

/** In election timeouts: the longest time that a start waits. A newcomer may first wait for another one's trial. */
export const settleElections = 3 * trialElections
const callMs = 1_000
const recheckMs = 25

export class OwnVote {
  readonly #deps: OwnVoteDeps
  readonly #closed = new AbortController()
  readonly #startedAtMs: number
  #readyAtMs: number | undefined
  #hasResigned = false
  #hasVotedInStop = false
  #isPublishing = false

  constructor(deps: OwnVoteDeps) {
    this.#deps = deps
    this.#startedAtMs = deps.clock.now()
    if (deps.isPromoted) this.#readyAtMs = this.#startedAtMs
  }

  get hasResigned(): boolean {
    return this.#hasResigned
  }

  /** True if this manager has been a voter at any time since it resigned. */
  get hasVotedInStop(): boolean {
    return this.#hasVotedInStop
  }

  /** True once this manager's own tables have all that it has to tell. */
  get isRecorded(): boolean {
    return this.#nextReport() === undefined
  }

  /** Keeps this manager's record up to date, which also replaces what the previous process left. Returns a function that stops this. */
  start(): () => void {
    const unsubscribe = this.#deps.store.onChange((changes) => {
      if (changes.length === 0 || changes.some(({ kind }) => kind === 'node' || kind === 'cluster')) this.#publishIfStale()
    })
    // Replaying the log reports no change.
    const unobserve = this.#deps.raft.observe((event) => {
      if (event.type === 'conf') this.#noteVote(event.conf)
      this.#publishIfStale()
    })
    return () => {
      unsubscribe()
      unobserve()
      this.#closed.abort()
    }
  }

  /** Tells the leader that this manager is stopping, and retries in the background. The leader decides about the vote. */
  resign(): void {
    this.#hasResigned = true
    this.#noteVote(this.#deps.raft.status().conf)
    this.#publishIfStale()
  }

  /** Has the leader write this manager's stop to the log again. Resolves once that is committed, and rejects otherwise. */
  repeatStop(): Promise<void> {
    return this.#send(true)
  }

  #noteVote(conf: ConfState): void {
    this.#hasVotedInStop ||= this.#hasResigned && votersOf(conf).includes(this.#deps.raft.status().id)
  }

  /** Resolves once the leader has no more votes to move for this manager, or after `settleElections`. Never rejects. */
  async settled(signal: AbortSignal): Promise<void> {
    const { clock, raft, logger, electionMs } = this.#deps
    const endMs = clock.now() + settleElections * electionMs
    let index: number | undefined
    while (!signal.aborted && !this.#closed.signal.aborted && !this.#isAlone) {
      if (this.isRecorded) index ??= raft.status().appliedIndex
      if (index !== undefined && (await this.#seesVotesAtRest(index, signal).catch(() => false)) && this.isRecorded) break
      if (clock.now() >= endMs) {
        logger.warn({}, 'this manager started before the voters were updated; check skein node ls before you stop another')
        break
      }
      await pause(clock, recheckMs, signal)
    }
    this.#readyAtMs = clock.now()
    this.#publishIfStale()
  }

  /**
   * A change of voters takes effect where it is applied, and the leader applies it first. If it crashed before another voter knew
   * of the commit, the others would still need its vote. So this manager applies all that the leader has committed.
   */
  async #seesVotesAtRest(index: number, signal: AbortSignal): Promise<boolean> {
    if (!(await this.#askLeader(index))) return false
    await this.#deps.raft.read({ deadlineMs: callMs, signal, isUrgent: true })
    return true
  }

  async #askLeader(index: number): Promise<boolean> {
    const { pool, node, store, raft, desk, facts, leaderNode } = this.#deps
    const leader = store.view().node(leaderNode() ?? '')
    if (leader === undefined) return false
    if (leader.id === node) return desk.isSettled(node, index)
    const ask = (method: 'vote.settled' | 'vote.acknowledged') => pool.call(leader.id, method, index, { deadlineMs: callMs })
    if (supports(pool.link(leader.id)?.version, 'movingVotes')) return boolean(await ask('vote.settled'), 'vote.settled')
    return isSettledUnderLastRelease(
      facts(),
      raft.status().id,
      array(natural)(await ask('vote.acknowledged'), 'vote.acknowledged'),
    )
  }

  /** A lone manager has nothing to decide, and spares itself the writes. */
  get #isAlone(): boolean {
    return this.#deps.facts().records.length < 2
  }

  #nextReport(): boolean | ProcessReport | undefined {
    const { clock, node, pool, store, facts } = this.#deps
    const own = store.view().node(node)
    if (own?.role !== 'manager') return undefined
    const isStopping = this.#hasResigned && (own.isStopping === true || !this.#isAlone)
    const isReady = this.#readyAtMs !== undefined
    const isCurrent = own.process?.instance === pool.instance && (own.process.readyAtMs !== undefined) === isReady
    // The new process comes first, so that the old one's age never counts for a manager that runs again.
    if (!isCurrent && !this.#isAlone && supports(store.view().cluster, 'movingVotes')) {
      const since = (atMs: number): number => Math.round(clock.now() - atMs)
      const ready = this.#readyAtMs !== undefined && { readyForMs: since(this.#readyAtMs) }
      return { instance: pool.instance, managers: facts().own.managers, ageMs: since(this.#startedAtMs), ...ready }
    }
    return (own.isStopping === true) === isStopping ? undefined : isStopping
  }

  #publishIfStale(): void {
    if (!this.#isPublishing && !this.#closed.signal.aborted && !this.isRecorded) void this.#publish()
  }

  async #publish(): Promise<void> {
    const [{ clock, logger, raft }, { signal }] = [this.#deps, this.#closed]
    this.#isPublishing = true
    await Promise.resolve() // a listener of the store must not submit
    for (let report = this.#nextReport(); report !== undefined && !signal.aborted; report = this.#nextReport()) {
      try {
        await this.#send(report)
        await raft.read({ deadlineMs: callMs, signal, isUrgent: true })
      } catch (error) {
        logger.debug({ error: messageOf(error) }, "the leader has not recorded this manager's start or stop")
        await pause(clock, 4 * recheckMs, signal)
      }
    }
    this.#isPublishing = false
  }

  async #send(report: boolean | ProcessReport): Promise<void> {
    const [{ node, pool, desk, leaderNode }, { signal }] = [this.#deps, this.#closed]
    const leader = leaderNode()
    if (leader === undefined) throw new Error('no leader is known')
    if (leader === node)
      await (typeof report === 'boolean' ? desk.recordStopping(node, report) : desk.recordProcess(node, report))
    else
      await pool.call(leader, typeof report === 'boolean' ? 'vote.stopping' : 'vote.process', report, {
        deadlineMs: callMs,
        signal,
      })
  }
}
