/**
 * Checks Raft's safety properties during a run of the Raft lab (an interactive teaching page), by comparing each server's state
 * before and after every event.
 */
import { commonLength, type LogCell, type ServerView } from './server.js'

/** The guarantees of the thesis's figure 3.2, and that of its §6.4 for reads. */
export const safetyProperties = {
  'Election Safety': 'A term has at most one leader.',
  'Leader Append-Only': 'A leader only adds to its log.',
  'Log Matching': 'Same index and term: same log up to there.',
  'Leader Completeness': 'Later leaders hold all committed entries.',
  'State Machine Safety': 'All apply the same entry at an index.',
  'Linearizable Reads': 'A read sees every completed write.',
}

export type SafetyProperty = keyof typeof safetyProperties

export function brokenText(property: SafetyProperty): string {
  return `${property} ${property === 'Linearizable Reads' ? 'are' : 'is'} broken`
}

/** Checks the properties against the whole history of a run. The client checks its own reads. */
export class SafetyChecker {
  /** The first violation of each property. */
  readonly broken = new Map<SafetyProperty, string>()
  readonly #leaderOfTerm = new Map<number, number>()
  /** For each index and term: the command and the preceding term. If these always agree, so do whole prefixes, by induction. */
  readonly #entries = new Map<string, string>()
  readonly #committed: LogCell[] = []
  readonly #committedInTerm: number[] = []
  #applied: readonly LogCell[] = []

  /** Compares one server's state before and after an event, and records any newly committed entries. */
  observe(was: ServerView, now: ServerView): void {
    if (now.role === 'leader') this.#checkLeader(was, now)
    if (now.log !== was.log) this.#checkMatching(now, commonLength(was.log, now.log))
    if (now.applied !== was.applied) this.#checkApplied(now)
    for (const cell of now.log.slice(this.#committed.length, now.commit)) {
      this.#committed.push(cell)
      this.#committedInTerm.push(now.term)
    }
  }

  report(property: SafetyProperty, how: string): void {
    if (!this.broken.has(property)) this.broken.set(property, how)
  }

  #checkLeader(was: ServerView, { id, term, log }: ServerView): void {
    const first = this.#leaderOfTerm.get(term) ?? id
    this.#leaderOfTerm.set(term, first)
    if (first !== id) this.report('Election Safety', `S${first} and S${id} both won term ${term}.`)
    const retained = commonLength(was.log, log)
    if (was.role === 'leader' && retained < was.log.length)
      this.report('Leader Append-Only', `S${id} removed its entry ${retained + 1}.`)
    const matching = commonLength(this.#committed, log)
    // The first committed entry that this leader lacks is a violation only if it was committed in an earlier term.
    if (term > (this.#committedInTerm[matching] ?? Infinity))
      this.report(
        'Leader Completeness',
        `S${id} leads term ${term} without committed entry ${matching + 1} (${this.#committed[matching]!.text}).`,
      )
  }

  #checkMatching({ log }: ServerView, from: number): void {
    for (let at = from; at < log.length; at++) {
      const name = `entry ${at + 1} of term ${log[at]!.term}`
      const content = `${log[at]!.text} after ${log[at - 1]?.term}`
      if ((this.#entries.get(name) ?? content) !== content) this.report('Log Matching', `Two different logs have ${name}.`)
      this.#entries.set(name, content)
    }
  }

  #checkApplied({ id, applied }: ServerView): void {
    const same = commonLength(this.#applied, applied)
    if (same === this.#applied.length) this.#applied = applied
    else if (same < applied.length)
      this.report(
        'State Machine Safety',
        `S${id} applied ${applied[same]!.text} as entry ${same + 1}, and another server applied ${describeOther(this.#applied[same]!, applied[same]!)}.`,
      )
  }
}

function describeOther(other: LogCell, own: LogCell): string {
  return other.text === own.text ? `that of term ${other.term}` : other.text
}
