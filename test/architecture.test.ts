import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, normalize, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import ts from 'typescript'

// The compiled test stands at dist/test/, the sources beside dist/.
const lib = fileURLToPath(new URL('../../lib', import.meta.url))

/** Who may import whom: the table of ARCHITECTURE.md. `type` imports count too: a contract is a dependency. */
const mayImport: Readonly<Record<string, readonly string[]>> = {
  base: [],
  model: ['base'],
  wire: ['base'],
  storage: ['base'],
  security: ['base', 'model', 'storage'],
  'raft/core': ['base'],
  'raft/wal': ['base', 'wire', 'storage', 'raft/core'],
  'raft/runner': ['base', 'wire', 'raft/core', 'raft/wal'],
  'raft/autopilot': ['base', 'raft/core'],
  raft: ['base', 'wire', 'raft/core', 'raft/wal', 'raft/runner', 'raft/autopilot'],
  files: ['base', 'model'],
  drivers: ['base', 'model', 'files'],
  images: ['base', 'model', 'files', 'drivers'],
  'overlay/transport': ['base', 'wire', 'security', 'contract'],
  'overlay/swim': ['base', 'wire', 'overlay/transport'],
  'overlay/gossip': ['base', 'wire'],
  'overlay/datagram': ['base', 'model', 'overlay/transport'],
  store: ['base', 'model', 'wire', 'storage', 'raft/runner'],
  backup: ['base', 'model', 'wire', 'security', 'store'],
  contract: ['base', 'model', 'wire', 'security', 'drivers', 'compose'],
  blobs: ['base', 'model', 'security', 'drivers', 'contract'],
  client: [
    'base',
    'blobs',
    'model',
    'wire',
    'security',
    'drivers',
    'files',
    'images',
    'compose',
    'contract',
    'coordination',
    'machines',
    'overlay/transport',
  ],
  coordination: ['base', 'model', 'contract'],
  queue: ['base', 'model', 'wire', 'contract', 'coordination'],
  machines: ['base', 'model', 'wire', 'contract', 'store'],
  scheduler: ['base', 'model', 'store'],
  orchestrator: ['base', 'model', 'store', 'scheduler'],
  dispatcher: ['base', 'model', 'store', 'contract', 'overlay/transport'],
  agent: ['base', 'model', 'files', 'wire', 'storage', 'contract', 'drivers', 'overlay/transport'],
  discovery: ['base', 'model', 'contract'],
  ingress: ['base', 'model', 'wire', 'discovery', 'contract', 'drivers', 'agent', 'overlay/transport'],
  manager: [
    'files',
    'base',
    'blobs',
    'drivers',
    'images',
    'model',
    'wire',
    'storage',
    'security',
    'raft/core',
    'raft/wal',
    'raft/runner',
    'raft/autopilot',
    'overlay/transport',
    'store',
    'backup',
    'machines',
    'contract',
    'scheduler',
    'orchestrator',
    'dispatcher',
  ],
  web: ['base', 'model', 'contract', 'raft/core'],
  compose: ['base', 'model'],
  adapters: ['base', 'model', 'contract'],
  kubernetes: ['base', 'model', 'drivers'],
  grader: ['base', 'sim'],
  'docker-api': ['base', 'model', 'contract', 'compose', 'drivers'],
}
/** Folders at the top: they wire everything below and nothing below may know them. */
const top: Readonly<Record<string, readonly string[]>> = {
  peer: ['offline', 'cli', 'sim', 'testing', ''],
  offline: ['cli', 'sim', 'testing', ''],
  cli: ['sim', 'testing', ''],
  '': ['cli', 'sim', 'testing'],
}
/** These folders are outside the layers and may import anything below the composition root. */
const beside = new Set(['sim', 'testing'])

interface Import {
  /** An import of types alone is gone when the code runs. */
  readonly typeOnly: boolean
  readonly from: string
  readonly to: string
  readonly line: number
}

function sources(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return sources(path)
    return entry.name.endsWith('.ts') ? [path] : []
  })
}

/** The folder of the table a file belongs to: the longest name that fits. */
function folderOf(file: string): string {
  const folder = dirname(file).replaceAll('\\', '/')
  if (folder === '.') return ''
  const names = [...Object.keys(mayImport), ...Object.keys(top), ...beside].filter((name) => name !== '')
  const fitting = names.filter((name) => folder === name || folder.startsWith(`${name}/`))
  return fitting.sort((a, b) => b.length - a.length)[0] ?? folder
}

