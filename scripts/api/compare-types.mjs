// Finds the changes between two sets of declarations that break a user's code.
//
// The compiler's assignability cannot decide this. It accepts a removed option and a narrowed method parameter, and it rejects a
// new kind of event. So this walks both types, and tracks which way values flow:
//   'out'  skein supplies the value. It may gain members and kinds, but must keep all that it promised.
//   'in'   the user supplies it. All that was accepted must still be, and nothing new may be required.
// Parameters reverse the flow, so the argument of a callback is 'out', and the result of a driver's method is 'in'.
import ts from 'typescript'
import { targetOf } from '../reference/catalogue.mjs'
import { isPassedBack } from './passed-back.mjs'
import {
  arityOf,
  externalBasesOf,
  identityOf,
  isExternal,
  isOptional,
  isOwnObject,
  isPublic,
  membersOf,
  nameOf,
  ownerOf,
  positionOf,
  shapeOf,
  sortOf,
  tagsOf,
  variantsOf,
} from './shapes.mjs'

const { TypeFlags, SymbolFlags, SignatureKind } = ts
const reversed = { in: 'out', out: 'in' }
/** A generic type can expand without end, as in `map<U>(): List<U>`. It is followed into itself this many times. */
const nestingMax = 3

/**
 * One line for each breaking change, beginning with its path.
 * @param modules The module symbols of each entry point, as `{ entry, was, now }`.
 */
export function typeBreaks(checker, modules) {
  const comparison = new Comparison(checker)
  const exported = modules.flatMap(({ entry, was, now }) =>
    checker.getExportsOfModule(was).map((symbol) => ({
      entry,
      name: symbol.name,
      was: targetOf(checker, symbol),
      now: targetOf(checker, checker.tryGetMemberInModuleExports(symbol.name, now)),
    })),
  )
  const compareAll = (meaning, compare) =>
    exported
      .filter(({ was }) => was.flags & meaning)
      .flatMap(({ entry, name, was, now }) =>
        now?.flags & meaning ? compare(was, now, name) : `${entry}: no longer exports ${name}`,
      )
  // Values go first, because they show which way each type flows.
  const ofValues = compareAll(SymbolFlags.Value, (was, now, name) => comparison.values(was, now, 'out', name))
  const ofTypes = compareAll(SymbolFlags.Type, (was, now, name) => comparison.namedTypes(was, now, name))
  return [...new Set([...ofValues, ...ofTypes])]
}

/** Each method takes the recorded thing and the current one, and returns the breaking changes. */
class Comparison {
  #checker
  /** The breaks of each pair of object types. A pair in progress has none, which ends the walk of a recursive type. */
  #results = new Map()
  /** The ways in which each recorded object type has flowed, by its symbol. */
  #flows = new Map()
  /** The symbols of the object types in progress. */
  #stack = []

  constructor(checker) {
    this.#checker = checker
  }

  values(was, now, flow, path) {
    return this.#types(this.#checker.getTypeOfSymbol(was), this.#checker.getTypeOfSymbol(now), flow, path)
  }

