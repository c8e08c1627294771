/**
 * Keeps the quorum safe while managers are replaced one by one, as in a rolling deploy of an app that embeds skein. A starting
 * manager waits until it is a Raft voter. A stopping manager tells the leader at once, so that the leader can demote it.
 */

import { messageOf } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { array, natural } from '../../../base/wire/decode.js'
import { supports } from '../../../model/capabilities.js'
import { levelOf } from '../../../model/level.js'
import type { Node } from '../../../model/nodes/node.js'
import type { FeatureDeps } from '../feature-list.js'
import { isVoteSettled } from './votes.js'

interface OwnVoteDeps extends Pick<FeatureDeps, 'clock' | 'logger' | 'node' | 'pool' | 'raft' | 'store' | 'leaderNode'> {
  /**
   * The number of voters above which absent managers lose their vote. Undefined without the `expect` option, which says how many
   * managers the cluster should have.
   */
  floor(): number | undefined
  /** True if only a fixed number of managers vote, so that this one may never get a vote. */
  readonly hasStandbys: boolean
}

/** The longest time that a start waits for its vote. */
export const settleWithinMs = 10_000
const callMs = 1_000
const recheckMs = 25

/** Whether a stopping manager sets `Node.isStopping`. Without `expect`, a manager with a directory always keeps its vote. */
export function announcesStop(own: Pick<Node, 'isEphemeral'>, floor: number | undefined, level: number): boolean {
  return supports(level, 'earlyResignation') && (floor !== undefined || own.isEphemeral === true)
}

export class OwnVote {
  readonly #deps: OwnVoteDeps
  readonly #closed = new AbortController()
  #hasResigned = false
  #isAnnounced = false
  #isPublishing = false

  constructor(deps: OwnVoteDeps) {
    this.#deps = deps
  }

  /** What `Node.isStopping` should be for this manager. */
  get isStopping(): boolean {
    const { store, node, floor } = this.#deps
    const own = this.#hasResigned ? store.view().node(node) : undefined
    return own !== undefined && (this.#isAnnounced || announcesStop(own, floor(), levelOf(store.view().cluster)))
  }

  /**
   * Keeps `Node.isStopping` up to date, which also clears a flag that the previous process left. Returns a function that stops
   * this.
   */
  start(): () => void {
    const unsubscribe = this.#deps.store.onChange(() => this.#publishIfStale())
    this.#publishIfStale()
    return () => {
      unsubscribe()
      this.#closed.abort()
    }
  }

  /** Tells the leader that this manager is stopping, and retries in the background. The leader decides about the vote. */
  resign(): void {
    this.#hasResigned = true
    this.#publishIfStale()
  }

  /**
   * Sets `Node.isStopping` also on a manager that keeps its vote, so that the others do not count on it. Needs the capability
   * `earlyResignation`.
   */
  announceStop(): void {
    this.#isAnnounced = true
    this.resign()
  }

  /**
   * Resolves once this manager votes and any voters that it replaces are demoted, or after `settleWithinMs`. Never rejects.
   * @param isNew False after a restart.
   */
  async settled(isNew: boolean, signal: AbortSignal): Promise<void> {
    const { clock, raft, logger, hasStandbys } = this.#deps
    const [floor, { id, conf }] = [this.#deps.floor(), raft.status()]
    if (floor === undefined || hasStandbys || (!isNew && conf.voters.includes(id))) return
    const endMs = clock.now() + settleWithinMs
    const isSettled = (dependable: readonly number[]): boolean => isVoteSettled(id, raft.status().conf.voters, floor, dependable)
    let index: number | undefined
    while (!signal.aborted && !this.#closed.signal.aborted && !isSettled([])) {
      if (clock.now() >= endMs)
        return logger.warn({}, 'this manager started before the voters were updated; check skein node ls before you stop another')
      if (raft.status().conf.voters.includes(id)) index ??= raft.status().appliedIndex
      if (index !== undefined && isSettled(await this.#queryAcknowledged(index).catch(() => []))) return
      await pause(clock, recheckMs, signal)
    }
  }

  /** Handles `vote.stopping`. @throws {SkeinError} as `Store.submit` */
  async record(id: string, isStopping: boolean): Promise<void> {
    const { store } = this.#deps
    if (!supports(store.view().cluster, 'earlyResignation')) return
    await store.submit([{ op: 'node.stopping', id, isStopping }], { by: 'leader', deadlineMs: callMs })
  }

  /** Handles `vote.acknowledged`: the members that have this entry and are not stopping. Empty unless this manager leads. */
  acknowledged(index: number): readonly number[] {
    const { raft, store } = this.#deps
    const { progress } = raft.status()
    return [...store.view().nodes()].flatMap(({ raftId = 0, isStopping }) =>
      !isStopping && (progress.get(raftId)?.match ?? -1) >= index ? [raftId] : [],
    )
  }

  async #queryAcknowledged(index: number): Promise<readonly number[]> {
    const { store, raft, pool, node, leaderNode } = this.#deps
    // An older leader cannot be asked, so a live link has to do.
    if (!supports(store.view().cluster, 'earlyResignation'))
      return [raft.status().id, ...pool.links.flatMap(({ identity }) => store.view().node(identity.node)?.raftId ?? [])]
    const leader = leaderNode()
    if (leader === undefined || leader === node) return this.acknowledged(index)
    return array(natural)(await pool.call(leader, 'vote.acknowledged', index, { deadlineMs: callMs }), 'vote.acknowledged')
  }

  get #isStale(): boolean {
    const own = this.#deps.store.view().node(this.#deps.node)
    return !this.#closed.signal.aborted && own !== undefined && (own.isStopping === true) !== this.isStopping
  }

  #publishIfStale(): void {
    if (!this.#isPublishing && this.#isStale) void this.#publish()
  }

  async #publish(): Promise<void> {
    const [{ clock, logger, node, pool, leaderNode }, { signal }] = [this.#deps, this.#closed]
    this.#isPublishing = true
    await Promise.resolve() // a listener of the store must not submit
    while (this.#isStale) {
      const leader = leaderNode()
      try {
        if (leader === node) await this.record(node, this.isStopping)
        else if (leader !== undefined) await pool.call(leader, 'vote.stopping', this.isStopping, { deadlineMs: callMs, signal })
      } catch (error) {
        logger.debug({ error: messageOf(error) }, 'the leader has not recorded whether this manager is stopping')
      }
      await pause(clock, 4 * recheckMs, signal)
    }
    this.#isPublishing = false
  }
}
