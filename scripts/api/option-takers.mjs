// Finds the public functions that take options: an object of skein's own with an optional member, which a typo would leave unset.
import ts from 'typescript'
import { targetOf } from '../reference/catalogue.mjs'
import { entries } from '../reference/program.mjs'
import { identityOf, isExternal, isOptional, isOwnObject, isPublic, membersOf, variantsOf } from './shapes.mjs'

/**
 * One record for each such parameter.
 * - `name`: `createPeer` for an export, `Raft.apply` for a member, and `new RawNode` for a constructor.
 * - `position`: the parameter's index. `isList`: it is a list, whose items hold the options.
 * - `options`: the names of its members. `nested`: the same for each member that holds options itself.
 */
export function optionTakers(program) {
  const checker = program.getTypeChecker()
  const found = new Map()
  const seen = new Set()

  /** Visits what skein supplies: exports, their members and results, and the arguments of the user's callbacks. */
  function visit(whole, name) {
    for (const type of variantsOf(constraintOf(whole))) {
      if (seen.has(type)) continue
      const identity = type.symbol?.flags & ts.SymbolFlags.Class ? (type.target ?? type) : identityOf(type)
      const isNew = !seen.has(identity)
      seen.add(type).add(identity)
      if (type.objectFlags & ts.ObjectFlags.Reference) for (const each of checker.getTypeArguments(type)) visit(each, name)
      if (!isNew || !isOwnObject(type)) continue
      for (const member of membersOf(type).values()) visitSymbol(member)
      for (const signature of type.getCallSignatures()) visitSignature(signature, name)
      for (const signature of type.getConstructSignatures()) visitSignature(signature, `new ${name}`)
    }
  }

  function visitSignature(signature, name) {
    if (!isPublic(signature.declaration)) return
    for (const [position, parameter] of signature.parameters.entries()) {
      const type = checker.getTypeOfSymbol(parameter)
      const item = variantsOf(type)
        .find((each) => checker.isArrayType(each))
        ?.getNumberIndexType()
      const isList = item !== undefined && optionsOf(type).size === 0
      const members = optionsOf(isList ? item : type)
      for (const each of [type, ...members.values()].flatMap(variantsOf))
        for (const callback of isOwnObject(each) ? each.getCallSignatures() : [])
          for (const argument of callback.parameters) visit(checker.getTypeOfSymbol(argument), name)
      if (members.size === 0) continue
      const nested = [...members].map(([option, each]) => [option, [...optionsOf(each).keys()]])
      found.set(`${name} ${position}`, {
        name,
        position,
        isList,
        options: [...new Set([...(found.get(`${name} ${position}`)?.options ?? []), ...members.keys()])],
        nested: Object.fromEntries(nested.filter(([, options]) => options.length > 0)),
      })
    }
    visit(signature.getReturnType(), name)
  }

  /** The type of each option by its name. Empty unless a member is optional, because a missing required one is noticed. */
  function optionsOf(whole) {
    const members = variantsOf(constraintOf(whole))
      .filter((type) => isOwnObject(type) && !isBranded(type))
      .flatMap((type) => [...membersOf(type)])
    return new Map(
      members.some(([, each]) => isOptional(each)) ? members.map(([key, each]) => [key, checker.getTypeOfSymbol(each)]) : [],
    )
  }

  function visitSymbol(symbol) {
    const declaration = symbol.declarations?.find((each) => !isExternal(each))
    if (declaration !== undefined) visit(checker.getTypeOfSymbol(symbol), pathOf(declaration))
  }

  for (const file of entries.values())
    for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file))))
      visitSymbol(targetOf(checker, symbol))
  return [...found.values()]
}

/** True for a type such as `string & {}`. */
function isBranded(type) {
  return type.isIntersection() && type.types.some(({ flags }) => !(flags & ts.TypeFlags.Object))
}

function constraintOf(type) {
  return type.isTypeParameter() ? (type.getConstraint() ?? type) : type
}

function pathOf(node) {
  return ts.isSourceFile(node) ? '' : [pathOf(node.parent), node.name?.text].filter(Boolean).join('.')
}
