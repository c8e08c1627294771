import type { RaftId, RawNode } from '../../core/index.js'

const nobody: readonly RaftId[] = []

/**
 * Tracks, on the Raft leader, the members that the latest commit did not wait for. The others form a quorum, so the next commit
 * needs no straggler either, and the outbox may delay and batch a straggler's appends. If a member of that quorum slows down, a
 * straggler takes its place.
 */
export class Stragglers {
  readonly #node: RawNode
  #commit = 0
  #ids = nobody

  constructor(node: RawNode) {
    this.#node = node
  }

  /** Call after stepping messages. An acknowledgement that arrives after its commit must not clear the straggler. */
  check(): void {
    const { commit, raftState } = this.#node.basicStatus()
    if (raftState !== 'StateLeader') this.#ids = nobody
    else if (commit !== this.#commit) this.#ids = this.#node.behindCommit()
    this.#commit = commit
  }

  has(id: RaftId): boolean {
    return this.#ids.includes(id)
  }
}
