/** The warnings stored with a release (one deploy of a stack), for clients that follow its progress and for the stack's history. */

import type { Note } from './note.js'
import { type Release, warningBytesMax } from './release.js'

/**
 * The first warnings that fit into a release's record. Those about the cluster (with `about`) come before those about lines of
 * the stack file, because only the record has them.
 */
export function storedWarnings(all: readonly Note[]): { readonly warnings: readonly Note[]; readonly omitted: number } {
  let leftBytes = warningBytesMax
  const warnings = [...all.filter(({ about }) => about !== undefined), ...all.filter(({ about }) => about === undefined)]
    .map(({ path, line, why, file, about }) => ({
      path,
      line,
      why,
      ...(file !== undefined && { file }),
      ...(about && { about }),
    }))
    .filter((note) => {
      leftBytes -= Buffer.byteLength(JSON.stringify(note))
      return leftBytes >= 0
    })
  return { warnings, omitted: all.length - warnings.length }
}

/** Combines the client's warnings with those of the steps that the leader has finished. */
export function warningsOf({ warnings = [], warningsOmitted = 0, run }: Release): readonly Note[] {
  const { steps = [], results = [] } = run ?? {}
  const ofSteps = results.flatMap(({ warning }, at) => {
    const step = steps[at]
    if (step?.type === 'warning') return { about: step.about, why: step.text }
    return warning === undefined ? [] : { about: 'rollout', why: warning }
  })
  const rest = warningsOmitted === 0 ? [] : [{ about: 'rollout', why: `${warningsOmitted} more warnings were not stored` }]
  const added = [...ofSteps, ...rest].filter(({ why }) => !warnings.some((each) => each.why === why))
  // These warnings concern no line of a file, so they get a placeholder location.
  return [...warnings, ...added.map((each) => ({ path: '', line: 1, ...each }))]
}
