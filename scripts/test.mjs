// Runs every check and test, and ends with the true count: `N passed, N failed[, N skipped]`. With paths: only these files of tests.
// `--node VERSION`, any number of times: on that version of Node too, those tests that compute and do not wait.
// Leaf assertions of tap are not counted; each `t.test(...)` that holds assertions of its own is one test, and so is each check below.
import { readdirSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { endAllContained, startContained } from './test/contained.mjs'
import { runInLanes } from './test/lanes.mjs'
import { installNode } from './test/node-versions.mjs'
import { runTapFile } from './test/tap-file.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
process.chdir(root)
const tests = join('dist', 'test')
const bin = (name) => join(root, 'node_modules', '.bin', name)

const checks = [
  ['formatting and lint (biome)', bin('biome'), 'check', '.'],
  ['lint with types (eslint)', bin('eslint'), '.'],
  ['package is well formed (publint)', bin('publint'), '--strict'],
  ['types resolve for consumers (attw)', bin('attw'), '--pack', '.', '--profile', 'esm-only', '--no-emoji'],
  ['docs/errors.md says what lib/base/errors.ts says', process.execPath, 'scripts/errors-doc.mjs', '--check'],
  ['no unused files, exports or dependencies (knip)', bin('knip')],
]

/** Begun first, so that at the end no processor waits for one of them. */
const longest = [
  'overlay/namespaces',
  'cluster/founding',
  'cluster/security',
  'raft/mutants',
  'cluster/network-faults',
  'chaos/chaos',
  'cluster/demo',
  'cluster/suspended',
  'cluster/nat',
  'cluster/roles',
  'sim/raft',
]

/** Where tests mostly wait: for timers, processes, networks. */
const waiting = [
  'chaos/',
  'cli/',
  'cluster/',
  'drivers/',
  'examples/',
  'overlay/namespaces',
  'overlay/datagram/',
  'overlay/transport/',
  'peer/membership/live-membership',
  'scripts/',
  'raft/autopilot/',
]

/**
 * The same on every version of Node: what looks at the repository or at other tests, and long simulations of code that uses none of its
 * modules.
 */
const once = ['architecture', 'docs', 'package', 'raft/mutants', 'sim/raft', 'sim/mutants']

/** Two at most: a container may have fewer than the machine it sees, and clusters in real time disturb each other. */
const processors = Math.min(2, availableParallelism())

const counts = { passed: 0, failed: 0, skipped: 0 }
const seconds = new Map()
const { positionals: asked, values } = parseArgs({
  allowPositionals: true,
  options: { node: { type: 'string', multiple: true, default: [] } },
})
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
  const files = asked.length > 0 ? asked.map((path) => relative(tests, path)) : inOrder(testFiles(tests))
  const jobs = files.map((file) => fileJob(file))
  // The longest check is as long as a long file of tests.
  if (asked.length === 0)
    jobs.splice(longest.length, 0, ...checks.map((each) => ({ kind: 'computes', run: () => check(...each) })))
  const versions = values.node.map((version) => ({ version, program: otherNode(version) }))
  const computing = files.filter((file) => kindOf(file) === 'computes' && !once.includes(nameOf(file)))
  jobs.push(...versions.flatMap((each) => computing.map((file) => fileJob(file, each))))
  await runInLanes(jobs, processors, ending.signal)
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

/** @param other `{ version, program }` of another Node than this one. */
function fileJob(file, other) {
  const name = `${other === undefined ? '' : `node ${other.version}: `}${nameOf(file)}`
  const run = async () => {
    const node = other === undefined ? process.execPath : await other.program
    if (node === undefined) return
    const startedAt = performance.now()
    const { passed, failed, skipped, words } = await runTapFile(name, join(tests, file), {
      node,
      args: other && [`node-${other.version}`],
    })
    seconds.set(name, secondsSince(startedAt))
    counts.passed += passed
    counts.failed += failed
    counts.skipped += skipped
    if (failed > 0) console.log(`\n${words}`)
  }
  return { kind: kindOf(file), run }
}

function kindOf(file) {
  return waiting.some((start) => nameOf(file).startsWith(start)) ? 'waits' : 'computes'
}

function nameOf(file) {
  return file.replace(/\.test\.js$/, '')
}

function testFiles(folder) {
  const paths = readdirSync(folder, { recursive: true }).filter((path) => path.endsWith('.test.js'))
  return paths.sort()
}

/** The longest, then the rest. */
function inOrder(files) {
  const first = longest.map((name) => `${name}.test.js`)
  const gone = first.find((file) => !files.includes(file))
  if (gone !== undefined) throw new Error(`${gone} is named among the longest in scripts/test.mjs, and is not there`)
  return [...first, ...files.filter((file) => !first.includes(file))]
}

function secondsSince(startMs) {
  return Math.round((performance.now() - startMs) / 100) / 10
}
