// Flattens the declarations that a package's entry points reach into one file, sorted by name and without comments.
import ts from 'typescript'
import { targetOf } from '../reference/catalogue.mjs'
import { nodesIn } from '../reference/program.mjs'
import { isExternal } from './shapes.mjs'

/** The namespace that lists an entry point's exports in the flat file. */
export function namespaceOf(entry) {
  return entry.replace(/\W/g, '_')
}

/** @param entries The declaration file of each entry point. */
export function flatDeclarations(program, entries) {
  const checker = program.getTypeChecker()
  const names = new Map()
  const imports = new Set()

  /** Declarations that share a name get suffixes: `Node`, `Node$2`. */
  function nameOf(symbol) {
    if (!names.has(symbol)) {
      const count = [...names.keys()].filter(({ name }) => name === symbol.name).length
      names.set(symbol, count === 0 ? symbol.name : `${symbol.name}$${count + 1}`)
    }
    return names.get(symbol)
  }

  function textOf(declaration) {
    const { text } = declaration.getSourceFile()
    let [written, at] = [ts.isVariableDeclaration(declaration) ? 'declare const ' : '', declaration.getStart()]
    for (const node of nodesIn(declaration).filter(ts.isIdentifier)) {
      const local = checker.getSymbolAtLocation(node)
      const symbol = targetOf(checker, local)
      const imported = local?.declarations?.find(ts.isImportSpecifier)
      if (!imported && !symbol?.declarations?.some((each) => isTopLevel(each) && !isExternal(each))) continue
      if (symbol.declarations.every(isExternal)) {
        const from = ts.findAncestor(imported, ts.isImportDeclaration).moduleSpecifier.text
        imports.add(`import { ${specifier((imported.propertyName ?? imported.name).text, nameOf(symbol))} } from '${from}'`)
      }
      written += text.slice(at, node.getStart()) + nameOf(symbol)
      at = node.end
    }
    return compact(written + text.slice(at, declaration.end))
  }

  const namespaces = [...entries].map(([entry, file]) => {
    const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file))).map((symbol) => {
      const name = nameOf(targetOf(checker, symbol))
      return `  export { ${specifier(name, symbol.name)} }`
    })
    return [`export declare namespace ${namespaceOf(entry)} {`, ...exported.sort(), '}'].join('\n')
  })
  const texts = new Map()
  // The loop also visits the names that `textOf` adds.
  for (const [symbol, name] of names) texts.set(name, symbol.declarations.filter((each) => !isExternal(each)).map(textOf))
  return [...[...imports].sort(), ...namespaces, ...[...texts.keys()].sort().flatMap((name) => texts.get(name))].join('\n')
}

function specifier(name, alias) {
  return name === alias ? name : `${name} as ${alias}`
}

function isTopLevel(declaration) {
  return ts.isVariableDeclaration(declaration) || declaration.parent?.kind === ts.SyntaxKind.SourceFile
}

function compact(text) {
  return text
    .replace(/^export |\s*\/\*\*[\s\S]*?\*\/|import\(['"]\.[^)]*\)\./g, '')
    .replace(/^( {4})+/gm, (spaces) => spaces.slice(spaces.length / 2))
    .replace(/;$/gm, '')
}
