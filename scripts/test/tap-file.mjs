// Runs files of tests in a process of their own, and counts the results.
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { delimiter, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Parser } from 'tap-parser'
import { startContained } from './contained.mjs'
import { detailsOf, isFailure } from './failure.mjs'
import { readLine } from './reports.mjs'

const BATCH = fileURLToPath(new URL('batch.mjs', import.meta.url))
const LEAN = fileURLToPath(new URL('lean.cjs', import.meta.url))
const OUTPUT_MAX = 4_000

/**
 * Resolves to `{ passed, failed, skipped, reasons, failureText, costs, failedPaths }`. `reasons` says why each test was skipped, and `failureText` tells
 * what failed, each failure with its path of names. `costs` has each file's `{ wall, cpu }` by its path.
 * @param options.limitMs When one file has taken this long, the process is killed with all that it started.
 * @param options.node Path of the program that runs it. Default: the one that runs this.
 * @param options.flags Flags for Node.
 * @param options.variables Further environment variables.
 * @param options.maySkip A skip whose reason does not match this pattern is a failure.
 * @param options.onFileEnd Called with a file's path when the process moves on to the next file.
 */
export async function runTapFiles(name, paths, options) {
  const { limitMs, node = process.execPath, flags = [], variables, maySkip = /(?:)/, onFileEnd } = options
  // A test that starts `node` by name gets the same version.
  const env = {
    ...process.env,
    ...variables,
    // Reading the file triples the cost of starting Node, and only the tests that install packages reach an outside server.
    NODE_EXTRA_CA_CERTS: undefined,
    SKEIN_TEST_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS,
    PATH: `${dirname(node)}${delimiter}${process.env.PATH}`,
    SKEIN_TEST_FILES: paths.join(delimiter),
    TAP_TIMEOUT: '0', // tap's own limit cannot end a test that spins
  }
  // Tap names its temporary directories after the arguments, so a file can run twice at once.
  const mark = randomBytes(4).toString('hex')
  const { child, killGroup, ended } = startContained(node, ['--require', LEAN, ...flags, BATCH, mark], { env })
  const counts = { passed: 0, failed: 0, reasons: [] }
  const messages = []
  const parser = new Parser()
  watchTests(parser, [name], counts, messages)
  let isLate = false
  const timer = setTimeout(() => {
    isLate = true
    killGroup()
  }, limitMs)
  const seen = follow(child, parser, (previous) => {
    timer.refresh()
    if (previous !== undefined) onFileEnd?.(previous)
  })
  const [{ end, left }, results] = await Promise.all([
    ended,
    new Promise((resolve) => parser.on('complete', resolve).on('error', () => undefined) && child.stdout.pipe(parser)),
  ])
  clearTimeout(timer)
  if (end !== 0) removeFixtures(mark)
  const isCutShort = isLate || seen.underWay.size > 0
  if (isCutShort) {
    const unprinted = seen.failures.filter(({ names }) => !messages.some((each) => each.startsWith(headingOf([name, ...names]))))
    for (const { names, details } of unprinted) messages.push(`${headingOf([name, ...names])}${details}`)
  }
  // Failures outside any test: a file that crashed, left a handle open or holds no test.
  const isEmpty = end === 0 && results.count === 0 && results.plan.skipReason === 'no tests found'
  if (results.plan.skipAll && !isEmpty && end === 0) counts.reasons.push(results.plan.skipReason || name)
  const location = seen.path === undefined ? name : `${name} (${seen.path})`
  if (isLate) {
    counts.failed = Math.max(1, counts.failed)
    for (const test of innermost([...seen.underWay]))
      messages.push(`not ok: ${location} > ${test}: it had not ended after ${limitMs / 1_000} s; last result: ${seen.lastResult}`)
  } else if (counts.failed === 0 && (end !== 0 || !results.ok || isEmpty)) {
    counts.failed++
    messages.push(`not ok: ${location}: ${isEmpty ? 'it holds no test' : `it ended with ${end}`}`)
  }
  // Without a lab, its first file prints one skip for all.
  const unreached = results.count === 1 && results.skip === 1 ? [] : paths.slice(paths.indexOf(seen.path ?? paths[0]) + 1)
  if (unreached.length > 0) {
    counts.failed = Math.max(1, counts.failed)
    messages.push(`not ok: ${location}: the process ended before these files: ${unreached.join(', ')}`)
  }
  for (const reason of counts.reasons.filter((each) => !maySkip.test(each))) {
    counts.failed++
    messages.push(`not ok: ${name}: a test was skipped that this machine should run: ${reason}`)
  }
  if (counts.failed > 0 && left.length > 0) messages.push(`${name} left processes, which were killed:\n${left.join('\n')}`)
  if (counts.failed > 0 && seen.output !== '') messages.push(`last output of ${name}:\n${seen.output}`)
  const reasons = counts.reasons.filter((each) => maySkip.test(each))
  const blamed = [...seen.failures, ...(isCutShort || unreached.length > 0 ? [seen] : [])].map(({ path }) => path ?? paths[0])
  const failedPaths = blamed.length === 0 && counts.failed > 0 ? paths : [...new Set(blamed)]
  return {
    ...counts,
    failedPaths,
    reasons,
    skipped: reasons.length,
    failureText: inSources(messages.join('\n')),
    costs: seen.costs,
  }
}

