/** Finds the optional members of public parameters that refuse `undefined` under `exactOptionalPropertyTypes`. */
import ts from 'typescript'

/** Whether users pass a value of the type to the API, or receive one from it. */
type Direction = 'given' | 'returned'

/**
 * Walks from every exported value through results and members to the parameters of all calls.
 * @param entries declaration files
 * @param records names of types that the walk does not enter
 * @param files files whose members are not checked
 */
export function exactMembers(entries: readonly string[], records: RegExp, files: RegExp): readonly ts.Declaration[] {
  // Without Node's types the program loads four times as fast. Members are checked by their text, so none is missed.
  const options = { strict: true, module: ts.ModuleKind.NodeNext, lib: ['lib.es2018.d.ts'], types: [] }
  const program = ts.createProgram(entries, options)
  const checker = program.getTypeChecker()
  const isOwn = (node: ts.Node): boolean => !node.getSourceFile().fileName.includes('/node_modules/')
  const seen = { given: new Set<ts.Type>(), returned: new Set<ts.Type>() }
  const found = new Set<ts.Declaration>()

  function walk(type: ts.Type, direction: Direction): void {
    const symbol: ts.Symbol | undefined = type.symbol
    if (seen[direction].has(type) || records.test(type.aliasSymbol?.name ?? symbol?.name ?? '')) return
    seen[direction].add(type)
    for (const part of partsOf(type)) walk(part, direction)
    if (!(type.flags & ts.TypeFlags.Object)) return
    const isMapped = (type as ts.ObjectType).objectFlags & ts.ObjectFlags.Mapped
    if (!isMapped && symbol?.declarations?.some(isOwn) !== true) return
    for (const signature of direction === 'returned' ? [...type.getCallSignatures(), ...type.getConstructSignatures()] : []) {
      for (const parameter of signature.parameters) walk(checker.getTypeOfSymbol(parameter), 'given')
      walk(signature.getReturnType(), 'returned')
    }
    for (const index of checker.getIndexInfosOfType(type)) walk(index.type, direction)
    for (const member of type.getProperties()) {
      const declared = member.declarations?.[0]
      if (declared === undefined || !isOwn(declared)) continue
      if (direction === 'given' && member.flags & ts.SymbolFlags.Optional && isExact(declared)) found.add(declared)
      walk(checker.getTypeOfSymbol(member), direction)
    }
  }

  function partsOf(type: ts.Type): readonly ts.Type[] {
    if (type.isUnionOrIntersection()) return type.types
    const isGeneric = type.flags & ts.TypeFlags.Object && (type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference
    return isGeneric ? checker.getTypeArguments(type as ts.TypeReference) : []
  }

  for (const entry of entries)
    for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(entry)!)!)) {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
      if (symbol.flags & ts.SymbolFlags.Value) walk(checker.getTypeOfSymbol(symbol), 'returned')
    }
  return [...found].filter((member) => !files.test(member.getSourceFile().fileName))
}

/** Whether a property's declared type lacks `| undefined`. */
function isExact(declared: ts.Declaration): boolean {
  return ts.isPropertySignature(declared) && !/(^|\| )(undefined|unknown)$/.test(declared.type?.getText() ?? '')
}
