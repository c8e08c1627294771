/**
 * Tests how a client that waits for a service or a node drain computes progress from a list of tasks. A service's goal is reached
 * when its `desired` number of slots (replicas) run the current spec, and no other task is still stopping. The trial period is
 * how long a new task must run before it counts as successful. `taskOf(service, slot)` makes a running task.
 */
import t from 'tap'
import {
  notConvergedText,
  progressOfService,
  progressOfShutdown,
  trialLeftMs,
} from '../../../../lib/control/client/follow/progress.js'
import type { Task } from '../../../../lib/protocol/contract/tasks.js'
import { serviceOf, taskOf } from './tables.js'

/**
 * `is` is the expected summary: `reached` or `open` (not yet reached), followed by the tasks that are still stopping (`ends`),
 * are on an offline node (`away`) or have used up their restart attempts (`gave up`).
 */
const cases: readonly {
  readonly name: string
  readonly desired: number
  readonly tasks: readonly Task[]
  readonly is: string
}[] = [
  { name: 'no task exists yet', desired: 1, tasks: [], is: 'open' },
  { name: 'every slot runs', desired: 2, tasks: [taskOf('web', 1), taskOf('web', 2)], is: 'reached' },
  { name: 'no replicas are wanted', desired: 0, tasks: [], is: 'reached' },
  {
    name: 'a task is still stopping after a scale-down',
    desired: 1,
    tasks: [taskOf('web', 1), taskOf('web', 2, { desired: 'remove' })],
    is: 'open, ends: web.2',
  },
  {
    name: 'a task of the previous version is still stopping',
    desired: 1,
    tasks: [taskOf('web', 1, { desired: 'shutdown', current: false }), taskOf('web', 1, { generation: 2 })],
    is: 'open, ends: web.1',
  },
  {
    name: 'the task to stop was never assigned to a node',
    desired: 0,
    tasks: [taskOf('web', 1, { desired: 'remove', observed: 'pending', node: undefined })],
    is: 'reached',
  },
  {
    name: 'the task to stop is on a node that is down',
    desired: 0,
    tasks: [taskOf('web', 1, { desired: 'remove', away: true })],
    is: 'reached, away: web.1',
  },
  {
    name: 'a slot gave up',
    desired: 1,
    tasks: [taskOf('web', 1, { observed: 'failed', exhausted: true })],
    is: 'open, gave up: web.1',
  },
  {
    name: 'a slot gave up, but a pending scale-down may still remove it',
    desired: 2,
    tasks: [taskOf('web', 1), taskOf('web', 2, { observed: 'failed', exhausted: true }), taskOf('web', 3)],
    is: 'open',
  },
  {
    name: 'the slot that gave up is being removed',
    desired: 2,
    tasks: [taskOf('web', 1), taskOf('web', 2, { observed: 'failed', exhausted: true, desired: 'remove' }), taskOf('web', 3)],
    is: 'reached',
  },
]

for (const { name, desired, tasks, is } of cases) {
  t.test(`${name}: ${is}`, (t) => {
    const { isReached, exhausted, progress } = progressOfService(serviceOf('web', { desired }), tasks)
    const names = (label: string, rests: readonly { readonly name: string }[] = []): string =>
      rests.length === 0 ? '' : `, ${label}: ${rests.map((rest) => rest.name).join()}`
    const parts = [names('ends', progress.ending), names('away', progress.away), names('gave up', exhausted && [exhausted])]
    t.equal(`${isReached ? 'reached' : 'open'}${parts.join('')}`, is)
    t.end()
  })
}

t.test('a drain waits for every task that has not ended, whatever its desired state', (t) => {
  const tasks = [taskOf('web', 1), taskOf('db', 1, { desired: 'shutdown' }), taskOf('job', 1, { observed: 'complete' })]
  t.same(
    progressOfShutdown(tasks).progress.ending?.map(({ name }) => name),
    ['web.1', 'db.1'],
  )
  t.end()
})

t.test('the newest task determines the remaining trial time', (t) => {
  const since = (ms: number): Task => taskOf('web', 1, { updatedAt: new Date(ms) })
  // The arguments: the tasks in their trial period, how long the client has watched them run, the leader's wall clock, and the
  // length of the period. The longer of the watched time and the newest task's age counts as elapsed.
  t.equal(trialLeftMs({ onTrial: [] }, 0, 9_000, 5_000), 0)
  t.equal(trialLeftMs({ onTrial: [since(1_000), since(7_000)] }, 0, 9_000, 5_000), 3_000)
  t.equal(
    trialLeftMs({ onTrial: [since(1_000)] }, 2_000, undefined, 5_000),
    3_000,
    'without a leader’s clock the watched time counts',
  )
  t.equal(trialLeftMs({ onTrial: [since(99_000)] }, 2_000, 9_000, 5_000), 3_000, 'the wall clock was set back')
  t.end()
})

t.test('a timeout does not blame a health check for a program that has just exited', (t) => {
  const tasks = [taskOf('web', 1, { why: 'fails its health check: its program has exited' })]
  const text = notConvergedText(serviceOf('web'), tasks, progressOfService(serviceOf('web'), tasks).progress, 1_000, false)
  t.match(text, /; web\.1 has just exited$/)
  t.end()
})
