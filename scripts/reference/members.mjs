// The members of a class or an interface that the reference shows.
import ts from 'typescript'
import { nodesIn } from './program.mjs'

export function membersOf(declarations) {
  return declarations.flatMap((each) => [...(each.members ?? [])]).filter(isPublic)
}

/** The members of an object type that `member` declares in place. If none has a comment, the comment of `member` covers them. */
export function innerMembersOf(member) {
  const inner = nodesIn(member).filter(
    (node) => node !== member && ts.isTypeElement(node) && ts.findAncestor(node.parent, isMember) === member,
  )
  return inner.some((each) => nodesIn(each).some((node) => node.jsDoc !== undefined)) ? inner : []
}

export function nameOf(member) {
  if (ts.isIndexSignatureDeclaration(member)) return `[${member.parameters[0].getText()}]`
  return member.name?.getText() ?? (ts.isCallSignatureDeclaration(member) ? 'call' : 'constructor')
}

function isMember(node) {
  return ts.isTypeElement(node) || ts.isClassElement(node)
}

function isPublic(member) {
  return (
    !nameOf(member).startsWith('#') && !(ts.getCombinedModifierFlags(member) & ts.ModifierFlags.NonPublicAccessibilityModifier)
  )
}
