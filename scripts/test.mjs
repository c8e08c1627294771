// Runs every check and test, and ends with the true count: `N passed, N failed[, N skipped]`. Paths select single test files.
// `--suite NAME` runs a suite of scripts/test/suites.mjs. `--times` prints the time of each file as it ends.
// `--node VERSION`, which may be repeated, also runs the pure tests on that version of Node.
// `--engine DIR` also runs the drill, and again the tests of images, builds and names, with the `dockerd` in DIR. See scripts/unpack-engine.sh.
// Leaf assertions of tap are not counted; each `t.test(...)` that holds assertions of its own is one test, and so is each check below.
import { readdirSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { delimiter, dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { endAllContained, startContained } from './test/contained.mjs'
import { runInLanes } from './test/lanes.mjs'
import { installNode } from './test/node-versions.mjs'
import { isInSuite, kindOf, longest, onEachEngine, solitary, suites } from './test/suites.mjs'
import { runTapFile } from './test/tap-file.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
process.chdir(root)
const tests = join('dist', 'test')
const bin = (name) => join(root, 'node_modules', '.bin', name)

const lints = [
  ['formatting and lint (biome)', bin('biome'), 'check', '.'],
  ['lint with types (oxlint)', bin('oxlint'), '--type-aware'],
]
const packageChecks = [
  ['package is well formed (publint)', bin('publint'), '--strict'],
  ['types resolve for consumers (attw)', bin('attw'), '--pack', '.', '--profile', 'esm-only', '--no-emoji'],
  ['docs/reference/errors.md says what lib/base/errors.ts says', process.execPath, 'scripts/errors-doc.mjs', '--check'],
  ['no unused files, exports or dependencies (knip)', bin('knip')],
]

/** At most two: a container may have fewer processors than it sees, and clusters in real time disturb each other. */
const processors = Math.min(2, availableParallelism())

const counts = { passed: 0, failed: 0, skipped: 0 }
const seconds = new Map()
const { positionals: asked, values } = parseArgs({
  allowPositionals: true,
  options: {
    engine: { type: 'string' },
    node: { type: 'string', multiple: true, default: [] },
    suite: { type: 'string', default: 'all' },
    times: { type: 'boolean' },
  },
})
if (!suites.includes(values.suite)) throw new Error(`--suite: expected one of ${suites.join(', ')}, got ${values.suite}`)
const checks = { all: [...lints, ...packageChecks], quick: lints }[values.suite] ?? []
const ending = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.once(signal, async () => {
    console.log(`${signal}: ending what runs`)
    ending.abort()
    await endAllContained()
    process.exit(1)
  })
}
if (await check('types check and the build is made', process.execPath, 'scripts/build.mjs', '--if-stale')) {
  const startedAt = performance.now()
  const files =
    asked.length > 0
      ? asked.map((path) => relative(tests, path))
      : inOrder(testFiles()).filter((file) => isInSuite(values.suite, nameOf(file)))
  const pure = files.filter((file) => isInSuite('quick', nameOf(file)))
  const batches = asked.length > 0 ? pure.map((file) => [file]) : byFolder(pure)
  const last = files.filter((file) => solitary.includes(nameOf(file)))
  const alone = files.filter((file) => !pure.includes(file) && !last.includes(file)).map((file) => [file])
  const jobs = [...alone, ...batches].map((batch) => testJob(batch))
  // The longest check is as long as a long file of tests.
  if (asked.length === 0)
    jobs.splice(longest.length, 0, ...checks.map((each) => ({ kind: 'computes', run: () => check(...each) })))
  const again = values.engine === undefined ? [] : files.filter((file) => onEachEngine.includes(nameOf(file)))
  jobs.splice(
    Math.min(alone.length, longest.length),
    0,
    ...again.map((file) => testJob([file], undefined, resolve(values.engine))),
  )
  const versions = values.node.map((version) => ({ version, program: otherNode(version) }))
  jobs.push(...versions.flatMap((each) => batches.map((batch) => testJob(batch, each))))
  await runInLanes(jobs, processors, ending.signal)
  for (const file of last)
    if (!ending.signal.aborted) await testJob([file], undefined, values.engine && resolve(values.engine)).run()
  const slowest = [...seconds].sort(([, a], [, b]) => b - a).slice(0, 12)
  console.log(
    `${files.length} test files in ${secondsSince(startedAt)} s; longest: ${slowest.map((each) => each.join(' ')).join(', ')}`,
  )
} else {
  console.log('tests not run: the build failed')
}
const skipped = counts.skipped > 0 ? `, ${counts.skipped} skipped` : ''
console.log(`${counts.passed} passed, ${counts.failed} failed${skipped}`)
process.exit(counts.failed === 0 ? 0 : 1)

async function check(name, command, ...args) {
  const startedAt = performance.now()
  const { code, output } = await runCommand(command, args)
  counts[code === 0 ? 'passed' : 'failed']++
  console.log(`${code === 0 ? 'ok' : 'FAILED'}  ${name} (${secondsSince(startedAt)} s)`)
  if (code !== 0) console.log(output)
  return code === 0
}

async function runCommand(command, args) {
  const { child, ended } = startContained(command, args)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text) => {
      output += text
    })
  }
  const { end } = await ended
  return { code: end, output: output || String(end) }
}

