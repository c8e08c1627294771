/**
 * Minimises a failing case of the pairwise tests. A case is a list of groups of overlapping steps, so it is simplified by
 * dropping a step or splitting a group.
 */
import { type Case, seedOf } from './case.js'

/** Returns a case that still fails, but would pass if any one step or overlap were removed. */
export async function shrink(failing: Case, fails: (simpler: Case) => Promise<boolean>): Promise<Case> {
  for (const groups of simplerGroups(failing.groups)) {
    const simpler = { ...failing, groups: groups.filter(({ length }) => length > 0), seed: seedOf(failing) }
    if (simpler.groups.length > 0 && (await fails(simpler))) return await shrink(simpler, fails)
  }
  return failing
}

function* simplerGroups(groups: Case['groups']): Generator<Case['groups']> {
  for (const [at, group] of groups.entries()) {
    const instead = (...others: Case['groups']) => [...groups.slice(0, at), ...others, ...groups.slice(at + 1)]
    for (const step of group.keys()) yield instead(group.filter((_, other) => other !== step))
    for (let step = 1; step < group.length; step++) yield instead(group.slice(0, step), group.slice(step))
  }
}
