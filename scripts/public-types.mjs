// Reduces the declaration files that tsc wrote to what the entries can reach. The rest is half of their size.
// It follows names without resolving scopes, so it may keep too much, but never too little.
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseSync } from 'rolldown/utils'

/** Returns the text of each file that the entries need, by path. */
export function publicTypes(entryFiles) {
  const modules = new Map()
  /** Statements, and the specifiers of imports and exports. */
  const kept = new Set()

  function moduleAt(file) {
    if (!modules.has(file)) {
      const text = readFileSync(file, 'utf8')
      modules.set(file, { text, statements: parseSync(file, text).program.body })
    }
    return modules.get(file)
  }

  /** Without a name, keeps all exports. */
  function keepExport(file, name) {
    for (const statement of moduleAt(file).statements) {
      if (statement.type === 'ExportAllDeclaration') {
        kept.add(statement)
        keepImported(file, statement.source, name)
      }
      if (statement.type !== 'ExportNamedDeclaration') continue
      for (const declared of namesOf(statement)) if ((name ?? declared) === declared) keepLocal(file, declared)
      for (const specifier of statement.specifiers) {
        if ((name ?? specifier.exported.name) !== specifier.exported.name || kept.has(specifier)) continue
        kept.add(specifier)
        if (statement.source) keepImported(file, statement.source, specifier.local.name)
        else keepLocal(file, specifier.local.name)
      }
    }
  }

  function keepImported(file, { value: path }, name) {
    if (path.startsWith('.')) keepExport(join(dirname(file), path.replace(/\.js$/, '.d.ts')), name)
  }

  function keepLocal(file, name) {
    for (const statement of moduleAt(file).statements) {
      const imported = statement.type === 'ImportDeclaration' && statement.specifiers.find(({ local }) => local.name === name)
      if (imported && !kept.has(imported)) {
        kept.add(imported)
        keepImported(file, statement.source, imported.imported?.name)
      }
      if (!namesOf(statement).includes(name) || kept.has(statement)) continue
      kept.add(statement)
      keepReferences(file, statement)
    }
  }

  function keepReferences(file, node) {
    if (node.type === 'Identifier') keepLocal(file, node.name)
    if (node.type === 'TSImportType') keepImported(file, node.source, node.qualifier?.name)
    for (const child of Object.values(node)) if (typeof child === 'object' && child !== null) keepReferences(file, child)
  }

  for (const file of entryFiles) keepExport(file)
  return new Map([...modules].map(([file, module]) => [file, print(module, kept)]))
}

function namesOf(statement) {
  const { id, declarations } = statement.declaration ?? statement
  return declarations?.map((each) => each.id.name) ?? (id ? [id.name] : [])
}

/** A statement keeps the comments before it. `export {}` makes the declarations without `export` private. */
function print({ text, statements }, kept) {
  const parts = statements.map((statement, at) => {
    const from = statements[at - 1]?.end ?? 0
    if (kept.has(statement)) return text.slice(from, statement.end)
    const specifiers = statement.specifiers?.filter((each) => kept.has(each)) ?? []
    if (specifiers.length === 0) return ''
    const list = specifiers.map(({ start, end }) => text.slice(start, end)).join(', ')
    return text.slice(from, statement.specifiers[0].start) + list + text.slice(statement.specifiers.at(-1).end, statement.end)
  })
  return `${parts.join('').trim()}\nexport {};\n`
}
