/**
 * Protects the SWIM failure detector from unreliable members. An accusation is one member's report that another has failed, and
 * the accused refutes it by showing that it is alive.
 */
import type { NodeId } from '../../base/ids.js'

/** An accuser that wrongly accuses this many members within `windowMs` is ignored. */
const wrongMax = 5
const windowMs = 60_000
const accusersMax = 1024

interface AccuserRecord {
  /** The members wrongly accused, with the time of each refutation. */
  readonly wrong: Map<NodeId, number>
  ignoredUntilMs: number
}

/**
 * Tracks false accusations. A member with a faulty network accuses every member that it cannot reach. After several refutations
 * its accusations are ignored until it has been quiet for a while.
 * @see consul#5928, where one such member destabilised the whole group
 */
export class Credibility {
  readonly #accusers = new Map<NodeId, AccuserRecord>()

  isIgnored(accuser: NodeId, nowMs: number): boolean {
    return (this.#accusers.get(accuser)?.ignoredUntilMs ?? 0) > nowMs
  }

  /** Records that `subject` refuted an accusation of being unresponsive. */
  refuted(accuser: NodeId, subject: NodeId, nowMs: number): void {
    const record = this.#accusers.get(accuser) ?? { wrong: new Map<NodeId, number>(), ignoredUntilMs: 0 }
    // Entries are oldest first, so expiry can stop at the first recent entry.
    for (const [id, atMs] of record.wrong) {
      if (nowMs - atMs <= windowMs) break
      record.wrong.delete(id)
    }
    record.wrong.delete(subject)
    record.wrong.set(subject, nowMs)
    if (record.wrong.size >= wrongMax) record.ignoredUntilMs = nowMs + windowMs
    if (this.#accusers.size < accusersMax || this.#accusers.has(accuser)) this.#accusers.set(accuser, record)
  }

  prune(nowMs: number): void {
    for (const [accuser, { wrong, ignoredUntilMs }] of this.#accusers) {
      const isOld = [...wrong.values()].every((atMs) => nowMs - atMs > windowMs)
      if (isOld && ignoredUntilMs <= nowMs) this.#accusers.delete(accuser)
    }
  }
}
