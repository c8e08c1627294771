import type { Finding, Property } from './report.js'

/** Unwinds the student's code and the scenario. One instance serves all runs, because a stack trace is costly. */
export const runEnded = new Error('the grader has ended this run')

/**
 * What went wrong in one run. A broken rule does not end the run, so that the story can go on to the damage.
 * The ending is recorded before it is thrown, because the student's code may catch it.
 */
export class Findings {
  mistake: Finding | undefined
  ending: Finding | undefined
  readonly #endsAtMistake: boolean

  constructor(endsAt: 'mistake' | 'damage') {
    this.#endsAtMistake = endsAt === 'mistake'
  }

  brokeRule(property: Property, message: string): void {
    if (this.#endsAtMistake) this.end(property, message)
    this.mistake ??= { property, message }
  }

  end(property: Property, message: string): never {
    this.ending ??= { property, message }
    throw runEnded
  }
}
