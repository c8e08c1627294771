/**
 * Builds the summary that `npm run pairs` prints. It counts the cases that passed, failed or hit a known bug, and how many used
 * each expected rejection and each exception (a rule that tolerates an invariant violation).
 */
import { usageLines } from '../../support/exceptions.js'
import { exceptions, type Rule } from './exceptions.js'
import type { CaseResult } from './play.js'
import { type ExpectedRejection, expectedRejections } from './rejections.js'

export class Report {
  readonly #counts = { passed: 0, knownBugs: 0, failed: 0 }
  readonly #uses = new Map<Rule | ExpectedRejection, number>()

  get hasFailed(): boolean {
    return this.#counts.failed > 0
  }

  get cases(): number {
    return this.#counts.passed + this.#counts.knownBugs + this.#counts.failed
  }

  add(played: CaseResult): void {
    // `met` lists the exceptions that applied, and `broken` is the violation that failed the case, if any.
    for (const each of new Set([...played.met, ...played.rejections])) this.#uses.set(each, this.#usesOf(each) + 1)
    if (played.broken !== undefined) this.#counts.failed++
    else if (played.met.some(({ knownIssue }) => knownIssue !== undefined)) this.#counts.knownBugs++
    else this.#counts.passed++
  }

  *lines(): Generator<string> {
    // For a single case, omit the entries that it did not use.
    const isVisible = (each: Rule | ExpectedRejection): boolean => this.cases > 1 || this.#uses.has(each)
    if (expectedRejections.some(isVisible)) yield '\nExpected refusals'
    for (const each of expectedRejections.filter(isVisible))
      yield `${String(this.#usesOf(each)).padStart(6)}  ${each.reason}: ${each.when}`
    yield* usageLines(exceptions.filter(isVisible), (rule) => this.#usesOf(rule))
    const { passed, knownBugs, failed } = this.#counts
    yield `\n${this.cases} cases: ${passed} passed, ${failed} failed, ${knownBugs} met a known bug`
  }

  #usesOf(each: Rule | ExpectedRejection): number {
    return this.#uses.get(each) ?? 0
  }
}
