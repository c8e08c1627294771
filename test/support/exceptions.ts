/**
 * The allowlists of the pairwise tests and of the drill, the fault-injection test. An exception here is a tolerated anomaly, not
 * a thrown error.
 */

/** An anomaly that does not fail a run. It is either unavoidable, or an open bug. */
export type Exception = { readonly name: string } & (
  | {
      /** Why no orchestrator could do better. */
      readonly why: string
      readonly knownIssue?: undefined
    }
  | {
      /** The bug's heading in `docs/reference/known-issues.md`. Remove both together. */
      readonly knownIssue: string
    }
)

/** The report's lines on how often each exception was used. Known bugs have a section of their own. */
export function* usageLines<Each extends Exception>(all: readonly Each[], countOf: (each: Each) => number): Generator<string> {
  const sections = {
    Exceptions: all.filter(({ knownIssue }) => knownIssue === undefined),
    'Known bugs': all.filter(({ knownIssue }) => knownIssue !== undefined),
  }
  for (const [heading, members] of Object.entries(sections)) {
    if (members.length > 0) yield `\n${heading}`
    for (const each of members) yield `${String(countOf(each)).padStart(6)}  ${each.name}`
  }
}