function importsOf(file: string): Import[] {
  const options = { languageVersion: ts.ScriptTarget.ES2022, jsDocParsingMode: ts.JSDocParsingMode.ParseNone }
  const source = ts.createSourceFile(file, readFileSync(file, 'utf8'), options)
  const found: Import[] = []
  const visit = (node: ts.Node): void => {
    const specifier =
      (ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) && node.moduleSpecifier !== undefined
        ? node.moduleSpecifier
        : ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword
          ? node.arguments[0]
          : undefined
    if (specifier !== undefined && ts.isStringLiteral(specifier) && specifier.text.startsWith('.')) {
      const target = normalize(join(dirname(file), specifier.text.replace(/\.js$/, '.ts')))
      const { line } = source.getLineAndCharacterOfPosition(node.getStart(source))
      found.push({ typeOnly: isTypeOnly(node), from: relative(lib, file), to: relative(lib, target), line: line + 1 })
    }
    ts.forEachChild(node, visit)
  }
  visit(source)
  return found
}

function isTypeOnly(node: ts.Node): boolean {
  if (ts.isExportDeclaration(node)) return node.isTypeOnly
  if (!ts.isImportDeclaration(node) || node.importClause === undefined) return false
  const { phaseModifier, name, namedBindings } = node.importClause
  if (phaseModifier === ts.SyntaxKind.TypeKeyword) return true
  if (name !== undefined || namedBindings === undefined || ts.isNamespaceImport(namedBindings)) return false
  return namedBindings.elements.every((element) => element.isTypeOnly)
}

const files = sources(lib)
const imports = files.flatMap(importsOf)

function allowed({ from, to }: Import): boolean {
  const [a, b] = [folderOf(from), folderOf(to)]
  if (a === b) return true
  if (beside.has(a)) return !(b in top)
  if (beside.has(b)) return mayImport[a]?.includes(b) ?? false
  const forbidden = top[a]
  if (forbidden !== undefined) return !forbidden.includes(b)
  return mayImport[a]?.includes(b) ?? false
}

t.test('imports only point to lower layers', async (t) => {
  t.ok(imports.length > 100, 'imports were found')
  const climbs = imports.filter((each) => !allowed(each)).map(({ from, to, line }) => `lib/${from}:${line} imports lib/${to}`)
  t.strictSame(climbs, [], 'no climb')
})

t.test('every folder is assigned to a layer', async (t) => {
  const known = new Set([...Object.keys(mayImport), ...Object.keys(top), ...beside])
  const folders = new Set(files.map((file) => folderOf(relative(lib, file))))
  t.strictSame(
    [...folders].filter((folder) => !known.has(folder)),
    [],
  )
})

t.test('the header of every folder says what it may import and what it must never know, as the table does', async (t) => {
  for (const folder of [...Object.keys(mayImport), ...Object.keys(top), ...beside]) {
    const header = readFileSync(join(lib, folder, 'index.ts'), 'utf8').split('*/')[0] ?? ''
    if (folder === '') continue // the package's entry point
    const [, list] = /May import: ([\s\S]*?)\. Must never know: \S/.exec(header) ?? []
    if (list === undefined) {
      t.fail(`lib/${folder}/index.ts has no header`)
      continue
    }
    const named = list
      .replace(/\([^)]*\)/g, '')
      .split(',')
      .map((name) => name.trim())
    const table = mayImport[folder] ?? []
    if (/^(anything|everything|nothing)/.test(list)) t.equal(/^nothing/.test(list), folder === 'base', folder)
    else if (folder in mayImport)
      t.strictSame(
        named.filter((name) => !table.includes(name)),
        [],
        `lib/${folder}/index.ts`,
      )
  }
})

t.test('no file imports itself through others, not even for a type', async (t) => {
  const next = new Map<string, string[]>()
  for (const { from, to } of imports) next.set(from, [...(next.get(from) ?? []), to])
  t.strictSame(cycles(next), [], 'no cycle; a cycle prints its path')
})

