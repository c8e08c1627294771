/**
 * Loads the file with a student's `Raft` class for the grader. A file that cannot be loaded yields a `RuleViolation` that
 * explains why.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename } from 'node:path'
import { pathToFileURL } from 'node:url'
import { SkeinError } from '../../base/errors.js'
import { seededRandom } from '../../base/random.js'
import { decodeText } from '../../base/text/decode-text.js'
import type { GlobalsProvider } from './globals.js'
import { graderLimits } from './limits.js'
import type { RuleViolation } from './report.js'
import { showError } from './show.js'
import type { StudentRaft } from './student-raft.js'

/** The globals at the top level of the student's file: a clock that stands still, no timers, and no output. */
export class TopLevelGlobals implements GlobalsProvider {
  readonly nowMs = 0
  readonly random = seededRandom(0)
  rejection: RuleViolation | undefined
  #prints = 0

  setTimer(): void {}

  clearTimer(): void {}

  madePromise(): void {}

  print(): void {
    if (++this.#prints > graderLimits.printsPerCall)
      this.reject({ property: 'flood', message: `prints more than ${graderLimits.printsPerCall} lines at once` })
  }

  reject({ property, message }: RuleViolation): never {
    this.rejection ??= { property, message: `the top level of the file ${message}` }
    throw new Error(message)
  }
}

/** Imports the student's file, whose path has no symbolic links. */
export async function loadSubmission(path: string): Promise<StudentRaft | RuleViolation> {
  const source = pathToFileURL(path).href
  const classes: unknown[] = []
  try {
    for (const suffix of ['', '#reloaded']) {
      // A CommonJS file is cached by its path, whatever the URL.
      delete createRequire(source).cache[path]
      const exported: { readonly Raft?: unknown; readonly default?: { readonly Raft?: unknown } } = await import(
        source + suffix
      ).catch((error: unknown) => importAsModule(path, source + suffix, error))
      classes.push(exported.Raft ?? exported.default?.Raft ?? exported.default)
    }
  } catch (error) {
    const line = error instanceof SyntaxError ? lineOfSyntaxError(path) : undefined
    return { property: 'load', message: showError(error, source) + (line === undefined ? '' : `, at ${basename(path)}:${line}`) }
  }
  const [Raft, Reloaded] = classes as (StudentRaft['Raft'] | undefined)[]
  if (typeof Raft === 'function' && typeof Reloaded === 'function') return { Raft, Reloaded, source }
  return { property: 'load', message: 'the file exports no class. Expected: export class Raft { … }' }
}

/**
 * Retries a failed import as an ES module, from a data URL. Node treats a `.js` file as CommonJS if a package.json above it says
 * so, rejects unknown extensions, and reads only UTF-8.
 */
function importAsModule(path: string, source: string, error: unknown): Promise<object> {
  const isUnknown = error instanceof Error && 'code' in error && error.code === 'ERR_UNKNOWN_FILE_EXTENSION'
  const isReadRight = path.endsWith('.mjs') && !readFileSync(path).includes(0)
  if (isReadRight || !(isUnknown || error instanceof SyntaxError)) throw error
  const text = `${textOf(path)}\n//# sourceURL=${source}`
  return import(`data:text/javascript;base64,${Buffer.from(text).toString('base64')}`)
}

/** The error of an import has no position. Node prints one only for an error that nothing catches. */
function lineOfSyntaxError(path: string): string | undefined {
  const options = { input: textOf(path), encoding: 'utf8' } as const
  return /^\[stdin\]:(\d+)/.exec(spawnSync(process.execPath, ['--check', '--input-type=module'], options).stderr)?.[1]
}

function textOf(path: string): string {
  const content = decodeText(readFileSync(path))
  // A student's comments may have invalid bytes.
  if ('text' in content) return content.text
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${basename(path)}: ${content.why}`, { option: 'file', got: path })
}
