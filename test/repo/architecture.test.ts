/**
 * Enforces the import rules of ARCHITECTURE.md by parsing the sources in lib/. A layer is a top-level folder, and a part is a
 * folder within one. A part's `index.ts` header may list the only parts that it can import.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import ts from 'typescript'
import { minimumLevel, releaseLevel } from '../../lib/base/version.js'
import { type Capability, capabilities, levelFor } from '../../lib/model/capabilities.js'

// The compiled test runs from dist/test/, and lib/ is next to dist/.
const lib = fileURLToPath(new URL('../../../lib', import.meta.url))

const read = (file: string): string => readFileSync(join(lib, file), 'utf8')

/** A layer imports only those before it. Imports of types count too. */
const layers = 'base model raft protocol overlay scheduler runtime control features peer lab frontends entries index.ts'.split(
  ' ',
)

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
  const parts = new Set(files.filter((file) => !/^(features|entries)\//.test(file)).map(partOf))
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

t.test('each published entry has a file that only lists its exports by name, and that no other file imports', async (t) => {
  const entries = files.filter((file) => file === 'index.ts' || file.startsWith('entries/'))
  const { exports } = JSON.parse(read('../package.json')) as { exports: Record<string, { types?: string }> }
  const published = Object.values(exports).flatMap(({ types }) => types?.replace(/^.*\/types\/(.*)\.d\.mts$/, '$1.ts') ?? [])
  t.strictSame(published.toSorted(), entries.toSorted(), 'package.json publishes these files and no others')
  t.strictSame(
    imports.filter(({ to }) => entries.includes(to)),
    [],
    'import the module that declares the name, or the index.ts of its folder',
  )
  const isList = (node: ts.Node) => ts.isExportDeclaration(node) && node.exportClause?.kind === ts.SyntaxKind.NamedExports
  t.strictSame(
    entries.filter((file) => !parse(file).statements.every(isList)),
    [],
    'with `export *`, a new internal export would be published',
  )
})

/** Only the store and the readers of backups meet a feature level below the minimum. */
const readsStoredData = (file: string): boolean =>
  /^(protocol\/store\/|features\/backup\/(legacy\/|restored-tables\.ts))/.test(file)
/** A spec field keeps its level for ever, because that shapes the stored spec. */
const isFieldTable = (file: string): boolean => /^model\/(spec|traffic)\/.*fields\.ts$/.test(file)

t.test('each file of a legacy/ folder has one importer outside that folder, and its header names a capability', async (t) => {
  const legacy = files.filter((file) => file.includes('/legacy/'))
  t.ok(legacy.length > 0)
  for (const file of legacy) {
    const isForMinimum = Object.entries(capabilities).some(
      ([name, level]) => level > minimumLevel && read(file).includes(`\`${name}\``),
    )
    t.ok(readsStoredData(file) || isForMinimum, `lib/${file} is for stored data, or for the minimum level`)
    const folder = file.replace(/(?<=\/legacy\/).*/, '')
    const importers = new Set(imports.flatMap(({ from, to }) => (to === file && !from.startsWith(folder) ? from : [])))
    t.equal(importers.size, 1, `lib/${file} has one importer`, { importers: [...importers] })
    const [header = ''] = read(file).split('*/')
    t.ok(
      Object.keys(capabilities).some((name) => header.includes(`\`${name}\``)),
      `lib/${file} says below which capability it is needed`,
    )
  }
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
  const starts = ['features/client-list.ts', 'entries/queue.ts', 'entries/keyv.ts', 'entries/node-cron.ts']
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
    'features/rebuild/open-backup.ts',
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
    'features/rebuild/browse',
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
  // These enforce the levels themselves: they compare two levels from data, or one with this release's limits.
  const mechanism = [
    `base/version.ts: minimumLevel = ${minimumLevel}`,
    `base/version.ts: releaseLevel = ${releaseLevel}`,
    'control/client/connection/held-cluster.ts: level >= minimumLevel',
    'control/client/connection/held-cluster.ts: version >= releaseLevel',
    'control/manager/controllers/minimum-level.ts: heldLevelOf(node) < minimumLevel',
    'control/manager/controllers/minimum-level.ts: levelOf(store.view().cluster) >= minimumLevel',
    'features/backup/header.ts: head.level > releaseLevel',
    'features/backup/off-site/manifest.ts: head.level > releaseLevel',
    'features/stacks/deploy/prepare.ts: levelOfSpec(spec) <= minimumLevel',
    'frontends/servers/old-cluster.ts: failure.detail.theirs < minimumLevel',
    'frontends/servers/old-cluster.ts: level < minimumLevel',
    'frontends/servers/old-cluster.ts: level >= minimumLevel',
    'frontends/servers/old-cluster.ts: nodeLevelOf(node) >= releaseLevel',
    'frontends/servers/upgrade.ts: level > releaseLevel',
    'model/level.ts: nodeLevelOf(node) < minimumLevel',
    'model/level.ts: now < releaseLevel',
    'peer/directory/state-dir.ts: identity.format <= releaseLevel',
    'protocol/store/level-reached.ts: levelOf(view.cluster) === releaseLevel',
    'protocol/store/level-reached.ts: needed <= levelOf(cluster)',
    'protocol/store/resources/cluster/ops.ts: level <= levelOf(cluster)',
    'protocol/store/resources/cluster/rows.ts: levelOf(was) !== levelOf(now)',
    'scheduler/node-table.ts: Math.max(minimumLevel, nodeLevelOf(node)) >= level',
  ]
  t.strictSame(found.toSorted(), mechanism, 'use `supports` or `levelFor` of model/capabilities')
})

t.test('the check of levels detects the usual ways to write a bare comparison', async (t) => {
  const isBare = (code: string, file = 'sample.ts') => bareLevelsIn(parse(file, code)).length > 0
  for (const code of [
    'levelOf(view.cluster) < 3',
    'levelOf(view.cluster) < needed',
    'level >= releaseLevel',
    '5 <= nodeLevelOf(node)',
    'level === 1',
    '(status.level ?? 1) >= 6',
    'level < minimumLevel',
    'software?.level !== 9',
    "link.version >= levelFor('dials')",
    'level >= capabilities.cache',
    'version < 6',
    'Math.max(newest.level, 9)',
    'const level = isDelayed ? 5 : 3',
    'const cacheLevel = 8 as const',
    "const cacheLevel = levelFor('cache')",
    'operation({ level: 9 })',
  ])
    t.ok(isBare(code), code)
  for (const code of ["supports(cluster, 'cache')", 'a.level > b.level', 'key.version > 0']) t.notOk(isBare(code), code)
  const isBareField = (level: string) => isBare(`({ level: ${level} })`, 'model/spec/spec-fields.ts')
  t.same(['releaseLevel', '11', '9', "levelFor('cache')"].map(isBareField), [true, true, false, false])
})

t.test('outside the store and the readers of backups, no code asks about a level up to the minimum', async (t) => {
  const old = files
    .filter((file) => !readsStoredData(file) && !isFieldTable(file))
    .flatMap((file) => capabilitiesIn(file).flatMap((name) => (levelFor(name) <= minimumLevel ? `lib/${file}: ${name}` : [])))
  t.strictSame(old, [], 'every peer and cluster has these, so delete the checks with their old paths')
  const store = files.filter((file) => file.startsWith('protocol/store/')).map(read)
  const wrappers = [...store.join().matchAll(/^export function (\w+)\(.*\n +return supports\(.*'(\w+)'/gm)]
    .filter(([, , name]) => levelFor(name as Capability) <= minimumLevel)
    .map(([, wrapper]) => wrapper)
  t.ok(wrappers.includes('hasMarks'))
  const asking = new RegExp(`\\b(${wrappers.join('|')})\\(`)
  t.strictSame(
    files.filter((file) => !readsStoredData(file) && asking.test(read(file))),
    [],
    "nor through the store's functions",
  )
})

t.test('the code uses every capability', async (t) => {
  const named = new Set(files.flatMap(capabilitiesIn))
  t.strictSame(
    Object.keys(capabilities).filter((name) => !named.has(name as Capability)),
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

/** The capabilities that a file asks about. */
function capabilitiesIn(file: string): Capability[] {
  const lines = read(file).match(/^(?!\s*(?:\/?\*|\/\/)).*\b(?:supports\(|levelFor\(|Capability\b).*/gm) ?? []
  const names: readonly string[] = lines.join().match(/(?<=')\w+(?=')/g) ?? []
  return names.filter((name): name is Capability => Object.hasOwn(capabilities, name))
}

/** Finds the code that names a feature level in another way than by a capability. */
function bareLevelsIn(source: ts.SourceFile): string[] {
  const textOf = (node: ts.Node) => node.getText(source)
  const numberOf = (node: ts.Node) => (ts.isNumericLiteral(node) ? Number(node.text) : Number.NaN)
  const isFixed = (text: string) => /\blevelFor\(|\bcapabilities(\[|\.(?!length))/.test(text)
  const isPair = (a: ts.Node, b: ts.Node) =>
    (numberOf(b) >= 0 && /level\b(?!\.length)/i.test(textOf(a))) || (numberOf(b) > 1 && /\bversion$/.test(textOf(a)))
  const isBare = (node: ts.Node): boolean => {
    if (ts.isBinaryExpression(node) && /^([<>]=?|[!=]==?)$/.test(textOf(node.operatorToken))) {
      const readsLevel = /\b(levelOf|nodeLevelOf|releaseLevel|minimumLevel)\b/.test(textOf(node))
      return readsLevel || isFixed(textOf(node)) || isPair(node.left, node.right) || isPair(node.right, node.left)
    }
    if (ts.isCallExpression(node) && /^Math\.m(ax|in)$/.test(textOf(node.expression)))
      return node.arguments.some((a) => node.arguments.some((b) => numberOf(b) > 1 && isPair(a, b)))
    if (ts.isVariableDeclaration(node) && node.initializer && /level$/i.test(textOf(node.name)))
      return isFixed(textOf(node.initializer)) || /\b([2-9]|\d\d)\b/.test(textOf(node.initializer))
    if (!ts.isPropertyAssignment(node) || textOf(node.name) !== 'level') return false
    // A newer field names its capability. `releaseLevel` would raise the field's level with each release.
    if (isFieldTable(source.fileName)) return numberOf(node.initializer) > 10 || /\b(release|minimum)Level\b/.test(textOf(node))
    return numberOf(node.initializer) > 1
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