  /** A type that no exported value uses counts as a result. */
  namedTypes(was, now, path) {
    const [before, after] = [was, now].map((symbol) => this.#checker.getDeclaredTypeOfSymbol(symbol))
    const parametersOf = ({ declarations }) =>
      (declarations[0].typeParameters ?? []).map((node) => this.#checker.getTypeAtLocation(node))
    const flows = new Set(variantsOf(before).flatMap((each) => [...(this.#flows.get(identityOf(each)) ?? [])]))
    return [
      ...this.#typeParameters(parametersOf(was), parametersOf(now), path),
      ...[...(flows.size > 0 ? flows : ['out'])].flatMap((flow) => this.#types(before, after, flow, path)),
    ]
  }

  /** Every variant that the supplier may give must fit a variant that the receiver takes. */
  #types(was, now, flow, path) {
    const receiver = flow === 'in' ? now : was
    if (was === now || receiver.flags & (TypeFlags.Any | TypeFlags.Unknown | TypeFlags.Void)) return []
    // A new type parameter is checked by its constraint. A recorded one must stay, or users would lose their own types.
    const wasGeneric = variantsOf(was).some(({ flags }) => flags & TypeFlags.TypeVariable)
    const replaced = TypeFlags.Conditional | TypeFlags.Index | (wasGeneric ? 0 : TypeFlags.TypeVariable)
    const [before, after] = [this.#variants(was, replaced), this.#variants(now, replaced)]
    const [provided, accepted] = flow === 'in' ? [before, after] : [after, before]
    const isTagged = [before, after].some((variants) => variants.filter(isOwnObject).length > 1)
    const misfits = provided.flatMap((variant) => {
      if (accepted.includes(variant)) return []
      const alike = accepted.filter((each) => sortOf(each) === sortOf(variant))
      const candidates = isTagged && isOwnObject(variant) ? this.#withTagsOf(variant, alike) : preferringShapeOf(variant, alike)
      if (sortOf(variant) !== 'plain' && candidates.length > 0)
        return fewest(candidates, (each) => this.#variant(...oldAndNew(variant, each, flow), flow, path, isTagged))
      if (this.#fitsAny(variant, accepted, flow)) return []
      const isNewKind = variant.isStringLiteral()
        ? accepted.some((each) => each.isStringLiteral())
        : isOwnObject(variant) && alike.length > 0
      if (flow === 'out' && isNewKind) return []
      return `${path}: ${flow === 'in' ? 'no longer accepts' : 'may now be'} ${this.#checker.typeToString(variant)}`
    })
    if (misfits.length > 0) return misfits
    const lost = before.filter(
      (each) => each.isStringLiteral() && !after.some((other) => this.#checker.isTypeAssignableTo(each, other)),
    )
    return [
      ...lost.map(({ value }) => `${path}: no longer has "${value}"`),
      ...(isTagged ? this.#lostTags(before, after, path) : []),
    ]
  }

  #fitsAny(variant, accepted, flow) {
    // `a?: T | undefined` has another `undefined` than `a?: T`. Only those who write the member can tell the difference.
    if (variant.flags & TypeFlags.Undefined && accepted.some(({ flags }) => flags & TypeFlags.Undefined))
      return flow === 'out' || variant !== this.#checker.getUndefinedType()
    return accepted.some((each) => this.#checker.isTypeAssignableTo(variant, each))
  }

  /** The variants of a type. Those with one of the flags `replaced` stand for their constraints. */
  #variants(type, replaced) {
    return variantsOf(type).flatMap((each) =>
      each.flags & replaced ? variantsOf(this.#checker.getBaseConstraintOfType(each) ?? this.#checker.getUnknownType()) : each,
    )
  }

  /** The variants that no tag tells apart from `type`. */
  #withTagsOf(type, variants) {
    const tags = tagsOf(this.#checker, type)
    const overlaps = ([name, values]) => tags.get(name)?.some((value) => values.includes(value)) ?? true
    return variants.filter((each) => [...tagsOf(this.#checker, each)].every(overlaps))
  }

  /** Tags are compared across the whole union, because one variant may have been split into several. */
  #lostTags(before, after, path) {
    return before.flatMap((variant) => {
      const successors = this.#withTagsOf(variant, after.filter(isOwnObject))
      const isKept = (name, value) =>
        successors.some((each) => tagsOf(this.#checker, each).get(name)?.includes(value) ?? membersOf(each).has(name))
      return [...tagsOf(this.#checker, variant)].flatMap(([name, values]) =>
        values
          .filter((value) => !isKept(name, value))
          .map((value) => `${nameOf(variant) ?? path}.${name}: no longer has "${value}"`),
      )
    })
  }

  #variant(was, now, flow, path, isTagged) {
    const checker = this.#checker
    if (isOwnObject(was)) return this.#objects(was, now, flow, nameOf(was) ?? path, isTagged)
    // `ErrorDetail[Code]`: a lookup table may grow.
    if (was.flags & TypeFlags.IndexedAccess) return this.#types(was.objectType, now.objectType, 'out', path)
    const [provided, accepted] = flow === 'in' ? [was, now] : [now, was]
    const isArrayAsReadonly = checker.isArrayType(provided) && accepted.symbol?.name === 'ReadonlyArray'
    if (isArrayAsReadonly || (sortOf(was) === 'external' && was.target !== undefined && shapeOf(was) === shapeOf(now)))
      return this.#typeArguments(was, now, flow, path)
    const fits = was.isTypeParameter() ? positionOf(was) === positionOf(now) : checker.isTypeAssignableTo(provided, accepted)
    return fits ? [] : [`${path}: changed from ${checker.typeToString(was)} to ${checker.typeToString(now)}`]
  }

  /** The content of a promise, an array or another container flows as the container does. */
  #typeArguments(was, now, flow, path) {
    const [before, after] = [was, now].map((type) =>
      (type.target?.typeParameters ?? []).map((_, at) => this.#checker.getTypeArguments(type)[at]),
    )
    return before.flatMap((each, at) => this.#types(each, after[at] ?? each, flow, path))
  }

  #objects(was, now, flow, path, isTagged) {
    const [key, identity] = [`${was.id} ${now.id} ${flow} ${isTagged}`, identityOf(was)]
    if (this.#results.has(key)) return this.#results.get(key)
    if (this.#stack.filter((each) => each === identity).length >= nestingMax) return []
    this.#results.set(key, [])
    // An interface flows with those that extend it.
    const owners = was.getProperties().flatMap(({ declarations }) => declarations?.[0]?.parent.symbol ?? [])
    for (const owner of new Set([identity, ...owners])) this.#flows.set(owner, new Set(this.#flows.get(owner)).add(flow))
    this.#stack.push(identity)
    const breaks = new Set([
      ...this.#members(was, now, flow, path, isTagged),
      ...this.#indexes(was, now, flow, path),
      ...this.#bases(was, now, flow, path),
      ...this.#overloads(was, now, flow, path, SignatureKind.Call),
      ...this.#overloads(was, now, flow, `new ${path}`, SignatureKind.Construct),
    ])
    this.#stack.pop()
    this.#results.set(key, [...breaks])
    return [...breaks]
  }

  #members(was, now, flow, path, isTagged) {
    const [before, after] = [membersOf(was), membersOf(now)]
    // A path starts at the declaring interface, so a change is reported once however many types inherit it.
    const pathOf = (name, member) => `${ownerOf(member) ?? path}.${name}`
    const flowOf = (member) => (isPassedBack(member) ? 'out' : flow)
    const changed = [...before].flatMap(([name, old]) => {
      const [member, at] = [after.get(name), pathOf(name, old)]
      if (member === undefined) return `${at}: was removed`
      if (flowOf(old) === 'out' && isOptional(member) && !isOptional(old)) return `${at}: is now optional`
      const isTag = isTagged && [was, now].every((type) => tagsOf(this.#checker, type).has(name))
      const isInherited = [old, member].every(({ declarations }) => declarations?.every(isExternal))
      return isTag || isInherited || isNewlyRequired(name, member) ? [] : this.values(old, member, flowOf(old), at)
    })
    function isNewlyRequired(name, member) {
      return flowOf(member) === 'in' && !isOptional(member) && (!before.has(name) || isOptional(before.get(name)))
    }
    return [
      ...changed,
      ...[...after].flatMap(([name, member]) =>
        isNewlyRequired(name, member) ? `${pathOf(name, member)}: is now required` : [],
      ),
    ]
  }

  #indexes(was, now, flow, path) {
    return this.#checker.getIndexInfosOfType(was).flatMap(({ keyType, type }) => {
      const at = `${path}[${this.#checker.typeToString(keyType)}]`
      // `Record<string, never>` is an empty object, which may gain members.
      if (type.flags & TypeFlags.Never) return []
      const index = this.#checker.getIndexInfosOfType(now).find((each) => each.keyType === keyType)
      return index === undefined ? `${at}: was removed` : this.#types(type, index.type, flow, at)
    })
  }

  /** Covers the members inherited from external types, which `#members` only checks for presence. */
  #bases(was, now, flow, path) {
    const [before, after] = [externalBasesOf(was), externalBasesOf(now)]
    if (before.length === 0 || after.length === 0) return []
    const baseFlow = was.getProperties().some(isPassedBack) ? 'out' : flow
    return [
      ...before.flatMap((base) => fewest(after, (each) => this.#types(base, each, baseFlow, path))),
      ...this.#typeArguments(was, now, baseFlow, path),
    ]
  }

  /** Each signature that the receiver may call needs one that the supplier implements. */
  #overloads(was, now, flow, path, kind) {
    const [before, after] = [was, now].map((type) =>
      this.#checker.getSignaturesOfType(type, kind).filter(({ declaration }) => isPublic(declaration)),
    )
    const [provided, accepted] = flow === 'in' ? [before, after] : [after, before]
    if (before.length > 0 && after.length === 0) return [`${path}: is no longer callable`]
    if (accepted.length > 0 && provided.length === 0) return [`${path}: must now be callable`]
    return accepted.flatMap((called) =>
      fewest(provided, (each) => this.#signatures(...oldAndNew(each, called, flow), flow, path)),
    )
  }

  #signatures(was, now, flow, path) {
    const [before, after] = [arityOf(was), arityOf(now)]
    const pathOf = ({ name }) => `${path}(${name})`
    if (after.max < before.max) return [`${pathOf(was.parameters[after.max] ?? was.parameters.at(-1))}: was removed`]
    const [oldGuard, guard] = [was, now].map((each) => this.#checker.getTypePredicateOfSignature(each)?.type)
    if (oldGuard && !guard) return [`${path}: is no longer a type guard`]
    return [
      ...(flow === 'out' ? now.parameters.slice(before.min, after.min).map((each) => `${pathOf(each)}: is now required`) : []),
      // A function that becomes generic infers its type arguments.
      ...(was.typeParameters ? this.#typeParameters(was.typeParameters, now.typeParameters ?? [], path) : []),
      ...was.parameters.flatMap((parameter, at) =>
        this.#types(was.getTypeParameterAtPosition(at), now.getTypeParameterAtPosition(at), reversed[flow], pathOf(parameter)),
      ),
      ...this.#types(was.getReturnType(), now.getReturnType(), flow, `${path}()`),
      ...(oldGuard ? this.#types(oldGuard, guard, flow, `${path}()`) : []),
    ]
  }

  #typeParameters(before, after, path) {
    const pathOf = ({ symbol }) => `${path}<${symbol.name}>`
    const constraintOf = (parameter) => parameter.getConstraint() ?? this.#checker.getUnknownType()
    const changed = after.flatMap((now, at) => {
      const was = before[at]
      if (!now.getDefault() && (was === undefined || was.getDefault())) return `${pathOf(now)}: is now required`
      if (was === undefined) return []
      const ofDefault = was.getDefault() ? this.#types(was.getDefault(), now.getDefault(), 'out', pathOf(was)) : []
      return [...this.#types(constraintOf(was), constraintOf(now), 'in', pathOf(was)), ...ofDefault]
    })
    return [...changed, ...before.slice(after.length).map((was) => `${pathOf(was)}: was removed`)]
  }
}

function oldAndNew(provided, accepted, flow) {
  return flow === 'in' ? [provided, accepted] : [accepted, provided]
}

/** In `Driver[] | URL`, an array is compared with the array, so that the report names what changed inside it. */
function preferringShapeOf(type, variants) {
  const same = variants.filter((each) => shapeOf(each) === shapeOf(type))
  return same.length > 0 ? same : variants
}

/** The breaks of the candidate that fits best. */
function fewest(candidates, breaksOf) {
  return candidates.map(breaksOf).reduce((best, breaks) => (breaks.length < best.length ? breaks : best))
}