t.test('outside drivers/, only model/driver-abilities knows a driver by its name', async (t) => {
  const naming = /(['"`])docker\1|driverStatus\??\.docker\b|\bdriver(?:\.name)? [!=]== '(?:process|inline)'/
  const isAllowed = (path: string): boolean =>
    path.startsWith('runtime/drivers/docker/') || path === 'model/nodes/driver-abilities.ts'
  const found = files.flatMap((file) => {
    const path = relative(lib, file).replaceAll('\\', '/')
    const lines = isAllowed(path) ? [] : readFileSync(file, 'utf8').split('\n')
    return lines.flatMap((line, at) => (naming.test(line) && !/^\s*(?:\/?\*|\/\/)/.test(line) ? `lib/${path}:${at + 1}` : []))
  })
  t.strictSame(found, [], 'ask `abilitiesOf` instead')
})

t.test('the command line and the dashboard reach a running cluster only through the public client', async (t) => {
  // The process of the demo's peers is no door: it breaks its own links for the story.
  const isDoor = (file: string): boolean => /^(cli|web\/dashboard)\//.test(file) && file !== 'frontends/cli/demo/peer-process.ts'
  const cannotCall = [
    'base',
    'model',
    'compose',
    'contract',
    'cli',
    'web',
    'grader',
    'offline',
    'drivers',
    'docker-api',
    'kubernetes',
  ]
  // These files hold public functions of the package, and helpers that contact nobody.
  const alsoAllowed = [
    'peer/client/connect.ts',
    'features/backup/backup-file.ts',
    'peer/peer.ts',
    'peer/options.ts',
    'peer/directory/control-file-location.ts',
    'protocol/security/join-token.ts',
    'overlay/transport/addresses.ts',
    // Contexts check a key's form and store it, without a cluster.
    'protocol/security/access-key.ts',
    'base/storage/whole-file.ts',
  ]
  const inner = imports.filter(({ from, to }) => isDoor(from) && !cannotCall.includes(folderOf(to)) && !alsoAllowed.includes(to))
  t.strictSame(inner, [], 'no import of the inside of the client, a peer or a manager')
  const publicNames = new Set([...(readFileSync(join(lib, 'index.ts'), 'utf8').match(/\w+/g) ?? []), 'deadlineMsMax'])
  for (const file of files.map((each) => relative(lib, each)).filter(isDoor)) {
    const text = readFileSync(join(lib, file), 'utf8')
    const lists = [...text.matchAll(/\{([^{}]*)\} from '[./]*\/(?:contract|client)\//g)]
    const names = lists.flatMap(([, list = '']) => list.match(/\w+/g) ?? []).filter((name) => !publicNames.has(name))
    const casts = text.match(/\bas (?:any|never)\b|\bas unknown as (?!Args\b)|@ts-|createPeerOver/g) ?? []
    if (names.length + casts.length > 0) t.fail(`lib/${file} goes past the public types: ${[...names, ...casts].join(', ')}`)
  }
  const hidden = files.filter(
    (file) =>
      /[\\/]contract[\\/]/.test(file) &&
      /^ +(?:\/\*)?\*.*@internal/m.test(readFileSync(file, 'utf8').replace(/^\/\*\*[\s\S]*?\*\//gm, '')),
  )
  t.strictSame(hidden, [], 'no public type has a member that programs cannot see')
})

t.test('the code that loads a stack from text has no way to the disk or the environment', async (t) => {
  const reached = new Set(['features/stacks/compose/load-text.ts'])
  for (const file of reached) for (const each of imports) if (each.from === file && !each.typeOnly) reached.add(each.to)
  t.ok(reached.has('features/stacks/compose/stack.ts'), 'the loader was found')
  const outside = /'node:(?!(?:path|util|buffer|net|crypto)')|\bprocess\.(?:env|cwd|stdin)|\bimport\(/
  t.strictSame(
    [...reached].filter((file) => outside.test(readFileSync(join(lib, file), 'utf8'))),
    [],
  )
})

t.test("in ingress, the proxy's process shares no code with the peer and the app, except the files between them", async (t) => {
  const sideOf = (file: string): string | undefined => /^ingress[\\/](peer|proxy|app)[\\/]/.exec(file)?.[1]
  const crossing = imports.filter(({ typeOnly, from, to }) => {
    const [a, b] = [sideOf(from), sideOf(to)]
    // The peer calls its proxy through a channel, whose types are the proxy's. It also makes the app's clients.
    return a !== undefined && b !== undefined && a !== b && !(a === 'peer' && (typeOnly || b === 'app'))
  })
  t.strictSame(crossing, [])
})

t.test('no code tests the name of a verb', async (t) => {
  const test =
    /\b(?:verb|method)(?: [!=]== |\.(?:starts|ends)With\()'(?:control\.\w|[a-z]*\.|status|watch|logs|lease|backup|invite)/
  t.same(
    files.filter((file) => test.test(readFileSync(file, 'utf8'))),
    [],
  )
})

t.test('the check detects an upward import and a cycle', async (t) => {
  const at = { typeOnly: true, line: 1 }
  t.notOk(allowed({ ...at, from: 'base/ids.ts', to: 'model/tasks/task.ts' }))
  t.notOk(allowed({ ...at, from: 'runtime/agent/agent.ts', to: 'protocol/store/store.ts' }))
  t.notOk(allowed({ ...at, from: 'peer/peer.ts', to: 'frontends/cli/main.ts' }))
  t.ok(allowed({ ...at, from: 'model/tasks/task.ts', to: 'base/ids.ts' }))
  const loop = new Map([
    ['a', ['b']],
    ['b', ['c']],
    ['c', ['b']],
  ])
  t.strictSame(cycles(loop), ['b → c → b'])
})

/** Every cycle met by a depth-first walk, as a path. */
function cycles(next: ReadonlyMap<string, readonly string[]>): string[] {
  const found: string[] = []
  const done = new Set<string>()
  const path: string[] = []
  const visit = (file: string): void => {
    const at = path.indexOf(file)
    if (at >= 0) {
      found.push([...path.slice(at), file].join(' → '))
      return
    }
    if (done.has(file)) return
    path.push(file)
    for (const other of next.get(file) ?? []) visit(other)
    path.pop()
    done.add(file)
  }
  for (const file of next.keys()) visit(file)
  return found
}
