// Runs the checks and tests of suites or parts, and ends with the true count: `N passed, N failed[, N skipped]`.
// Leaf assertions of tap are not counted; each `t.test(...)` that holds assertions of its own is one test, and so is each check below.
import { readdirSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, isAbsolute, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { endAllContained, startContained } from './test/contained.mjs'
import { chosenDockerd, installedEngine } from './test/engines.mjs'
import { environmentOf } from './test/inputs.mjs'
import { installNode } from './test/node-versions.mjs'
import { batchOf, computes, isSolitary, runsOnEachNode, splitByEngine } from './test/placement.mjs'
import { namesOf, planOf } from './test/plan.mjs'
import { Progress } from './test/progress.mjs'
import { Record } from './test/record.mjs'
import { Results } from './test/results.mjs'
import { inOrder, runTogether } from './test/schedule.mjs'
import { isInSuite } from './test/suites.mjs'
import { runTapFiles } from './test/tap-file.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
process.chdir(root)
const tool = (name) => [process.execPath, 'scripts/test-deps.mjs', name]

const formatting = ['formatting and lint (biome)', join(root, 'node_modules', '.bin', 'biome'), 'check', '.']
const slowChecks = [
  ['types of tests and benchmarks (tsc)', process.execPath, 'node_modules/typescript-native/bin/tsc', '--noEmit'],
  ['lint with types (oxlint)', ...tool('oxlint'), '--type-aware'],
  ['package is well formed (publint)', ...tool('publint'), '--strict'],
  ['types resolve for consumers (attw)', ...tool('attw'), '--pack', '.', '--no-emoji'],
  ['docs/reference matches the types', process.execPath, 'scripts/reference.mjs', '--check'],
  ['no unused files, exports or dependencies (knip)', ...tool('knip')],
]
const spelling = ['spelling (cspell)', ...tool('cspell'), '--no-progress']
const checksOf = { quick: [formatting], process: [formatting, ...slowChecks], prose: [spelling] }

/** Every run updates the local record. The committed record serves a fresh clone. */
const records = { committed: join('scripts', 'test', 'record.tsv'), local: join('.tap', 'record.tsv') }
/** At most two: a container may have fewer processors than it sees, and clusters in real time disturb each other. */
const processors = Math.min(2, availableParallelism())

const { allNames, plan } = readPlan()
const record = new Record([records.committed, records.local])
const results = plan.suite.includes('release') ? new Results(root) : undefined
if (plan.fresh) results?.clear()
/** How many of the passed tests come from an earlier run. */
let resumed = 0
const progress = new Progress()
/** The reason of each skipped test. */
const skips = []
/** What has failed. It is printed again at the end, because a long log is read from there. */
const failures = []
const ending = new AbortController()
// A signal to the whole pipeline also ends the reader of the output. The clean-up must still run.
process.stdout.on('error', () => undefined)
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  // npm passes a signal on, so it can arrive twice. The run then ends as usual, with its failures.
  process.on(signal, async () => {
    if (ending.signal.aborted) return
    progress.print(`${signal}: ending what runs`)
    ending.abort()
    await endAllContained()
  })
}
const buildFlags = ['--if-stale', ...(plan.names.every((name) => isInSuite('main', name)) ? [] : ['--test-deps'])]
if (await check('build', process.execPath, 'scripts/build.mjs', ...buildFlags)) await runTests()
else progress.print('tests not run: the build failed')
progress.end()
for (const reason of new Set(skips)) progress.print(`skipped ${skips.filter((each) => each === reason).length}: ${reason}`)
for (const failureText of failures) progress.print(`\n${failureText}`)
if (resumed > 0) progress.print(`not repeated: ${resumed} of the passed tests; --fresh runs them again`)
if (ending.signal.aborted) {
  progress.counts.failed ||= 1
  progress.print(`the run was interrupted${results ? '; the same command continues it' : ''}`)
}
const { passed, failed, skipped } = progress.counts
progress.print(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`)
process.exit(failed === 0 ? 0 : 1)

async function runTests() {
  const { names, fullSuites } = plan
  const runs = runsByEngine()
  const jobsOf = (isWanted) => runs.flatMap(({ names, ...options }) => testJobs(names.filter(isWanted), options))
  const portable = names.filter(runsOnEachNode)
  const checks = [...new Set(fullSuites.flatMap((suite) => checksOf[suite] ?? []))]
  const jobs = [
    // The failures of checks should show early.
    ...checks.map((each) => ({ cost: { wall: 1, cpu: 1 }, run: () => check(...each) })),
    ...inOrder([
      ...jobsOf((name) => !isSolitary(name)),
      ...plan.node.flatMap((version) => testJobs(portable, { node: otherNode(version), version, label: `node ${version}: ` })),
    ]),
  ]
  progress.files.total = runs.flatMap((run) => run.names).length + plan.node.length * portable.length
  await runTogether(jobs, processors, ending.signal)
  for (const job of jobsOf(isSolitary)) if (!ending.signal.aborted) await job.run()
  record.write(records.local, allNames)
  if (plan.record) record.write(records.committed, allNames)
  progress.print(
    `${new Set(runs.flatMap((run) => run.names)).size} test files in ${progress.elapsed}; the slowest, in seconds:\n${record.slowest()}`,
  )
}

/** Groups the files by engine. Each group has its `names`, and options for `runBatch`. */
function runsByEngine() {
  const { usual, installed } = splitByEngine(plan, allNames)
  const runs = [
    { names: usual.filter((name) => !installed.includes(name)), engine: plan.engine },
    { names: installed, engine: installedEngine() },
  ]
  const repeated = usual.filter((name) => installed.includes(name))
  if (plan.engine ?? chosenDockerd(process.env)) runs.push({ names: repeated, engine: plan.engine, label: 'newest engine: ' })
  else if (repeated.length > 0) {
    progress.counts.skipped++
    skips.push('there is no second engine; .ci/run unpacks the newest, and --engine names another')
  }
  return runs
}

async function check(name, command, ...args) {
  const { failed, output } = await progress.during(name, () => runCommand(command, args))
  if (failed) report(`not ok: ${name}\n${output}`)
  else progress.print(`ok  ${name} (${progress.seconds.get(name)} s)`)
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
    progress.print(`FAILED  ${error.message}`)
    return undefined
  }
}

/** One job for each process. */
function testJobs(names, options = {}) {
  return [...new Set(names.map(batchOf))].map((batch) => {
    const members = names.filter((name) => batchOf(name) === batch)
    return { cost: record.costOf(members), run: () => runBatch(members.length > 1 ? batch : members[0], members, options) }
  })
}

/**
 * @param options.node A promise of the path of another Node than this one.
 * @param options.version The version of that Node, as `--node` takes it.
 * @param options.engine The directory of another `dockerd` than the tests' default.
 * @param options.label Tells this run of the files from their usual one.
 */
async function runBatch(batch, members, { node = process.execPath, version, engine, label = '' }) {
  const title = `${label}${batch}`
  const paths = members.map((name) => join('dist', 'test', `${name}.test.js`))
  const onFileEnd = (path) => progress.files.done.add(`${label}${path}`)
  const options = {
    limitMs: Math.max(...members.map(limitMsOf)),
    // Simulations make much garbage that dies young.
    flags: computes(members[0]) ? ['--min-semi-space-size=16'] : [],
    variables: engine && { SKEIN_TEST_DOCKERD: join(engine, 'dockerd') },
    maySkip: plan.maySkip,
    onFileEnd,
  }
  const {
    failed,
    failureText,
    reasons = [],
    costs = [],
    failedPaths,
  } = await progress.during(title, async () => {
    const program = await node
    return program === undefined || ending.signal.aborted ? {} : runUnlessPassed(title, paths, { ...options, node: program })
  })
  for (const path of paths) onFileEnd(path)
  skips.push(...reasons)
  for (const [path, cost] of costs) {
    const file = `${label}${members[paths.indexOf(path)]}`
    record.add(file, cost)
    if (plan.times) progress.print(`${file}: ${cost.wall.toFixed(1)} s, ${cost.cpu.toFixed(1)} s of processor time`)
  }
  if (!failed) return
  const files = failedPaths.map((path) => `test/${members[paths.indexOf(path)]}.test.ts`)
  const flags = [engine && `--engine '${engine}'`, version && `--node ${version}`].filter(Boolean)
  report(`${failureText}\nreplay: npm test -- ${[...files, ...flags].join(' ')}`)
}

async function runUnlessPassed(title, paths, options) {
  if (results === undefined) return runTapFiles(title, paths, options)
  const job = { paths, ...environmentOf(options) }
  const passed = results.passedIn(job)
  if (passed !== undefined) {
    resumed += passed
    progress.print(`ok  ${title} (passed in an earlier run)`)
    return { passed }
  }
  const outcome = await runTapFiles(title, paths, options)
  const reason = results.add(job, outcome)
  if (reason !== undefined) progress.print(`${title} has passed, but will run again: ${reason}`)
  return outcome
}

function report(failureText) {
  failures.push(failureText)
  progress.print(`\n${failureText}`)
}

/** A file that takes longer hangs. Each limit is several times what the longest such file takes on a busy machine. */
function limitMsOf(name) {
  if (isInSuite('release', name)) return isSolitary(name) ? 3_600_000 : 1_800_000
  return isInSuite('main', name) ? 240_000 : 900_000
}

function readPlan() {
  const args = process.argv.slice(2).map((each) => (isAbsolute(each) ? relative(root, each) : each))
  try {
    // These are the sources, because dist/ still holds the files that were moved or removed since an earlier build.
    const allNames = namesOf(readdirSync('test', { recursive: true }))
    return { allNames, plan: planOf(args, allNames) }
  } catch ({ message }) {
    console.error(message)
    process.exit(1)
  }
}
