/**
 * Tracks the health of the members of a Raft group on its leader. The autopilot uses it to decide which learners (non-voting
 * members) to promote, and which voters are dead.
 */
import type { ConfState, RaftId } from '../core/index.js'
import type { AutopilotView, MemberHealth } from './plan.js'

/** What a leader sees at one moment. */
export interface LeaderObservation {
  readonly self: RaftId
  readonly term: number
  readonly conf: ConfState
  readonly commitIndex: number
  /** By member, the highest log index that it has acknowledged. */
  readonly progress: ReadonlyMap<RaftId, { readonly match: number }>
  /** When this process last received a message from the member; undefined if never. */
  heardAtMs(id: RaftId): number | undefined
}

/** Tracks, for one leader term, when each member last responded and since when it has been caught up. Pure. */
export class MemberHealthTracker {
  readonly #lagEntriesMax: number
  readonly #lateMs: number
  #term = 0
  #checkedAtMs = Number.NEGATIVE_INFINITY
  /** Silence before this time does not count against a member, because this peer was stalled or not yet the leader. */
  #listeningSinceMs = 0
  /** When each member first appeared in the configuration. Earlier silence does not count against the member. */
  readonly #memberSinceMs = new Map<RaftId, number>()
  readonly #caughtUpSinceMs = new Map<RaftId, number>()

  /** @param lateMs A longer gap between calls to `update` means that this process stalled and may have unread messages. */
  constructor({ lagEntriesMax, lateMs }: { readonly lagEntriesMax: number; readonly lateMs: number }) {
    this.#lagEntriesMax = lagEntriesMax
    this.#lateMs = lateMs
  }

  /** Call at every inspection while this peer leads, in time order. */
  update({ self, term, conf, commitIndex, progress, heardAtMs }: LeaderObservation, nowMs: number): AutopilotView {
    if (term !== this.#term || nowMs - this.#checkedAtMs > this.#lateMs) {
      if (term !== this.#term) this.#caughtUpSinceMs.clear()
      this.#term = term
      this.#listeningSinceMs = nowMs
    }
    this.#checkedAtMs = nowMs
    const members = new Map<RaftId, MemberHealth>()
    for (const id of [...conf.voters, ...conf.learners]) {
      if (id === self) continue
      const match = progress.get(id)?.match ?? 0
      // A member that has acknowledged nothing is not caught up, however short the log is.
      const isCaughtUp = match > 0 && match + this.#lagEntriesMax >= commitIndex
      if (!isCaughtUp) this.#caughtUpSinceMs.delete(id)
      else if (!this.#caughtUpSinceMs.has(id)) this.#caughtUpSinceMs.set(id, nowMs)
      const memberSinceMs = this.#memberSinceMs.get(id) ?? nowMs
      this.#memberSinceMs.set(id, memberSinceMs)
      members.set(id, {
        heardAtMs: Math.max(heardAtMs(id) ?? 0, memberSinceMs, this.#listeningSinceMs),
        caughtUpSinceMs: this.#caughtUpSinceMs.get(id),
      })
    }
    for (const times of [this.#memberSinceMs, this.#caughtUpSinceMs]) {
      for (const id of times.keys()) if (!members.has(id)) times.delete(id)
    }
    return { self, conf, members }
  }
}
