// Finds all that the entries export or refer to, and gives each a page and a heading.
import ts from 'typescript'
import { advancedItems, advancedPage } from './advanced.mjs'
import { areas, titles } from './areas.mjs'
import { entries, isOurs, nodesIn } from './program.mjs'

const kinds = new Map([
  [ts.SyntaxKind.FunctionDeclaration, 'function'],
  [ts.SyntaxKind.ClassDeclaration, 'class'],
  [ts.SyntaxKind.InterfaceDeclaration, 'interface'],
  [ts.SyntaxKind.TypeAliasDeclaration, 'type'],
  [ts.SyntaxKind.VariableDeclaration, 'const'],
])

/**
 * Items by their symbol: `{ name, kind, declarations, exports: [{ entry, name }], area, heading }`.
 * An item of the advanced page also has `neededBy`, the tagged exports and members that lead to it.
 */
export function catalogue(program) {
  const checker = program.getTypeChecker()
  const items = new Map()
  const itemOf = (symbol, name = symbol.name) => {
    const { declarations } = symbol
    if (!items.has(symbol)) items.set(symbol, { name, kind: kinds.get(declarations[0].kind), declarations, exports: [] })
    return items.get(symbol)
  }
  for (const [entry, file] of entries)
    for (const symbol of checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file))))
      itemOf(targetOf(checker, symbol), symbol.name).exports.push({ entry, name: symbol.name })

  // A class that is not exported is an inner part, whatever refers to it.
  const usesOf = (declarations, skipped = []) =>
    declarations
      .flatMap((declaration) => referencesIn(checker, declaration))
      .filter(({ node }) => !ts.findAncestor(node, (each) => skipped.includes(each)))
      .filter(({ symbol }) => items.has(symbol) || !(symbol.flags & ts.SymbolFlags.Class))
      .map(({ symbol }) => itemOf(symbol))
  // A map's loop also visits what is added to it.
  for (const item of items.values()) item.uses = usesOf(item.declarations)

  assignAreas([...items.values()])
  for (const [item, neededBy] of advancedItems([...items.values()], usesOf))
    Object.assign(item, { neededBy, area: { page: advancedPage, entry: item.area.entry } })
  const headings = []
  for (const item of items.values()) {
    const heading = `${item.kind} ${item.name}`
    const namesakes = headings.filter((each) => each === `${item.area.page} ${heading}`).length
    headings.push(`${item.area.page} ${heading}`)
    item.heading = namesakes === 0 ? heading : `${heading} (${namesakes + 1})`
  }
  return items
}

/** The names in a declaration that stand for another of skein's declarations, as `{ node, symbol }`. */
export function referencesIn(checker, declaration) {
  return nodesIn(declaration)
    .filter((node) => ts.isIdentifier(node) && node.parent.name !== node)
    .map((node) => ({ node, symbol: targetOf(checker, checker.getSymbolAtLocation(node)) }))
    .filter(({ symbol }) => symbol?.declarations?.some((each) => kinds.has(each.kind) && isOurs(each)))
}

export const allAreas = [
  ...areas,
  ...[...entries.keys()]
    .slice(1)
    .map((entry) => ({ page: entry.slice(6).replace('/', '-'), title: titles[entry] ?? entry, entry })),
]

function assignAreas(items) {
  for (const area of areas)
    for (const name of area.roots) {
      const item = items.find((each) => each.name === name)
      if (item === undefined) throw new Error(`scripts/reference/areas.mjs names ${name}, which the API does not have`)
      item.area = area
    }
  // What several entries export belongs to the most specific of them.
  for (const item of items) {
    const [entry] = item.exports.map((each) => each.entry).sort((a, b) => b.split('/').length - a.split('/').length)
    if (entry !== undefined && entry !== 'skein') item.area ??= allAreas.find((area) => area.entry === entry)
  }
  const isMain = (item) => item.exports.some(({ entry }) => entry === 'skein')
  const spread = () => {
    const reached = new Set(allAreas.flatMap((area) => items.filter((item) => item.area === area)))
    for (const { area, uses } of reached)
      for (const used of uses.filter((each) => each.area === undefined && (area.entry === 'skein' || !isMain(each)))) {
        used.area = area
        reached.add(used)
      }
  }
  spread()
  for (const item of items.filter(isMain)) item.area ??= areas[0]
  spread()
}

export function targetOf(checker, symbol) {
  return symbol !== undefined && symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
}
