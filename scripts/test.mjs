// Runs the checks and tests of a suite, and ends with the true count: `N passed, N failed[, N skipped]`. Paths select single test files.
// `--suite NAME` runs a suite of scripts/test/suites.mjs. `--times` prints the time of each file as it ends.
// `--all-seeds` adds the later nine tenths of the two longest simulations' seeds to any suite. They take only idle processor time.
// `--node VERSION`, which may be repeated, also runs the pure tests, and those of `onEachNode`, on that version of Node.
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
import { Progress } from './test/progress.mjs'
import {
  batchOf,
  crowded,
  isInSuite,
  kindOf,
  longest,
  moreSeeds,
  onEachEngine,
  onEachNode,
  solitary,
  suites,
} from './test/suites.mjs'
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
  ['docs/reference says what the types say', process.execPath, 'scripts/reference.mjs', '--check'],
  ['no unused files, exports or dependencies (knip)', bin('knip')],
]

const { positionals: asked, values } = parseArgs({
  allowPositionals: true,
  options: {
    'all-seeds': { type: 'boolean' },
    engine: { type: 'string' },
    node: { type: 'string', multiple: true, default: [] },
    suite: { type: 'string', default: 'main' },
    times: { type: 'boolean' },
  },
})
if (!suites.includes(values.suite)) throw new Error(`--suite: expected one of ${suites.join(', ')}, got ${values.suite}`)
const isWhole = asked.length === 0
const checks = (isWhole && { main: [...lints, ...packageChecks], quick: lints }[values.suite]) || []
const otherEngine = values.engine && resolve(values.engine)

/** At most two: a container may have fewer processors than it sees, and clusters in real time disturb each other. */
const processors = Math.min(2, availableParallelism())
/** A file that waits needs about a third of a processor, and half of one if it runs engines. */
const waitingMax = processors * (isWhole && values.suite === 'main' ? 3 : 2)

