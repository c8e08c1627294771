// Writes the generated pages of docs/reference from the built declarations: api.md, api/, spec.md, errors.md and data-fates.md.
// It also writes the tables of cli.md, metrics.md and compose-keys.md.
// --check: writes nothing, and fails if a page is stale. Both ways fail on a gap in the doc comments or a wrong example.
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { gapsOfMarks } from './reference/advanced.mjs'
import { apiPages } from './reference/api-pages.mjs'
import { mainCalls } from './reference/areas.mjs'
import { catalogue } from './reference/catalogue.mjs'
import { cliPage } from './reference/cli-page.mjs'
import { composeKeysPage } from './reference/compose-keys-page.mjs'
import { errorsPage } from './reference/errors-page.mjs'
import { exampleProblems } from './reference/examples.mjs'
import { fatesPage } from './reference/fates-page.mjs'
import { gapsOfCalls, missingDescriptions } from './reference/gaps.mjs'
import { metricsPage } from './reference/metrics-page.mjs'
import { openProgram, root } from './reference/program.mjs'
import { specPage } from './reference/spec-page.mjs'

const dir = join(root, 'docs', 'reference')
const program = openProgram()
const items = catalogue(program)
const all = [...items.values()]
const problems = [
  ...missingDescriptions(all),
  ...gapsOfCalls(all, mainCalls),
  ...gapsOfMarks(all),
  ...exampleProblems(program, items),
]
const complain = (problem) => problems.push(problem)
const pages = new Map([
  ...apiPages(program, items, complain),
  ['cli.md', await cliPage(complain)],
  ['metrics.md', metricsPage(all, complain)],
  ['spec.md', specPage(program, items, complain)],
  ['errors.md', errorsPage(items, complain)],
  ['data-fates.md', fatesPage(complain)],
  ['compose-keys.md', composeKeysPage(complain)],
])

const present = existsSync(join(dir, 'api')) ? readdirSync(join(dir, 'api')).map((name) => `api/${name}`) : []
for (const name of new Set([...pages.keys(), ...present])) {
  const [file, text] = [join(dir, name), pages.get(name)]
  if (existsSync(file) && readFileSync(file, 'utf8') === text) continue
  if (process.argv.includes('--check')) complain(`${posix.join('docs/reference', name)} is stale: run \`npm run reference\``)
  else if (text === undefined) rmSync(file)
  else {
    mkdirSync(join(file, '..'), { recursive: true })
    writeFileSync(file, text)
  }
}
for (const problem of new Set(problems)) console.error(problem)
process.exitCode = problems.length > 0 ? 1 : 0
