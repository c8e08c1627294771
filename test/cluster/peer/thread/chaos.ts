// The harness of the chaos tests of `thread: true`, which runs skein in a worker thread. Real app processes compete for duties
// (work that must run in one process at a time) and run queue jobs, while faults hit the current holder. `app.call` runs a
// command in a process: `block` blocks its event loop, `cut` partitions it, and `status` responds only once a block has ended.
//
// A holder logs actions to `history` until its abort signal fires, even while blocked. `violations` finds actions after a
// successor began, and `jobViolations` finds jobs that were lost or completed twice. `resumed` waits until all duties run again.
import type { Test } from 'tap'
import { violations } from '../../../simulation/features/coordination/history.js'
import { jobViolations } from '../../../simulation/features/coordination/job-history.js'
import { eventually } from '../../../support/cluster.js'
import { type App, AppProcesses, resumed } from '../../features/coordination/app-processes.js'
import type { Commands } from '../../features/coordination/peer-process.js'

type Victim = App<Commands>

interface Fault {
  inject(app: Victim): unknown
  /** Called once the others have taken over. Absent if the victim keeps its work. */
  repair?(app: Victim): unknown
}

/**
 * A holder loses its duties if it does not renew its lease within `leaseMs`. The thread renews it during a block of up to
 * `hangMs`.
 */
const [leaseMs, hangMs] = [2_000, 8_000]
const compete = (app: Victim) => app.call('compete', leaseMs).then(() => app.call('runJobs', leaseMs))
const restart = (app: Victim) => app.start().then(() => compete(app))

export const faults = {
  block: { inject: (app) => app.call('block', 1.5 * leaseMs).then(() => app.call('status')) },
  hang: { inject: (app) => app.call('block', 2 * hangMs), repair: (app) => app.call('status') },
  kill: { inject: (app) => app.kill(), repair: restart },
  pause: { inject: (app) => app.signal('SIGSTOP'), repair: (app) => app.signal('SIGCONT') },
  cut: { inject: (app) => app.call('cut'), repair: (app) => app.call('heal') },
  'kill in a block': { inject: (app) => app.call('block', hangMs).then(() => app.kill()), repair: restart },
  'pause in a block': {
    inject: (app) => app.call('block', hangMs).then(() => app.signal('SIGSTOP')),
    repair: (app) => app.signal('SIGCONT'),
  },
  'cut in a block': {
    inject: (app) => app.call('cut').then(() => app.call('block', 3 * leaseMs)),
    repair: (app) => app.call('heal'),
  },
  'end of the thread in a block': {
    inject: (app) => app.call('endThread', 2 * leaseMs),
    repair: (app) => app.kill().then(() => restart(app)),
  },
} satisfies Record<string, Fault>

/** Each step is a fault, and the name of the duty whose current holder it hits. */
export async function runFaultSteps(
  t: Test,
  steps: readonly (readonly [keyof typeof faults, string])[],
  workers: number,
): Promise<void> {
  await using cluster = new AppProcesses<Commands>(undefined, { thread: true, hangMs })
  const { apps, history } = cluster
  await cluster.startManagers()
  while (apps.length < 3 + workers) await cluster.add('worker')
  for (const app of apps) await compete(app)
  for (const [fault, duty] of steps) {
    await resumed(history, `the step before a ${fault}`)
    const holder = history.findLast(({ name, type }) => name === duty && type === 'begin')
    const [victim, { inject, repair }] = [apps.find(({ id }) => id === holder?.node)!, faults[fault] as Fault]
    await inject(victim)
    if (repair !== undefined) await resumed(history, `a ${fault} of the holder of ${duty}`, victim)
    await repair?.(victim)
    await cluster.leader()
  }
  for (const app of apps) await app.call('addNoMoreJobs')
  const counts = await eventually('the queue runs empty', () => apps[0]!.call('tally'))
  t.same(violations(history), [])
  t.same(jobViolations(cluster.jobHistory, counts), [])
  t.ok(counts.completed.length > 0)
}