const progress = new Progress()
/** The reason of each skipped test. */
const skips = []
const ending = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.once(signal, async () => {
    progress.say(`${signal}: ending what runs`)
    ending.abort()
    await endAllContained()
    process.exit(1)
  })
}
if (await check('types check and the build is made', process.execPath, 'scripts/build.mjs', '--if-stale')) await runTests()
else progress.say('tests not run: the build failed')
progress.end()
for (const reason of new Set(skips)) progress.say(`skipped ${skips.filter((each) => each === reason).length}: ${reason}`)
const { passed, failed, skipped } = progress.counts
progress.say(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`)
process.exit(failed === 0 ? 0 : 1)

async function runTests() {
  const isPlayed = (name) => (moreSeeds.includes(name) ? values['all-seeds'] : isInSuite(values.suite, name))
  const names = isWhole ? allNames().filter(isPlayed) : asked.map(nameOf)
  const isSolitary = (name) => solitary.includes(batchOf(name))
  const together = names.filter((name) => !isSolitary(name))
  const again = otherEngine ? together.filter((name) => onEachEngine.includes(name)) : []
  const others = values.node.map((version) => ({ node: otherNode(version), label: `node ${version}: ` }))
  // Newer versions of Node play the seeds a quarter faster.
  const optionsOf = ({ name }) =>
    moreSeeds.includes(name) ? { node: others.at(-1)?.node, limitMs: 1_800_000, isSpare: true } : {}
  const jobs = [
    ...checks.map((each) => ({ name: each[0], kind: 'computes', lanes: 1, run: () => check(...each) })),
    ...batches(together).map((batch) => testJob(batch, optionsOf(batch))),
    ...batches(again).map((batch) => testJob(batch, { engine: otherEngine, label: 'second engine: ' })),
  ].sort((one, other) => rankOf(one.name) - rankOf(other.name))
  const portable = batches(together.filter((name) => isInSuite('quick', name) || onEachNode.includes(name)))
  for (const other of others) jobs.push(...portable.map((batch) => testJob(batch, other)))
  const last = batches(names.filter(isSolitary))
  progress.total = progress.seconds.size + jobs.length + last.length
  await runInLanes(jobs, { processors, waitingMax }, ending.signal)
  for (const batch of last) if (!ending.signal.aborted) await testJob(batch, { engine: otherEngine }).run()
  const slowest = [...progress.seconds].sort(([, a], [, b]) => b - a).slice(0, 12)
  progress.say(`${names.length} test files in ${progress.elapsed}; longest: ${slowest.map((each) => each.join(' ')).join(', ')}`)
}

async function check(name, command, ...args) {
  const { failed, output } = await progress.during(name, () => runCommand(command, args))
  progress.say(`${failed ? 'FAILED' : 'ok'}  ${name} (${progress.seconds.get(name)} s)`)
  if (failed) progress.say(output)
  return !failed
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
  return { [end === 0 ? 'passed' : 'failed']: 1, output: output || String(end) }
}

/** Resolves to the path of the program; to undefined when it cannot be had, which counts as a failure. */
async function otherNode(version) {
  try {
    return await installNode(version)
  } catch (error) {
    progress.counts.failed++
    progress.say(`FAILED  ${error.message}`)
    return undefined
  }
}

/** Groups the files into `{ name, members }`, each for one process. */
function batches(names) {
  const groups = new Map()
  for (const name of names) {
    const key = isWhole ? batchOf(name) : name
    groups.set(key, [...(groups.get(key) ?? []), name])
  }
  return [...groups].map(([name, members]) => ({ name, members }))
}

/**
 * @param options.node A promise of the path of another Node than this one.
 * @param options.engine The directory of another `dockerd` than the installed one.
 * @param options.label Tells this run of the files from their usual one.
 */
function testJob({ name, members }, { node = process.execPath, engine, label = '', limitMs, isSpare } = {}) {
  const paths = members.map((each) => join(tests, `${each}.test.js`))
  const title = `${label}${name}`
  const kind = kindOf(members[0])
  const isBatch = members.length > 1
  const options = {
    limitMs,
    isSpare,
    // Simulations make much garbage that dies young.
    flags: kind === 'computes' ? ['--min-semi-space-size=16'] : [],
    args: isBatch || label !== '' ? [title.replace(/\W+/g, '-')] : [],
    variables: {
      SKEIN_TEST_FILES: paths.join(delimiter),
      ...(engine && { SKEIN_TEST_DOCKERD: join(engine, 'dockerd') }),
    },
  }
  const run = async () => {
    const { failed, words, reasons } = await progress.during(title, async () => {
      const program = await node
      if (program === undefined) return { reasons: [] }
      return runTapFile(title, isBatch ? 'scripts/test/batch.mjs' : paths[0], { ...options, node: program })
    })
    skips.push(...reasons)
    if (values.times) progress.say(`${title}: ${progress.seconds.get(title)} s`)
    if (failed > 0) progress.say(`\n${words}`)
  }
  return { name, kind, lanes: crowded.includes(name) ? 2 : 1, run }
}

/** Takes the path of a compiled file or of its source. */
function nameOf(path) {
  return relative(path.endsWith('.ts') ? 'test' : tests, path).replace(/\.test\.[jt]s$/, '')
}

/** Lists the sources, because dist/ still holds the files that were moved or removed since an earlier build. */
function allNames() {
  const paths = readdirSync('test', { recursive: true }).filter((path) => path.endsWith('.test.ts'))
  const names = paths.map((path) => nameOf(join('test', path))).sort()
  const gone = longest.find((name) => !names.some((each) => batchOf(each) === name))
  if (gone !== undefined) throw new Error(`${gone} is named among the longest in scripts/test/suites.mjs, and is not there`)
  return names
}

/** The checks, whose failures should show early, then the longest, then the rest. */
function rankOf(name) {
  if (checks.some(([each]) => each === name)) return -1
  return longest.includes(name) ? longest.indexOf(name) : longest.length
}
