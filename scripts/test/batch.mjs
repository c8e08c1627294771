// Runs the test files of SKEIN_TEST_FILES in one process. Loading tap and lib/ costs more than most files take.
// Reports to the runner which file and which tests are under way, what has failed, and what each file has cost.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { delimiter } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { detailsOf, isFailure } from './failure.mjs'
import { processorSeconds } from './processor-time.mjs'
import { report } from './reports.mjs'

const paths = process.env.SKEIN_TEST_FILES.split(delimiter)
let current = paths[0]
let before = { wall: 0, cpu: 0 }

reportTestsOf(t, [])
process.once('exit', reportCost)

// A verdict must not depend on luck. Release tests, and a file that runs by itself, draw new seeds.
if (paths.some((path) => !path.endsWith('.release.test.js') && readFileSync(path, 'utf8').includes('fast-check')))
  (await import('fast-check')).configureGlobal({ seed: 1 })

if (paths.length === 1) await import(pathToFileURL(current).href)
else await runInTurn()

async function runInTurn() {
  // A file's teardowns run when its own tests are done. Tap would keep them to the end, and end as soon as it is idle.
  const teardowns = []
  t.teardown = (act) => void teardowns.push(act)
  for (const hook of ['beforeEach', 'afterEach']) t[hook] = () => fail(`\`t.${hook}\` outside a test would reach later files`)
  for (const path of paths) {
    if (path !== current) reportCost()
    current = path
    report({ type: 'file', path })
    // No file inherits the settings of the file before it. The runner limits each file's time.
    t.jobs = 1
    t.setTimeout(0)
    const { count } = t
    await import(pathToFileURL(path).href)
    if (!t.idle) await once(t, 'idle')
    while (teardowns.length > 0) await teardowns.pop()()
    if (t.count === count) fail('it holds no test, or tap was ended by `t.end()` or `t.plan()` outside a test')
  }
}

function fail(reason) {
  console.error(`${current}: ${reason}`)
  process.exit(1)
}

/** Tap itself names a test only with its first result, which a test that hangs may never have. */
function reportTestsOf(parent, names) {
  parent.on('subtestStart', (test) => {
    report({ type: 'begin', names: [...names, test.name] })
    // Tap holds back the output of tests that run together, and a kill would lose it.
    test.parser.on('assert', (result) => {
      if (isFailure(result)) report({ type: 'failure', names: [...names, test.name, result.name], details: detailsOf(result) })
    })
    reportTestsOf(test, [...names, test.name])
  })
  parent.on('subtestEnd', (test) => report({ type: 'end', names: [...names, test.name] }))
}

function reportCost() {
  const now = { wall: process.uptime(), cpu: processorSeconds() }
  report({ type: 'cost', path: current, wall: now.wall - before.wall, cpu: Math.max(0, now.cpu - before.cpu) })
  before = now
}
