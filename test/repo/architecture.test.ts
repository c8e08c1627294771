/**
 * Enforces the import rules of ARCHITECTURE.md by parsing the sources in lib/. A layer is a top-level folder, and a part is a
 * folder within one. A part's `index.ts` header may list the only parts that it can import.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import ts from 'typescript'
import { releaseLevel } from '../../lib/base/version.js'
import { capabilities } from '../../lib/model/capabilities.js'

// The compiled test runs from dist/test/, and lib/ is next to dist/.
const lib = fileURLToPath(new URL('../../../lib', import.meta.url))

const read = (file: string): string => readFileSync(join(lib, file), 'utf8')

/** A layer imports only those before it. Imports of types count too. */
const layers = 'base model raft protocol overlay scheduler runtime control features peer lab frontends index.ts'.split(' ')
/** The guideline is about 30 files per folder. */
const filesInFolderMax = 32

interface Import {
  /** An import of types alone is gone when the code runs. */
  readonly typeOnly: boolean
  readonly from: string
  readonly to: string
  readonly line: number
}

function parse(file: string, text = read(file)): ts.SourceFile {
  return ts.createSourceFile(file, text, {
    languageVersion: ts.ScriptTarget.ES2022,
    jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
  })
}

function importsOf(file: string): Import[] {
  const source = parse(file)
  const found: Import[] = []
  const visit = (node: ts.Node): void => {
    const specifier =
      (ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) && node.moduleSpecifier !== undefined
        ? node.moduleSpecifier
        : ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword
          ? node.arguments[0]
          : undefined
    if (specifier !== undefined && ts.isStringLiteral(specifier) && specifier.text.startsWith('.')) {
      const target = posix.join(dirname(file), specifier.text.replace(/\.js$/, '.ts'))
      const to = existsSync(join(lib, target)) ? target : `${target}x`
      const { line } = source.getLineAndCharacterOfPosition(node.getStart(source))
      found.push({ typeOnly: isTypeOnly(node), from: file, to, line: line + 1 })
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

const files = readdirSync(lib, { recursive: true, encoding: 'utf8' })
  .map((path) => path.replaceAll('\\', '/'))
  .filter((path) => /\.tsx?$/.test(path))
const importsByFile = new Map(files.map((file) => [file, importsOf(file)]))
const imports = [...importsByFile.values()].flat()

/** By folder, the finer rule in the header of its `index.ts`. A name is the end of a folder's path. */
const mayImport = new Map(
  files
    .filter((file) => file.endsWith('/index.ts'))
    .flatMap((file) => {
      const [, list] = /May import: (.*?)\. Must never know: \S/.exec(read(file)) ?? []
      return list === undefined ? [] : [[dirname(file), list.replace(/ \([^)]*\)/g, '').split(', ')] as const]
    }),
)

/** The nearest folder with a rule, or else the feature or the part of a layer. */
function partOf(file: string): string {
  for (let folder = dirname(file); folder !== '.'; folder = dirname(folder)) if (mayImport.has(folder)) return folder
  return file.split('/').slice(0, 2).join('/')
}

function isAmong(names: readonly string[], file: string): boolean {
  return names.some((name) => `/${partOf(file)}`.endsWith(`/${name}`))
}

function allowed({ from, to }: Pick<Import, 'from' | 'to'>): boolean {
  const [own = '', other = ''] = [from, to].map((file) => file.split('/')[0])
  if (layers.indexOf(other) > layers.indexOf(own)) return false
  if (from === 'index.ts') return layers.indexOf(other) <= layers.indexOf('peer')
  if (partOf(from) === partOf(to)) return true
  const names = mayImport.get(partOf(from))
  return names === undefined || isAmong(names, to) || (own !== other && names.includes('all lower layers'))
}

function reachedFrom(starts: readonly string[], follows = (_: Import) => true): readonly string[] {
  const reached = new Set(starts)
  for (const file of reached) for (const { to } of importsByFile.get(file)?.filter(follows) ?? []) reached.add(to)
  return [...reached]
}

t.test('lib/ holds only the layers, and each part outside the features has its rule', async (t) => {
  t.strictSame(readdirSync(lib).sort(), layers.toSorted())
  const parts = new Set(files.filter((file) => !file.startsWith('features/')).map(partOf))
  t.strictSame(
    [...parts].filter((part) => !mayImport.has(part)),
    ['index.ts'],
  )
})

t.test('imports only point to lower layers, and keep the rule of their folder', async (t) => {
  t.ok(
    imports.some(({ from, to }) => from.endsWith('.tsx') && to.endsWith('.tsx')),
    'the pages were read too',
  )
  const violations = imports.filter((each) => !allowed(each)).map(({ from, to, line }) => `lib/${from}:${line} imports lib/${to}`)
  t.strictSame(violations, [], 'no forbidden import')
})

t.test('no folder holds many more than 30 files', async (t) => {
  const counts = new Map<string, number>()
  for (const folder of files.map(dirname)) counts.set(folder, (counts.get(folder) ?? 0) + 1)
  t.strictSame(
    [...counts].filter(([, count]) => count > filesInFolderMax),
    [],
  )
})

t.test('no two features import each other, also not through others', async (t) => {
  const next = new Map<string, string[]>()
  for (const { from, to } of imports) {
    const [a, b] = [from, to].map((file) => /^features\/([^/]+)/.exec(file)?.[1])
    if (a !== undefined && b !== undefined && a !== b) next.set(a, [...(next.get(a) ?? []), b])
  }
  t.ok(next.size > 5)
  t.strictSame(cycles(next), [])
})

t.test('the client.ts and manager.ts of every feature are imported by the matching feature list', async (t) => {
  for (const side of ['client', 'manager']) {
    const listed = importsByFile.get(`features/${side}-list.ts`)?.map(({ to }) => to)
    const sides = files.filter((file) => new RegExp(`^features/[^/]+/${side}\\.ts$`).test(file))
    t.ok(sides.length > 5)
    t.strictSame(
      sides.filter((file) => !listed?.includes(file)),
      [],
      side,
    )
  }
})

t.test("a client's code never reaches a manager's, and loads neither Raft nor the tables", async (t) => {
  const starts = [
    'features/client-list.ts',
    'features/queues/index.ts',
    'features/cache/keyv.ts',
    'features/coordination/node-cron.ts',
  ]
  t.strictSame(
    reachedFrom(starts).filter((file) => /^control\/manager\/|\/manager\.ts$/.test(file)),
    [],
  )
  t.strictSame(
    reachedFrom(starts, ({ typeOnly }) => !typeOnly).filter((file) => /^(raft|protocol\/store)\//.test(file)),
    [],
  )
})

t.test('no file imports itself through others, not even for a type', async (t) => {
  const next = new Map([...importsByFile].map(([file, its]) => [file, its.map(({ to }) => to)]))
  t.strictSame(cycles(next), [], 'no cycle; a cycle prints its path')
})

t.test('outside drivers/, only driver-abilities knows a driver by its name', async (t) => {
  const naming = /(['"`])docker\1|driverStatus\??\.docker\b|\bdriver(?:\.name)? [!=]== '(?:process|inline)'/
  const isAllowed = (path: string): boolean =>
    path.startsWith('runtime/drivers/docker/') || path === 'model/nodes/driver-abilities.ts'
  const found = files.flatMap((path) => {
    const lines = isAllowed(path) ? [] : read(path).split('\n')
    return lines.flatMap((line, at) => (naming.test(line) && !/^\s*(?:\/?\*|\/\/)/.test(line) ? `lib/${path}:${at + 1}` : []))
  })
  t.strictSame(found, [], 'ask `abilitiesOf` instead')
})

t.test('a peer that the command line starts loads nothing of the servers except a list of flags', async (t) => {
  const isStatic = ({ from, line, typeOnly }: Import) => !typeOnly && !/import\(/.test(read(from).split('\n')[line - 1] ?? '')
  const loaded = reachedFrom(['frontends/cli/main.ts', 'frontends/cli/all-commands.ts'], isStatic)
  t.strictSame(
    loaded.filter((file) => file.startsWith('frontends/servers/')),
    ['frontends/servers/shared-flags.ts'],
  )
})

t.test('the command line and the dashboard reach a running cluster only through the public client', async (t) => {
  // The demo's peer process is exempt, because it breaks its own links as part of the demo.
  const isCliOrDashboard = (file: string): boolean =>
    /^(frontends\/cli|features\/web\/dashboard)\//.test(file) && file !== 'frontends/cli/demo/peer-process.ts'
  const allowedParts = [
    'base',
    'model',
    'compose',
    'contract',
    'cli',
    'web',
    'grader',
    'raft-lab',
    'offline',
    'drivers',
    'docker-api',
    'kubernetes',
    'servers',
  ]
  // These files hold public functions of the package, and helpers that contact nobody.
  const alsoAllowed = [
    'peer/client/connect.ts',
    'features/backup/backup-file.ts',
    'features/backup/stored-runs.ts',
    'features/problems/service-health.ts',
    'peer/create-peer.ts',
    'peer/options.ts',
    'peer/directory/control-file-location.ts',
    'peer/directory/owner.ts',
    'protocol/security/join-token.ts',
    'overlay/transport/addresses.ts',
    // Contexts check a key's form and store it, without a cluster.
    'protocol/security/access-key.ts',
    'base/storage/atomic-file.ts',
    'base/storage/busy-files.ts',
    // An export must distinguish executables from other local files.
    'runtime/files/windows-files.ts',
    // `cp` packs and unpacks local files.
    'runtime/files/copy/index.ts',
  ]
  const inner = imports.filter(
    ({ from, to }) => isCliOrDashboard(from) && !isAmong(allowedParts, to) && !alsoAllowed.includes(to),
  )
  t.strictSame(inner, [], 'no import of the inside of the client, a peer or a manager')
  const publicNames = new Set([...(readFileSync(join(lib, 'index.ts'), 'utf8').match(/\w+/g) ?? []), 'deadlineMsMax'])
  for (const file of files.filter(isCliOrDashboard)) {
    const text = read(file)
    const lists = [...text.matchAll(/\{([^{}]*)\} from '[./]*\/\w+\/(?:contract|client|backup)\//g)]
    const names = lists.flatMap(([, list = '']) => list.match(/\w+/g) ?? []).filter((name) => !publicNames.has(name))
    const casts = text.match(/\bas (?:any|never)\b|\bas unknown as (?!Args\b)|@ts-|createPeerOver/g) ?? []
    if (names.length + casts.length > 0) t.fail(`lib/${file} goes past the public types: ${[...names, ...casts].join(', ')}`)
  }
  const hidden = files.filter(
    (file) =>
      /[\\/]contract[\\/]/.test(file) && /^ +(?:\/\*)?\*.*@internal/m.test(read(file).replace(/^\/\*\*[\s\S]*?\*\//gm, '')),
  )
  t.strictSame(hidden, [], 'no public type has a member that programs cannot see')
})

t.test('the code that loads a stack from text has no way to the disk or the environment', async (t) => {
  const reached = reachedFrom(['features/stacks/compose/load-text.ts'], ({ typeOnly }) => !typeOnly)
  t.ok(reached.includes('features/stacks/compose/stack.ts'), 'the loader was found')
  const outside = /'node:(?!(?:path|util|buffer|net|crypto)')|\bprocess\.(?:env|cwd|stdin)|\bimport\(/
  t.strictSame(
    reached.filter((file) => outside.test(read(file))),
    [],
  )
})

t.test("a running peer writes files only through their disk's queue", async (t) => {
  // Raft must not wait for other writes. The rest runs outside a peer, writes to /proc, or writes one file that a caller names.
  const exempt = [
    ...['base/storage/', 'raft/wal/', 'frontends/', 'lab/', 'peer/offline/', 'runtime/ingress/proxy/', 'runtime/routed/device'],
    ...['runtime/files/copy/', 'features/backup/backup-file', 'features/blobs/upload', 'features/volumes/volume-archives'],
  ]
  const writes = 'appendFile|chmod|chown|copyFile|cp|createWriteStream|mkdir|mkdtemp|rename|rm|rmdir|symlink|unlink|writeFile'
  const direct = new RegExp(`\\b(${writes})\\b[^}]*} from '(node:fs(/promises)?|.*/busy-files.js)'`)
  const importsOfFile = (file: string) => read(file).match(/^import {[^}]*} from .*/gm) ?? []
  t.strictSame(
    files.filter(
      (file) => !exempt.some((start) => file.startsWith(start)) && importsOfFile(file).some((each) => direct.test(each)),
    ),
    [],
  )
})

t.test("in ingress, the proxy's process shares no code with the peer and the app, except the files between them", async (t) => {
  const sideOf = (file: string): string | undefined => /^runtime\/ingress\/(peer|proxy|app)\//.exec(file)?.[1]
  const crossing = imports.filter(({ typeOnly, from, to }) => {
    const [a, b] = [sideOf(from), sideOf(to)]
    // The peer calls its proxy through a channel, whose types are the proxy's. It also makes the app's clients.
    return a !== undefined && b !== undefined && a !== b && !(a === 'peer' && (typeOnly || b === 'app'))
  })
  t.strictSame(crossing, [])
})

t.test('no code branches on the name of an RPC method', async (t) => {
  const test =
    /\b(?:verb|method)(?: [!=]== |\.(?:starts|ends)With\()'(?:control\.\w|[a-z]*\.|status|watch|logs|lease|backup|invite)/
  t.same(
    files.filter((file) => test.test(read(file))),
    [],
  )
})

t.test('code asks for a capability by name, and never compares a feature level with a fixed one', async (t) => {
  const withLevels = files.filter((file) => /level|version/i.test(read(file)))
  const found = withLevels.filter((file) => file !== 'model/capabilities.ts').flatMap((file) => bareLevelsIn(parse(file)))
  // These enforce the levels themselves: they compare two levels from data, or one with the highest that this release knows.
  const mechanism = [
    `base/version.ts: releaseLevel = ${releaseLevel}`,
    'features/backup/header.ts: head.level > releaseLevel',
    'features/backup/off-site/manifest.ts: head.level > releaseLevel',
    'frontends/servers/upgrade.ts: level > releaseLevel',
    'model/level.ts: now < releaseLevel',
    'peer/directory/state-dir.ts: identity.format <= releaseLevel',
    'protocol/store/level-reached.ts: levelOf(view.cluster) === releaseLevel',
    'protocol/store/level-reached.ts: needed <= levelOf(cluster)',
    'protocol/store/resources/cluster/ops.ts: level <= levelOf(cluster)',
    'protocol/store/resources/cluster/rows.ts: levelOf(was) !== levelOf(now)',
    'scheduler/node-table.ts: nodeLevelOf(node) >= level',
  ]
  t.strictSame(found.toSorted(), mechanism, 'use `supports` or `levelFor` of model/capabilities')
})

t.test('the check of levels detects the usual ways to write a bare comparison', async (t) => {
  const isBare = (code: string) => bareLevelsIn(parse('sample.ts', code)).length > 0
  for (const code of [
    'levelOf(view.cluster) < 3',
    'levelOf(view.cluster) < needed',
    'level >= releaseLevel',
    '5 <= nodeLevelOf(node)',
    'level === 1',
    '(status.level ?? 1) >= 6',
    '(await levelOfCluster(flow).catch(() => 0)) > 7',
    'software?.level !== 9',
    "link.version >= levelFor('dials')",
    'level >= capabilities.cache.level',
    'version < 6',
    'Math.max(newest.level, 9)',
    'const level = isDelayed ? 5 : 3',
    'const cacheLevel = 8 as const',
    "const cacheLevel = levelFor('cache')",
    'operation({ level: 10 })',
  ])
    t.ok(isBare(code), code)
  for (const code of ["supports(cluster, 'cache')", 'a.level > b.level', 'key.version > 0', 'operation({ level: 9 })'])
    t.notOk(isBare(code), code)
})

t.test('the code uses every capability, so the table in the upgrade guide cannot drift from it', async (t) => {
  const asking = /\b(?:supports|nodeSupports|nodeLacks|levelFor|isBelowLevel)\(.*|const capability = .*/g
  const lines = files.flatMap((file) => read(file).match(asking) ?? [])
  const named = new Set(lines.join().match(/(?<=')\w+(?=')/g))
  t.strictSame(
    Object.keys(capabilities).filter((name) => !named.has(name)),
    [],
  )
})

t.test('the check detects an upward import and a cycle', async (t) => {
  t.notOk(allowed({ from: 'control/manager/manager.ts', to: 'features/queues/manager.ts' }))
  t.notOk(allowed({ from: 'peer/peer.ts', to: 'peer/offline/down.ts' }))
  t.notOk(allowed({ from: 'base/ids.ts', to: 'model/tasks/task.ts' }))
  t.notOk(allowed({ from: 'runtime/agent/agent.ts', to: 'protocol/store/store.ts' }))
  t.notOk(allowed({ from: 'peer/peer.ts', to: 'frontends/cli/main.ts' }))
  t.ok(allowed({ from: 'model/tasks/task.ts', to: 'base/ids.ts' }))
  const loop = new Map([
    ['a', ['b']],
    ['b', ['c']],
    ['c', ['b']],
  ])
  t.strictSame(cycles(loop), ['b → c → b'])
})

/** Finds the code that names a feature level in another way than by a capability. */
function bareLevelsIn(source: ts.SourceFile): string[] {
  const textOf = (node: ts.Node) => node.getText(source)
  const numberOf = (node: ts.Node) => (ts.isNumericLiteral(node) ? Number(node.text) : Number.NaN)
  const isFixed = (text: string) => /\blevelFor\(|\bcapabilities\b.*\.level\b/.test(text)
  const isPair = (a: ts.Node, b: ts.Node) =>
    (numberOf(b) >= 0 && /level\b(?!\.length)/i.test(textOf(a))) || (numberOf(b) > 1 && /\bversion$/.test(textOf(a)))
  const isBare = (node: ts.Node): boolean => {
    if (ts.isBinaryExpression(node) && /^([<>]=?|[!=]==?)$/.test(textOf(node.operatorToken))) {
      const readsLevel = /\b(levelOf|nodeLevelOf|levelOfCluster|releaseLevel)\b/.test(textOf(node))
      return readsLevel || isFixed(textOf(node)) || isPair(node.left, node.right) || isPair(node.right, node.left)
    }
    if (ts.isCallExpression(node) && /^Math\.m(ax|in)$/.test(textOf(node.expression)))
      return node.arguments.some((a) => node.arguments.some((b) => numberOf(b) > 1 && isPair(a, b)))
    if (ts.isVariableDeclaration(node) && node.initializer && /level$/i.test(textOf(node.name)))
      return isFixed(textOf(node.initializer)) || /\b([2-9]|\d\d)\b/.test(textOf(node.initializer))
    // Declarations up to level 9 may hold a number. A later one names its capability, so that the upgrade guide lists it.
    return ts.isPropertyAssignment(node) && textOf(node.name) === 'level' && numberOf(node.initializer) > 9
  }
  const found: string[] = []
  const visit = (node: ts.Node): void => {
    if (isBare(node)) found.push(`${source.fileName}: ${textOf(node)}`)
    ts.forEachChild(node, visit)
  }
  visit(source)
  return found
}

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
