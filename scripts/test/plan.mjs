// Turns the runner's command line into what it runs. test/README.md describes the flags.
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { filesOf, partsOf } from './parts.mjs'
import { isInSuite, suiteOf, suites, tiers } from './suites.mjs'

const options = {
  engine: { type: 'string' },
  fresh: { type: 'boolean' },
  'may-skip': { type: 'string', default: '' },
  node: { type: 'string', multiple: true, default: [] },
  record: { type: 'boolean' },
  suite: { type: 'string', multiple: true, default: [] },
  times: { type: 'boolean' },
}

/**
 * The names of the test files among these paths below test/.
 * @throws an error for the user, if a file looks like a test but no suite would run it
 */
export function namesOf(paths) {
  const tests = paths.map((path) => path.replaceAll('\\', '/')).filter((path) => !path.startsWith('data/'))
  const misnamed = tests.find((path) => /\.(test|spec)\.(\w+\.)?[cm]?[jt]sx?$/.test(path) && !path.endsWith('.test.ts'))
  if (misnamed !== undefined) throw new Error(`test/${misnamed} is in no suite. The name of a test file ends in .test.ts.`)
  const names = tests.flatMap((path) => /^(.*)\.test\.ts$/.exec(path)?.[1] ?? [])
  for (const name of names) suiteOf(name)
  return names.sort()
}

/**
 * Returns the flags' values, the `names` of the files to run, and the `fullSuites` that run, with their checks.
 * @throws an error whose message is for the user
 */
export function planOf(args, allNames) {
  const { positionals: parts, values } = parseArgs({ args, options, allowPositionals: true })
  const unknown = values.suite.find((each) => !suites.includes(each))
  if (unknown !== undefined) throw new Error(`--suite: expected one of ${suites.join(', ')}, got ${unknown}`)
  const namesIn = (some) => allNames.filter((name) => some.some((suite) => isInSuite(suite, name)))
  const givenOr = (usual) => (values.suite.length > 0 ? values.suite : usual)
  const engine = values.engine && resolve(values.engine)
  if (engine !== undefined && !existsSync(join(engine, 'dockerd')))
    throw new Error(`--engine: ${engine} holds no dockerd; see scripts/unpack-engine.sh`)
  const flags = { ...values, engine, maySkip: new RegExp(values['may-skip']) }
  if (parts.length === 0) return { ...flags, fullSuites: givenOr(['main']), names: namesIn(givenOr(['main'])) }

  const names = parts.flatMap((part) => {
    // A file runs from any suite, and so does a part outside the tiers, such as `mutants`.
    const allowed = values.suite.length === 0 || /\.test\.[jt]s$/.test(part) ? allNames : namesIn(values.suite)
    const found = [namesIn(givenOr(tiers)), allowed].map((among) => filesOf(part, among)).find(({ length }) => length > 0)
    if (found !== undefined) return found
    throw new Error(`No test matches "${part}". Name a file below test/, or one of these parts:\n${partsOf(allowed).join(', ')}`)
  })
  return { ...flags, fullSuites: [], names: [...new Set(names)].sort() }
}