/** Counts the innermost tests (those whose children are assertions, not tests), and records what failed. */
function watchTests(parser, path, counts, messages) {
  let children = 0
  parser.on('child', (child) => {
    children++
    watchTests(child, [...path, child.name], counts, messages)
  })
  parser.on('assert', (result) => {
    if (result.skip) counts.reasons.push(result.skip === true ? result.name : result.skip)
    if (result.todo) counts.reasons.push(`to do: ${result.name}`)
    if (isFailure(result)) messages.push(`${headingOf([...path, result.name])}${detailsOf(result)}`)
  })
  parser.on('complete', (results) => {
    if (children > 0 || results.plan?.skipAll) return
    if (results.ok) counts.passed++
    else counts.failed++
  })
}

/** Returns an object that stays current: the file and the tests under way, the failures, the last result and output, and the costs. */
function follow({ stdout, stderr }, parser, onFile) {
  const seen = { path: undefined, underWay: new Set(), failures: [], lastResult: 'none', output: '', costs: new Map() }
  const keep = (text) => {
    seen.output = (seen.output + text).slice(-OUTPUT_MAX)
  }
  const handlers = {
    file({ path }) {
      onFile(seen.path)
      seen.path = path
    },
    begin: ({ names }) => seen.underWay.add(names.join(' > ')),
    end: ({ names }) => seen.underWay.delete(names.join(' > ')),
    failure: ({ names, details }) => seen.failures.push({ path: seen.path, names, details }),
    // The process around a lab reports its first file again.
    cost: ({ path, wall, cpu }) => seen.costs.has(path) || seen.costs.set(path, { wall, cpu }),
  }
  createInterface({ input: stderr }).on('line', (line) => {
    const { text, message } = readLine(line)
    keep(text)
    handlers[message?.type]?.(message)
  })
  createInterface({ input: stdout }).on('line', (line) => {
    if (/^ *(not )?ok \d/.test(line)) seen.lastResult = line.trim()
  })
  parser.on('extra', keep)
  return seen
}

function headingOf(names) {
  return `not ok: ${names.join(' > ')}\n`
}

function innermost(tests) {
  if (tests.length === 0) return ['outside any test, perhaps with a handle open']
  return tests.filter((test) => !tests.some((other) => other.startsWith(`${test} > `)))
}

/** Removes the test directories of a process that was killed. */
function removeFixtures(mark) {
  const fixtures = join('.tap', 'fixtures')
  try {
    for (const name of readdirSync(fixtures)) {
      if (name.includes(mark)) rmSync(join(fixtures, name), { recursive: true, force: true })
    }
  } catch (error) {
    if (error.code !== 'ENOENT') throw error // no test made any
  }
}

/** Turns locations in dist/ into locations in the sources. With `--enable-source-maps` every test that passes would pay for that too. */
function inSources(text) {
  return text.replace(/dist\/([\w./-]+)\.js:(\d+):(\d+)/g, (location, file, line, column) => {
    const path = `dist/${file}.js.map`
    if (!existsSync(path)) return location
    const found = new SourceMap(JSON.parse(readFileSync(path, 'utf8'))).findEntry(line - 1, column - 1)
    if (found.originalSource === undefined) return location
    return `${join(dirname(path), found.originalSource)}:${found.originalLine + 1}:${found.originalColumn + 1}`
  })
}
