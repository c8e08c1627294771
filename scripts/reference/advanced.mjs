// Decides what leaves the ordinary pages of the reference, so that they teach one way for each job.
import { innerMembersOf, membersOf, nameOf } from './members.mjs'
import { commentOf } from './program.mjs'

/** The name of the page that lists the advanced parts of the API. */
export const advancedPage = 'advanced'

/** The `@advanced` tag of an export or a member. A tag on one overload covers all. */
export function markOf(declarations) {
  return declarations.flatMap((each) => commentOf(each).tags).find(({ name }) => name === 'advanced')
}

/** The members of an item that have such a tag, as `{ name, declarations }`. The name begins with the item's. */
export function markedMembersOf(item) {
  const members = membersOf(item.declarations)
  return [...new Set(members.map(nameOf))]
    .map((name) => ({ name: `${item.name}.${name}`, declarations: members.filter((each) => nameOf(each) === name) }))
    .filter(({ declarations }) => markOf(declarations) !== undefined)
}

/**
 * Finds the items for the advanced page: those with a tag, and the types that only tagged items and members lead to.
 * Maps each item to the tagged exports and members that need it.
 * @param usesOf Gives the items that some declarations refer to, without those inside the nodes of its second argument.
 */
export function advancedItems(items, usesOf) {
  const isMarked = (item) => markOf(item.declarations) !== undefined
  const ordinaryUses = new Map(
    items.map((item) => {
      const skipped = markedMembersOf(item).flatMap(({ declarations }) => declarations)
      return [item, usesOf(item.declarations, skipped).filter((used) => !isMarked(used))]
    }),
  )
  const reachedFrom = (starts) => {
    const reached = new Set(starts)
    for (const item of reached) for (const used of ordinaryUses.get(item)) reached.add(used)
    return reached
  }

  const neededBy = new Map(items.filter(isMarked).map((item) => [item, []]))
  const members = items.flatMap((item) => markedMembersOf(item).map((member) => ({ ...member, owner: item })))
  for (const marked of [...items.filter(isMarked), ...members])
    for (const item of reachedFrom(usesOf(marked.declarations, []).filter((used) => !isMarked(used))))
      neededBy.set(item, [...(neededBy.get(item) ?? []), marked])

  // An exported function, class or constant is useful by itself, so only its own tag moves it.
  const isValue = ({ kind, exports }) => exports.length > 0 && kind !== 'interface' && kind !== 'type'
  const ordinary = reachedFrom(items.filter((item) => !isMarked(item) && (isValue(item) || !neededBy.has(item))))
  return new Map([...neededBy].filter(([item]) => !ordinary.has(item)))
}

/** A tag must say what to use instead, and stand where the reference can move it: on an export or on one of its members. */
export function gapsOfMarks(items) {
  const nestedIn = (member) => innerMembersOf(member).flatMap((each) => [each, ...nestedIn(each)])
  return items.flatMap((item) => [
    ...[item, ...markedMembersOf(item)]
      .filter(({ declarations }) => markOf(declarations)?.text === '')
      .map(({ name }) => `${name} does not say in @advanced what to use instead`),
    ...item.declarations
      .flatMap((declaration) => (declaration.members === undefined ? [declaration] : membersOf([declaration])))
      .flatMap(nestedIn)
      .filter((member) => markOf([member]) !== undefined)
      .map((member) => `${item.name} tags ${nameOf(member)} inside an object type; give that type a name`),
  ])
}
