// Runs one file of tests as a process of its own and counts its results.
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { delimiter, dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Parser } from 'tap-parser'
import { startContained } from './contained.mjs'

/** A file that takes longer hangs: the longest takes three minutes, and several times as long on a busy machine. */
const LIMIT_MS = 900_000
/** Tap's own limit, unless a file sets another, is this much shorter, so that tap can report which test hangs. */
const TAP_LEAD_MS = 60_000
const LEAN = fileURLToPath(new URL('lean.cjs', import.meta.url))
const STDERR_MAX = 4_000

/**
 * Resolves to `{ passed, failed, skipped, reasons, words }`. `reasons` says why each test was skipped, and `words` tells what
 * failed, each failure with its path of names.
 * @param options.node Path of the program that runs it. Default: the one that runs this.
 * @param options.flags Flags for Node.
 * @param options.args Arguments for the file: tap names its temporary directories after them, so that the file can run twice at once.
 * @param options.variables Further environment variables.
 * @param options.limitMs After this time the file is killed, with every process that it started.
 * @param options.isSpare The file gets only the processor time that others leave.
 */
export async function runTapFile(
  name,
  path,
  { node = process.execPath, flags = [], args = [], variables, limitMs = LIMIT_MS, isSpare } = {},
) {
  // A test that starts `node` by name gets the same version.
  const env = {
    ...process.env,
    ...variables,
    NODE_EXTRA_CA_CERTS: undefined, // tests reach no outside server, and reading the file triples the cost of starting Node
    PATH: `${dirname(node)}${delimiter}${process.env.PATH}`,
    TAP_TIMEOUT: String((Math.max(LIMIT_MS, limitMs) - TAP_LEAD_MS) / 1_000),
  }
  const { child, killGroup, ended } = startContained(node, ['--require', LEAN, ...flags, path, ...args], { env, isSpare })
  const counts = { passed: 0, failed: 0, reasons: [] }
  const words = []
  const parser = new Parser()
  watchTests(parser, [name], counts, words)
  const underWay = followTests(child.stdout)
  let stderr = ''
  child.stderr.setEncoding('utf8').on('data', (text) => {
    stderr = (stderr + text).slice(-STDERR_MAX)
  })
  let late
  const timer = setTimeout(() => {
    late = underWay()
    killGroup()
  }, limitMs)
  const [{ end, left }, results] = await Promise.all([
    ended,
    new Promise((resolve) => parser.on('complete', resolve).on('error', () => undefined) && child.stdout.pipe(parser)),
  ])
  clearTimeout(timer)
  if (end !== 0) removeFixtures(path)
  // Failures outside any test: a file that crashed, left a handle open or holds no test.
  const isEmpty = end === 0 && results.count === 0 && results.plan.skipReason === 'no tests found'
  if (results.plan.skipAll && !isEmpty) counts.reasons.push(results.plan.skipReason || name)
  if (late !== undefined) {
    counts.failed = Math.max(1, counts.failed)
    words.push(
      `not ok: ${[name, ...late.names].join(' > ')}: it had not ended after ${limitMs / 1_000} s; last result: ${late.last}`,
    )
  } else if (counts.failed === 0 && (end !== 0 || !results.ok || isEmpty)) {
    counts.failed++
    words.push(`not ok: ${name}: ${isEmpty ? 'it holds no test' : `it ended with ${end}`}`)
  }
  if (counts.failed > 0 && left.length > 0) words.push(`${name} left processes, which were killed:\n${left.join('\n')}`)
  if (counts.failed > 0 && stderr !== '') words.push(`${name} said last:\n${stderr}`)
  return { ...counts, skipped: counts.reasons.length, words: inSources(words.join('\n')) }
}

/** Counts the innermost tests (those whose children are assertions, not tests), and notes what failed. */
function watchTests(parser, path, counts, words) {
  let children = 0
  parser.on('child', (child) => {
    children++
    watchTests(child, [...path, child.name], counts, words)
  })
  parser.on('assert', (result) => {
    if (result.skip) counts.reasons.push(result.skip === true ? result.name : result.skip)
    if (!result.ok && !result.todo && !result.skip && !result.closingTestPoint) {
      words.push(`not ok: ${[...path, result.name].join(' > ')}\n${describe(result.diag)}`)
    }
  })
  parser.on('complete', (results) => {
    if (children > 0 || results.plan?.skipAll) return
    if (results.ok) counts.passed++
    else counts.failed++
  })
}

/** Tells which tests are under way, from the outermost in, and the last result. Tap names a test only when it has its first result. */
function followTests(stdout) {
  const names = []
  let last = 'none'
  createInterface({ input: stdout }).on('line', (line) => {
    const [, indent, begun, result] = line.match(/^((?: {4})*)(?:# Subtest: (.*)|((?:not )?ok \d.*))/) ?? []
    if (indent === undefined) return
    names.splice(indent.length / 4, Number.POSITIVE_INFINITY, ...(begun === undefined ? [] : [begun]))
    last = result ?? last
  })
  return () => ({ names: [...names], last })
}

/** Removes the test directories of a file that was killed. Tap names them after the file. */
function removeFixtures(path) {
  const fixtures = join('.tap', 'fixtures')
  const start = path.replace(/[^a-zA-Z0-9._-]+/g, '-')
  try {
    for (const name of readdirSync(fixtures)) {
      if (name.startsWith(start)) rmSync(join(fixtures, name), { recursive: true, force: true })
    }
  } catch (error) {
    if (error.code !== 'ENOENT') throw error // no test made any
  }
}

function describe({ diff, found, wanted, at, stack, message, story } = {}) {
  const place = at && `${at.fileName}:${at.lineNumber}:${at.columnNumber}`
  const text = JSON.stringify({ message, found, wanted, at: place, stack }, undefined, 2)
  return `${diff ?? ''}\n${text.slice(0, 2_000)}${story === undefined ? '' : `\n${story}`}`
}

/** Turns places in dist/ into places in the sources. With `--enable-source-maps` every test that passes would pay for that too. */
function inSources(text) {
  return text.replace(/dist\/([\w./-]+)\.js:(\d+):(\d+)/g, (place, file, line, column) => {
    const path = `dist/${file}.js.map`
    if (!existsSync(path)) return place
    const found = new SourceMap(JSON.parse(readFileSync(path, 'utf8'))).findEntry(line - 1, column - 1)
    if (found.originalSource === undefined) return place
    return `${join(dirname(path), found.originalSource)}:${found.originalLine + 1}:${found.originalColumn + 1}`
  })
}
