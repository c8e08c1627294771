/**
 * Proves that the release check finds bugs. Each mutant disables one rule by overriding the result of a function, in a child
 * process. A history that holds without the mutant must then violate the expected property.
 */
import t from 'tap'
import { type Mutation, mutantArguments } from '../../support/mutant.js'
import type { properties } from './releases/simulation.js'
import { runSearch } from './releases/test-search.js'

interface Mutant extends Mutation {
  readonly history: string
  readonly property: keyof typeof properties
}

const [marks, target] = ['protocol/store/resources/release/marks', 'features/stacks/rollback-target']
const mutants: Readonly<Record<string, Mutant>> = {
  'a version counts as having worked untried': {
    file: marks,
    returns: ['hasWorked', 'true'],
    history: 'pre-deploy,deploy,deploy bad migration detached,deploy,rollback',
    property: 'outcome',
  },
  'finished work is not recorded': {
    file: 'protocol/store/resources/service/finished-work',
    returns: ['hasFinished', 'false'],
    history: 'pre-deploy,seed job,deploy',
    property: 'ending',
  },
  'finished work outlasts its data': {
    file: 'protocol/store/resources/release/lost-data',
    returns: ['stacksWithoutData', '[]'],
    history: 'deploy,deploy,delete data,rollback',
    property: 'schema',
  },
  'a release succeeds without its marks': {
    file: 'model/stacks/release',
    returns: ['awaitedServicesOf', '[]'],
    history: 'pre-deploy,deploy bad migration,scale to zero',
    property: 'outcome',
  },
  "a stack's rollback marks nothing as undone": {
    file: marks,
    returns: ['markUndone', 'undefined'],
    history: 'deploy,deploy,rollback,rollback',
    property: 'code',
  },
  "a rollback's target ignores the marks": {
    file: 'model/stacks/release',
    returns: ['isRestorable', "outcome === 'succeeded'"],
    history: 'deploy,deploy,service rollback,deploy,rollback',
    property: 'code',
  },
  'a rollback reruns finished work': {
    file: target,
    returns: ['skipsWork', 'false'],
    history: 'deploy,deploy,rollback',
    property: 'code',
  },
  'a rollback skips unfinished work': {
    file: target,
    returns: ['skipsWork', 'true'],
    history: 'deploy,deploy bad migration detached,deploy last good files,rollback 1 back',
    property: 'schema',
  },
  'a rollback removes access rules': {
    file: 'model/traffic/stack-guards',
    returns: ['keepingStackGuards', 'restored'],
    history: 'deploy,deploy rule,rollback',
    property: 'access',
  },
  'a deploy removes a rule that was added by hand': {
    file: 'model/traffic/stack-guards',
    returns: ['rejectLostGuards', 'undefined'],
    history: 'deploy,rule by hand,deploy without rule',
    property: 'code',
  },
  "a rollback restores another stack's old secret": {
    file: 'control/orchestrator/rollout/present-secrets',
    returns: ['withPresentSecrets', 'spec'],
    history: 'deploy,rotate password,deploy,rollback',
    property: 'password',
  },
  'a scheduled job does not wait for its dependencies': {
    file: 'model/stacks/migration-order',
    returns: ['#updatesBefore', '[]'],
    // The job would follow the failed update's rollback. Only after a service's rollback is that another version than its own.
    history: 'pre-deploy,cron,deploy,deploy,service rollback,deploy crash,cron tick',
    property: 'code',
  },
  "a scheduled job does not follow its dependency's rollback": {
    file: 'control/orchestrator/jobs/untried-schedule',
    returns: ['followRollbackOps', '[]'],
    history: 'pre-deploy,cron,deploy at zero,deploy,rollback,scale up,cron tick',
    property: 'ending',
  },
  'a deploy without a build follows the tag': {
    file: 'features/stacks/own-builds',
    returns: ['judgeBuilds', '{}'],
    history: 'pre-deploy,built,deploy,deploy bad migration,repair,deploy without build',
    property: 'code',
  },
  'a confirmation holds for any plan': {
    file: 'features/stacks/deploy/stale-plan',
    returns: ['versionOf', '1'],
    history: 'deploy,deploy,stale rollback after deploy',
    property: 'confirmation',
  },
  "an operator's routes replace those of the release": {
    file: 'model/stacks/held-spec',
    returns: ['isAtomic', "path[0] === 'routes'"],
    history: 'deploy,rule by hand in migration',
    property: 'access',
  },
}

t.setTimeout(890_000)

t.test('every history holds without a mutant', { timeout: 300_000 }, async (t) => {
  const { code, output } = await runSearch(Object.values(mutants).flatMap(({ history }) => ['--replay', history]))
  t.equal(code, 0, 'no property is violated', { violations: output.match(/^VIOLATED .*/gm) })
})

for (const [bug, { history, property, ...mutation }] of Object.entries(mutants))
  t.test(`the release check fails if ${bug}`, { timeout: 300_000 }, async (t) => {
    const { output } = await runSearch(['--replay', history], mutantArguments(mutation))
    t.match(/^(VIOLATED|HOLDS) .*/m.exec(output)?.[0] ?? output, new RegExp(`^VIOLATED ${property}:`))
  })
