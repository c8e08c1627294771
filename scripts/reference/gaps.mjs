// Finds what the doc comments of the public API leave out: descriptions, and the examples and errors of the main calls.
import ts from 'typescript'
import { completeEntries } from './areas.mjs'
import { innerMembersOf, membersOf, nameOf } from './members.mjs'
import { commentOf } from './program.mjs'

/** Every export needs a description. In the complete entries, so do all members, and the unexported types on their pages. */
export function missingDescriptions(items) {
  return items.flatMap(({ name, declarations, exports, area }) => {
    const isComplete = [area, ...exports].some(({ entry }) => completeEntries.includes(entry))
    const own = (isComplete || exports.length > 0) && !isDescribed(declarations) ? [name] : []
    const members = isComplete ? undescribed(name, membersOf(declarations)) : []
    return [...own, ...members].map((path) => `${path} has no description`)
  })
}

function undescribed(owner, members) {
  return [...new Set(members.map(nameOf))].flatMap((name) => {
    const [path, overloads] = [`${owner}.${name}`, members.filter((each) => nameOf(each) === name)]
    const inner = overloads.filter((each) => !ts.isFunctionLike(each)).flatMap(innerMembersOf)
    return [...(isDescribed(overloads) ? [] : [path]), ...undescribed(path, inner)]
  })
}

function isDescribed(declarations) {
  return declarations.some((each) => commentOf(each).text !== '')
}

/** Each call needs an `@example`, and a `@throws` that names error codes which exist, or begins with "Never". */
export function gapsOfCalls(items, calls) {
  const codes = membersOf(items.find(({ name }) => name === 'ErrorDetail').declarations).map(nameOf)
  return calls.flatMap((call) => {
    const declarations = declarationsOf(items, call)
    if (declarations.length === 0) return [`${call} is not part of the API`]
    const tags = declarations.flatMap((each) => commentOf(each).tags)
    const throws = tags.filter(({ name }) => name === 'throws').map(({ text }) => text)
    const named = throws.join(' ').match(/\bERR_SKEIN_\w+/g) ?? []
    return [
      ...(tags.some(({ name }) => name === 'example') ? [] : [`${call} has no @example`]),
      ...(named.length > 0 || throws.some((text) => /^Never\b/.test(text)) ? [] : [`${call} names no error code in @throws`]),
      ...named.filter((code) => !codes.includes(code)).map((code) => `${call} names ${code}, which is not an error code`),
    ]
  })
}

function declarationsOf(items, call) {
  const [owner, member] = call.split('.')
  const declarations = items
    .filter(({ name, exports }) => name === owner && exports.some(({ entry }) => completeEntries.includes(entry)))
    .flatMap((item) => item.declarations)
  return member === undefined ? declarations : membersOf(declarations).filter((each) => nameOf(each) === member)
}
