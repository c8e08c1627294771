/**
 * Tracks, on the Raft leader, which members keep up. One test covers a crash, a partition, a hung disk and a log that is still
 * being copied: a member must respond, and store what was committed, within a time limit. Pure.
 */

export interface LeaderSight {
  readonly term: number
  readonly commitIndex: number
  /** By Raft id, for every member: the highest log index that it has stored. */
  readonly progress: ReadonlyMap<number, { readonly match: number }>
  /** When this process last received a message from the member. */
  heardAtMs(id: number): number | undefined
}

/** A member passes a check by sending a message after `atMs`, and by storing the log up to `index`. */
export interface Check {
  readonly atMs: number
  readonly index: number
}

/** `unproven`: it has not passed a check by this leader yet, and its time is not over. */
export type Presence = 'present' | 'unproven' | 'absent'

export function hasPassed({ progress, heardAtMs }: LeaderSight, id: number, { atMs, index }: Check): boolean {
  return (heardAtMs(id) ?? Number.NEGATIVE_INFINITY) >= atMs && (progress.get(id)?.match ?? 0) >= index
}

export class PresenceTracker {
  readonly #limitMs: number
  readonly #members = new Map<number, { check: Check; presence: Presence }>()
  #term = 0
  #updatedAtMs = Number.NEGATIVE_INFINITY

  constructor(limitMs: number) {
    this.#limitMs = limitMs
  }

  /** Call several times within the limit. */
  update(sight: LeaderSight, nowMs: number): void {
    if (sight.term !== this.#term) this.#members.clear()
    // A leader that was stalled may have unread responses, so that time does not count against the members.
    const wasStalled = nowMs - this.#updatedAtMs > this.#limitMs / 2
    this.#term = sight.term
    this.#updatedAtMs = nowMs
    for (const id of this.#members.keys()) if (!sight.progress.has(id)) this.#members.delete(id)
    const next = { atMs: nowMs, index: sight.commitIndex }
    for (const id of sight.progress.keys()) {
      const member = this.#members.get(id) ?? { check: next, presence: 'unproven' }
      this.#members.set(id, member)
      if (wasStalled && member.presence !== 'absent') member.check = next
      const isLate = nowMs - member.check.atMs >= this.#limitMs
      if (!hasPassed(sight, id, member.check)) {
        if (isLate) member.presence = 'absent'
        continue
      }
      // A member that passes late has to pass the next check in time.
      if (!isLate) member.presence = 'present'
      member.check = next
    }
  }

  /** A manager that Raft does not know yet is absent. */
  of(id: number): Presence {
    return this.#members.get(id)?.presence ?? 'absent'
  }

  /** For how long this leader has waited for the member. */
  waitedMs(id: number, nowMs: number): number {
    return nowMs - (this.#members.get(id)?.check.atMs ?? nowMs)
  }
}
