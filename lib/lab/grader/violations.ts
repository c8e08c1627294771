/**
 * Records the failures in one grader run of a student's Raft. A "mistake" is the first broken rule, such as voting twice.
 * "Damage" is a resulting safety violation, such as two leaders in one term.
 */
import type { GradedProperty, RuleViolation } from './report.js'

/** Unwinds the student's code and the scenario. One instance serves all runs, because a stack trace is costly. */
export const runEnded = new Error('the grader has ended this run')

/**
 * Unless `endsAt` is `mistake`, a broken rule does not end the run, so that the report can show the damage. `ending` is the
 * violation that ended the run. It is recorded before `runEnded` is thrown, because the student's code may catch that.
 */
export class RunViolations {
  mistake: RuleViolation | undefined
  ending: RuleViolation | undefined
  readonly #endsAtMistake: boolean
  readonly #knownCause: string | undefined

  /** @param knownCause Replaces all advice, which is only inferred from messages. */
  constructor(endsAt: 'mistake' | 'damage', knownCause?: string) {
    this.#endsAtMistake = endsAt === 'mistake'
    this.#knownCause = knownCause
  }

  /** @param advice Give it only if the run points at one cause. Advice for another mistake is worse than none. */
  brokeRule(property: GradedProperty, message: string, advice?: string): void {
    if (this.#endsAtMistake) this.end(property, message, advice)
    this.mistake ??= { property, message: this.#advised(message, advice) }
  }

  end(property: GradedProperty, message: string, advice?: string): never {
    // After a broken rule, the damage needs no cause of its own.
    this.ending ??= { property, message: this.mistake === undefined ? this.#advised(message, advice) : message }
    throw runEnded
  }

  #advised(message: string, advice: string | undefined): string {
    return [message, this.#knownCause ?? advice].filter(Boolean).join('. ')
  }
}
