// Finds the functions that users give to skein: callbacks, and the methods of the interfaces that they implement.
import ts from 'typescript'
import { targetOf } from '../reference/catalogue.mjs'
import { entries } from '../reference/program.mjs'
import { isPassedBack } from './passed-back.mjs'
import { identityOf, isExternal, isOwnObject, isPublic, membersOf, variantsOf } from './shapes.mjs'

/** Names such as `WorkOptions.onFailed` for a member, and `Raft.read(look)` for a parameter. */
export function publicCallbacks(program) {
  const checker = program.getTypeChecker()
  const found = new Set()
  const seen = { user: new Set(), skein: new Set() }

  /** `from` is who supplies the value. The other side supplies a function's arguments. */
  function visit(whole, from, declaration) {
    for (const type of variantsOf(whole.isTypeParameter() ? (whole.getConstraint() ?? whole) : whole)) {
      if (from === 'user' && type.getCallSignatures().length > 0) found.add(pathOf(declaration))
      if (seen[from].has(type)) continue
      // A class and its instances share a symbol.
      const identity = type.symbol?.flags & ts.SymbolFlags.Class ? (type.target ?? type) : identityOf(type)
      const isNew = !seen[from].has(identity)
      seen[from].add(type).add(identity)
      if (type.objectFlags & ts.ObjectFlags.Reference)
        for (const argument of checker.getTypeArguments(type)) visit(argument, from, declaration)
      if (isNew && isOwnObject(type)) visitParts(type, from, declaration)
    }
  }

  function visitParts(type, from, declaration) {
    for (const member of membersOf(type).values()) if (from === 'skein' || !isPassedBack(member)) visitSymbol(member, from)
    for (const index of checker.getIndexInfosOfType(type)) visit(index.type, from, declaration)
    for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
      if (!isPublic(signature.declaration)) continue
      for (const parameter of signature.parameters) visitSymbol(parameter, from === 'user' ? 'skein' : 'user')
      visit(signature.getReturnType(), from, declaration)
    }
  }

  function visitSymbol(symbol, from) {
    const declaration = symbol.declarations?.find((each) => !isExternal(each))
    if (declaration !== undefined) visit(checker.getTypeOfSymbol(symbol), from, declaration)
  }

  for (const file of entries.values())
    for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file))))
      visitSymbol(targetOf(checker, symbol), 'skein')
  return [...found].sort()
}

function pathOf(node) {
  if (ts.isSourceFile(node)) return ''
  const [outer, name] = [pathOf(node.parent), node.name?.text]
  if (name === undefined) return outer
  if (ts.isParameter(node)) return `${outer}(${name})`
  return outer === '' ? name : `${outer}.${name}`
}
