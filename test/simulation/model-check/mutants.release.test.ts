/**
 * Proves that the orchestrator's model checker finds bugs. The checker searches sequences of commands and faults on a small
 * simulated cluster (`--scope`) for a bad decision, such as stopping the last working task. Each mutant overrides the result of
 * one orchestrator function, in a child process. The search must then report the expected violation.
 *
 * `--only` lists the events to try, and `--depth` how many in a row. `lose` makes a host unresponsive, and `away` only its Docker
 * engine, whose tasks are then "unobserved". `deploy hangs` deploys a version that never gets healthy. A "slot" is one replica.
 */
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { type Mutation, mutantArguments } from '../../support/mutant.js'

/**
 * The file below `lib/`, the function and the expression that it returns instead; then the search's `--scope`, `--only` and
 * `--depth`, and the start of the expected violation. `secondGuard` disables another function that prevents the same failure.
 */
type Mutant = readonly [
  file: string,
  name: string,
  returns: string,
  scope: string,
  only: string,
  depth: number,
  violation: string,
  secondGuard?: Mutation,
]

const [planners, rollout] = ['control/orchestrator', 'control/orchestrator/rollout']
/**
 * The expected violations in full: stops (or removes) the last task that works; restarts a start-first slot only on an unproven
 * version; risks a second slot on an unproven version; fails a good version; records a broken version as good; repeats a
 * cancelled migration; leaves a slot down that is not on trial.
 */
const mutants: Readonly<Record<string, Mutant>> = {
  'an unobserved task stands in for one that works': [
    `${planners}/stops/evaluate-stops`,
    'isInOutage',
    'true',
    'spread',
    'away,drain',
    2,
    'stops the last',
  ],
  'a member stops while another is down': [
    `${planners}/stops/members`,
    'waitFor',
    'undefined',
    'members',
    'deploy good,lose',
    2,
    'a planned stop ends',
  ],
  'a service stops while another of its group is down': [
    `${planners}/stops/members`,
    'waitFor',
    'undefined',
    'member-services',
    'deploy good,lose',
    2,
    'a planned stop ends',
  ],
  'a scale-down keeps an unobserved task': [
    `${planners}/shrink`,
    'worthOfSlot',
    '0',
    'spread',
    'away,scale',
    2,
    'removes the last',
  ],
  'a start-first slot that loses its node gets only the new version': [
    `${rollout}/next-version`,
    'runsElsewhere',
    'false',
    'lone',
    'deploy hangs,lose',
    2,
    'restarts a start-first',
  ],
  'all slots of a crashed host try the new version': [
    `${rollout}/trial-slots`,
    'wasInterrupted',
    'false',
    'single',
    'deploy hangs,reboot',
    2,
    'risks a second',
  ],
  'an orderly shutdown does not count as the loss of a node': [
    'model/tasks/task',
    'endedByNodeDeathOrStop',
    'endedWithNode(task)',
    'single',
    'deploy hangs,shut-down',
    2,
    'risks a second',
  ],
  'a start spreads a paused version': [
    `${planners}/slots`,
    'holderOf',
    'tasks.find(isMeantToRun) ?? tasks.at(-1)',
    'stop-web',
    'deploy hangs,pause,stop',
    3,
    'restarts a start-first',
  ],
  'an update does not wait for a rebooting host': [
    `${planners}/stops/task-ranking`,
    'returnsAfterReboot',
    'false',
    'volume',
    'deploy good,shut-down',
    2,
    'stops the last',
  ],
  'a canary leaves a broken slot alone': [
    `${rollout}/canary-tasks`,
    'isBroken',
    'false',
    'canary',
    'deploy good,deploy hangs,promote',
    3,
    'fails a good',
  ],
  'unobserved time counts towards the monitor period': [
    'model/tasks/reports',
    'periodEndMs',
    'fromMs + periodMs',
    'lone',
    'deploy crashes,away',
    2,
    'records a broken',
  ],
  "a predecessor's stop counts against a prepared task": [
    `${rollout}/failure`,
    'releasedAtMs',
    '[...view.tasksOfSlot(service, slot)].at(-1).observedAtMs',
    'slow-stop',
    'deploy good',
    1,
    'fails a good',
  ],
  'one restart of an engine counts as two deaths': [
    `${rollout}/failure`,
    'metSameOutage',
    'false',
    'single',
    'deploy good,restart-engine',
    2,
    'fails a good',
  ],
  'a slot that fits on no node holds the update up': [
    'scheduler/groups',
    'lacksNode',
    'false',
    'full',
    'deploy good,lose',
    2,
    'fails a good',
  ],
  'a scale-down does not ask for reports': [
    `${planners}/shrink`,
    'isLate',
    'false',
    'spread',
    'lose,scale',
    2,
    'removes the last',
  ],
  'a start gives a slot only the new version': [
    `${rollout}/trial-slots`,
    'precedesStart',
    'false',
    'stop-web',
    'deploy hangs,stop',
    2,
    'restarts a start-first',
  ],
  'a second deploy forgets which slot has left the good version': [
    `${rollout}/trial-slots`,
    'holdsUnprovenVersion',
    'false',
    'spread',
    'deploy crashes,deploy hangs,crash',
    3,
    'leaves a slot down',
    { file: `${rollout}/trial-slots`, returns: ['hasData', 'true'] },
  ],
  'a start repeats a cancelled migration': [
    'model/tasks/job-run',
    'cancellationOf',
    'undefined',
    'migration',
    'deploy good,stop',
    2,
    'repeats a cancelled',
  ],
}

const main = fileURLToPath(new URL('main.js', import.meta.url))
t.setTimeout(890_000)

for (const [bug, [file, name, expression, scope, only, depth, violation, secondGuard]] of Object.entries(mutants))
  t.test(`the search fails if ${bug}`, { timeout: 300_000 }, async (t) => {
    const flags = ['--scope', scope, '--only', only, '--depth', String(depth)]
    const mutation = [
      ...mutantArguments({ file, returns: [name, expression] }),
      ...(secondGuard ? mutantArguments(secondGuard) : []),
    ]
    const { stdout, stderr } = spawnSync(process.execPath, [...mutation, main, ...flags], { encoding: 'utf8' })
    t.match(stdout + stderr, new RegExp(`VIOLATED (${violation})`))
  })
