/**
 * Proves that the release search finds bugs. Each mutant disables one fix by overriding the result of a function, in a child
 * process. The search of a "scope" (a stack and its deploy) must then violate the expected property. It tries only some of the
 * scope's commands and faults, to save time.
 */
import t from 'tap'
import { type Mutation, mutantArguments } from '../../support/mutant.js'
import type { properties } from './releases/properties.js'
import { runSearch } from './releases/test-search.js'

interface Mutant extends Mutation {
  /** Another function that prevents the same failure, and is therefore disabled too. */
  readonly secondGuard?: Mutation
  readonly search: readonly [scope: string, only: string]
  readonly property: keyof typeof properties
}

const [run, gates] = ['model/stacks/release-run', 'control/orchestrator/start-conditions']
const mutants: Readonly<Record<string, Mutant>> = {
  'a release whose prune was cut short never succeeds': {
    file: 'features/stacks/release-result',
    returns: ['isWritten', "stage === 'written'"],
    search: ['late', 'ctrl-c'],
    property: 'effect',
  },
  'a release that timed out in its migration never succeeds': {
    file: run,
    returns: ['hasWrittenAll', 'run.failure === undefined && !hasUpdatesLeft(run)'],
    search: ['releases', 'timeout'],
    property: 'effect',
  },
  "an operator's routes replace those of the release": {
    file: 'model/stacks/held-spec',
    returns: ['isAtomic', "path[0] === 'routes'"],
    search: ['commands', 'route web'],
    property: 'login',
  },
  'an indirect dependent does not wait for the migration': {
    file: gates,
    returns: ['pendingMigrationsOf', '[]'],
    search: ['detached', 'rollback'],
    property: 'migration',
  },
  'Ctrl-C skips the updates that follow a proof': {
    file: 'features/stacks/run/leader-run',
    returns: ['endsWithCaller', "!hasUpdatesLeft(run) || nextStep(run).type === 'prove'"],
    search: ['releases', 'ctrl-c'],
    property: 'effect',
  },
  'a deploy of one service discards an interrupted release': {
    file: 'protocol/store/resources/release/queries',
    returns: ['unfinishedRelease', 'view.releasesOf(of).slice(-1).find(({ run }) => nextStep(run) && !run.isCancelled)'],
    search: ['releases', 'ctrl-c,deploy mail'],
    property: 'effect',
  },
  'a restart of an unchanged service supersedes the release': {
    file: 'control/client/follow/service-observation',
    returns: ['isDoneInRelease', 'false'],
    secondGuard: { file: 'model/tasks/rollout', returns: ['requestedVersionOf', 'arguments[0]?.specVersion ?? 0'] },
    search: ['commands', 'restart mail'],
    property: 'effect',
  },
  'a running retry of a migration counts as stuck': {
    file: gates,
    returns: ['isAttempting', 'false'],
    search: ['endless', 'retry migration'],
    property: 'effect',
  },
  'the untried version of a stopped service counts as good': {
    file: 'features/stacks/release-result',
    returns: ['isRestorableNow', 'undefined'],
    search: ['hanging', 'stop web,deploy prune'],
    property: 'rollback',
  },
  'a stop kills an earlier pre-deploy task in silence': {
    file: 'control/manager/api/present/present',
    returns: ['withWarnings', 'service'],
    search: ['pre-deploy', 'deploy,stop web'],
    property: 'warning',
  },
  'a rollback reruns a removed service in silence': {
    file: 'features/stacks/handlers',
    returns: ['runsAgain', 'false'],
    search: ['seed', 'rollback'],
    property: 'warning',
  },
}

t.setTimeout(890_000)

for (const [bug, { secondGuard, search, property, ...mutation }] of Object.entries(mutants))
  t.test(`the release search fails if ${bug}`, { timeout: 300_000 }, async (t) => {
    const nodeFlags = (secondGuard ? [mutation, secondGuard] : [mutation]).flatMap(mutantArguments)
    const { output } = await runSearch(['--scope', search[0], '--only', search[1]], nodeFlags)
    t.match(output, new RegExp(`^VIOLATED ${property}:`, 'm'))
    t.comment(/^VIOLATED .*/m.exec(output)?.[0] ?? '')
  })
