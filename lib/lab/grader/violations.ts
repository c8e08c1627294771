import type { GradedProperty, RuleViolation } from './report.js'

/** Unwinds the student's code and the scenario. One instance serves all runs, because a stack trace is costly. */
export const runEnded = new Error('the grader has ended this run')

/**
 * What went wrong in one run. A broken rule does not end the run, so that the story can go on to the damage.
 * The ending is recorded before it is thrown, because the student's code may catch it.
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
