/**
 * Model-checks the orchestrator in every "scope" (a small simulated cluster with one service). `testScope` runs the real
 * orchestration logic on sequences of up to two commands or faults, such as a deploy, scale, drain, task crash or lost host. The
 * files in deep/ try three.
 *
 * It checks every decision, and fails with a replay command if, for example, the last working task is stopped needlessly, a
 * healthy version is declared failed, a broken one is accepted, or the service does not converge after the faults end. `replay`
 * runs one sequence (a "history"), and returns its violation, if any.
 */
import { existsSync } from 'node:fs'
import t from 'tap'
import { replay } from './replay.js'
import { type Scope, scopes } from './scopes.js'
import { Stepper } from './steps.js'
import { testScope } from './test-scope.js'

/**
 * Scopes and histories that are deeper than this file's search, and that once violated a property. `lose` makes a host
 * unresponsive, and `away` only its Docker engine. `crash 2.1` ends the first task of replica 2, `elect` changes the leader, and
 * a number stands for that many steps of normal progress.
 */
const onceFailed = [
  ['spread', 'deploy hangs,lose n1,1,crash 2.1,2'],
  ['spread', 'deploy good,8,lose n1,2,scale 1'],
  ['spread', 'away n2,drain n1,1,elect'],
  ['lone', 'deploy good,drain n1,reboot n1'],
  ['lone', 'deploy good,drain n1,lose n1,2'],
  ['full', 'deploy good,crash 2.1,away n1'],
  ['full', 'deploy good,crash 2.1,lose n1'],
  ['full', 'deploy good,away n2,4,lose n1'],
  ['full', 'deploy hangs,lose n1,4,back n1,4'],
  ['full', 'deploy hangs,2,lose n1,4,back n1,3'],
  ['full', 'deploy hangs,away n2,4,crash 1.1,3'],
  ['full', 'deploy hangs,crash 2.1,3,crash 1.1'],
] as const

for (const name of Object.keys(scopes)) testScope(name, 2)

t.test('the histories that once failed violate no property', async (t) => {
  for (const [name, history] of onceFailed) t.equal(replay(new Stepper(scopes[name] as Scope), history), undefined, history)
})

t.test('a replay rejects a disturbance that is not possible', async (t) => {
  t.throws(() => replay(new Stepper(scopes.lone as Scope), 'crash 2.1'), /'crash 2.1' is not possible here/)
})

t.test('every scope has a deep search', async (t) => {
  t.strictSame(
    Object.keys(scopes).filter((name) => !existsSync(new URL(`deep/${name}.release.test.js`, import.meta.url))),
    [],
  )
})