/** Resolves to the path of the program; to undefined when it cannot be had, which counts as a failure. */
async function otherNode(version) {
  try {
    return await installNode(version)
  } catch (error) {
    counts.failed++
    console.log(`FAILED  ${error.message}`)
    return undefined
  }
}

function byFolder(files) {
  const folders = new Set(files.map((file) => topFolder(file)))
  return [...folders].map((folder) => files.filter((file) => topFolder(file) === folder))
}

function topFolder(file) {
  return file.split('/')[0]
}

/**
 * Runs the files in one process.
 * @param other `{ version, program }` of another Node than this one.
 * @param engine The directory of another `dockerd` than the installed one.
 */
function testJob(files, other, engine) {
  const [file] = files
  const isBatch = files.length > 1
  const isSolitary = solitary.includes(nameOf(file))
  const paths = files.map((each) => join(tests, each))
  const name = `${engine === undefined || isSolitary ? '' : 'second engine: '}${other === undefined ? '' : `node ${other.version}: `}${isBatch ? `${topFolder(file)}/*` : nameOf(file)}`
  const run = async () => {
    const node = other === undefined ? process.execPath : await other.program
    if (node === undefined) return
    const startedAt = performance.now()
    const { passed, failed, skipped, words } = await runTapFile(name, isBatch ? 'scripts/test/batch.mjs' : paths[0], {
      node,
      ...(isSolitary && { limitMs: 600_000 }),
      args: isBatch || other !== undefined ? [`${topFolder(file)}-${other?.version ?? 'own'}`] : [],
      variables: { SKEIN_TEST_FILES: paths.join(delimiter), ...(engine && { SKEIN_TEST_DOCKERD: join(engine, 'dockerd') }) },
    })
    seconds.set(name, secondsSince(startedAt))
    if (values.times) console.log(`${name}: ${seconds.get(name)} s`)
    counts.passed += passed
    counts.failed += failed
    counts.skipped += skipped
    if (failed > 0) console.log(`\n${words}`)
  }
  return { kind: kindOf(nameOf(file)), run }
}

function nameOf(file) {
  return file.replace(/\.test\.js$/, '')
}

/** Lists the sources, because dist/ still holds the files that were moved or removed since an earlier build. */
function testFiles() {
  const paths = readdirSync('test', { recursive: true }).filter((path) => path.endsWith('.test.ts'))
  return paths.map((path) => path.replace(/ts$/, 'js')).sort()
}

/** The longest, then the rest. */
function inOrder(files) {
  const first = longest.map((name) => `${name}.test.js`)
  const gone = first.find((file) => !files.includes(file))
  if (gone !== undefined) throw new Error(`${gone} is named among the longest in scripts/test/suites.mjs, and is not there`)
  return [...first, ...files.filter((file) => !first.includes(file))]
}

function secondsSince(startMs) {
  return Math.round((performance.now() - startMs) / 100) / 10
}
