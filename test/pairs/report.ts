/** Counts the ends of many cases, and groups them by their words. */
import { type Case, formatCase } from './case.js'
import type { Played } from './play.js'

const headings = ['Refusals', 'Exceptions', 'Left waiting', 'Broken promises'] as const
type Heading = (typeof headings)[number]
/** The file of failures has all cases. */
const shownMax = 8

export class Report {
  readonly #counts = { passed: 0, failed: 0, refusals: 0 }
  /** The cases, by heading and words. */
  readonly #groups = new Map(headings.map((heading) => [heading, new Map<string, string[]>()]))

  get hasFailed(): boolean {
    return this.#counts.failed > 0
  }

  get cases(): number {
    return this.#counts.passed + this.#counts.failed
  }

  add(given: Case, { broken, met, refusals, waits }: Played): void {
    const note = (heading: Heading, words: string): void => {
      const group = this.#groups.get(heading)
      group?.set(words, [...(group.get(words) ?? []), formatCase(given)])
    }
    for (const words of refusals) note('Refusals', general(words))
    for (const words of waits) note('Left waiting', general(words))
    for (const rule of met) note('Exceptions', rule.name)
    if (broken !== undefined) note('Broken promises', `${broken.promise}: ${general(broken.text)}`)
    this.#counts.refusals += refusals.length
    if (broken !== undefined) this.#counts.failed++
    else this.#counts.passed++
  }

  *lines(): Generator<string> {
    for (const [heading, groups] of this.#groups) {
      if (groups.size > 0) yield `\n${heading}`
      for (const [words, cases] of [...groups].sort(([a], [b]) => a.localeCompare(b))) {
        yield `${String(cases.length).padStart(6)}  ${words}`
        for (const text of cases.slice(0, heading === 'Broken promises' ? shownMax : 1)) yield `          ${text}`
      }
    }
    const { passed, failed, refusals } = this.#counts
    yield `\n${this.cases} cases: ${passed} passed, ${failed} failed; ${refusals} refusals`
  }
}

/** The first line, without the ids and numbers that differ from case to case. */
function general(text: string): string {
  return text
    .replace(/\n.*/s, '')
    .replace(/\b(?=[a-z]*\d)[a-z\d]{12,}\b/g, 'ID')
    .replace(/(\bv|\bh|slot |version |web\.)\d+/g, '$1N')
}
