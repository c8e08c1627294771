// Questions about a single type, for the comparison of two.
import ts from 'typescript'

const { TypeFlags, SymbolFlags, ModifierFlags } = ts

/** True for a declaration of the language, of Node or of another package. */
export function isExternal(declaration) {
  return declaration.getSourceFile().fileName.includes('/node_modules/')
}

/** True for an object type whose members skein declares. `Pick<…>` and `Record<…>` count, `Promise<…>` and tuples do not. */
export function isOwnObject(type) {
  if (type.isIntersection()) return true
  if (!(type.flags & TypeFlags.Object) || type.symbol === undefined) return false
  return !(type.symbol.flags & (SymbolFlags.Class | SymbolFlags.Interface) && type.symbol.declarations.some(isExternal))
}

/** What a type extends or intersects with that is not skein's own, such as `EventEmitter<PeerEvents>` or a brand's `string`. */
export function externalBasesOf(type) {
  const bases = type.isIntersection() ? type.types : ((type.target ?? type).getBaseTypes() ?? [])
  return bases.flatMap((base) => (isOwnObject(base) ? externalBasesOf(base) : base))
}

/** The name of an interface, class or alias, without the record's suffix. An instance of a generic type has none. */
export function nameOf(type) {
  if (type.aliasTypeArguments !== undefined || (type.target ?? type) !== type) return undefined
  return (type.aliasSymbol ?? (type.isClassOrInterface() ? type.symbol : undefined))?.name.replace(/\$\d+$/, '')
}

/** The name of the interface or class of skein that declares a member. */
export function ownerOf({ declarations }) {
  return declarations?.find((each) => !isExternal(each))?.parent.name?.text.replace(/\$\d+$/, '')
}

export function isPublic(declaration) {
  return declaration === undefined || !(ts.getCombinedModifierFlags(declaration) & ModifierFlags.NonPublicAccessibilityModifier)
}

/** The public members by name. The compiler numbers the names of symbol keys, so the number is removed. */
export function membersOf(type) {
  const members = type
    .getProperties()
    .filter(
      ({ name, flags, valueDeclaration }) =>
        !name.startsWith('#') && !(flags & SymbolFlags.Prototype) && isPublic(valueDeclaration),
    )
  return new Map(members.map((member) => [member.name.replace(/^__@(\w+).*/, '[$1]'), member]))
}

export function isOptional(member) {
  return (member.flags & SymbolFlags.Optional) !== 0
}

/** The members of a union, or the type itself. */
export function variantsOf(type) {
  if (type.flags & TypeFlags.Never) return []
  return type.isUnion() ? type.types : [type]
}

/** The members that can discriminate a union, such as `type` or `kind`, each with its possible strings. */
export function tagsOf(checker, type) {
  const members = isOwnObject(type) ? [...membersOf(type)] : []
  return new Map(
    members
      .map(([name, member]) => [name, variantsOf(checker.getTypeOfSymbol(member))])
      .filter(([, variants]) => variants.length > 0 && variants.every((each) => each.isStringLiteral()))
      .map(([name, variants]) => [name, variants.map(({ value }) => value)]),
  )
}

/** Identifies a type parameter across releases, in which its name may differ. */
export function positionOf({ symbol }) {
  const [declaration] = symbol.declarations
  return `${ts.isFunctionLike(declaration.parent)} ${declaration.parent.typeParameters?.indexOf(declaration)}`
}

/** The least and the most arguments that a signature takes. */
export function arityOf({ parameters }) {
  const declared = parameters.map(({ valueDeclaration }) => valueDeclaration ?? {})
  return {
    min: declared.filter((each) => !each.questionToken && !each.dotDotDotToken).length,
    max: declared.at(-1)?.dotDotDotToken ? Infinity : declared.length,
  }
}

/** Only types of one sort are compared part by part. The compiler checks the others, and all `plain` ones. */
export function sortOf(type) {
  if (isOwnObject(type)) return 'own'
  if (type.isTypeParameter()) return 'parameter'
  if (type.flags & TypeFlags.IndexedAccess) return 'lookup'
  return type.flags & TypeFlags.Object ? 'external' : 'plain'
}

/** Equal for all instances of one of skein's generic types. Each use of `Pick` or `Record` has its own identity. */
export function identityOf(type) {
  return type.symbol === undefined || type.symbol.declarations?.some(isExternal) ? type : type.symbol
}

/** Equal for containers that differ only in their content, such as two promises, or two tuples of one length. */
export function shapeOf({ target }) {
  return target?.elementFlags === undefined ? target : `${target.readonly} ${target.elementFlags}`
}
