// Tests queue jobs that block the event loop for longer than their worker's lease, the claim that it must keep renewing to retain
// its jobs. The job must still complete, with at most one rerun, while the other two manager processes accept writes.
//
// `app.call(name)` runs a command in an app process: `work` starts a queue worker, `add` adds the one job, `state` reads its
// state and `write` puts a key. `jobHistory` lists the job's starts. "A listener" is a follower whose job honours its abort
// signal. `thread: true` runs skein in a worker thread.
//
// features/queues/hand-back tests the same in virtual time.
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { eventually } from '../../../support/cluster.js'
import { AppProcesses } from '../coordination/app-processes.js'
import type { Commands } from './blocking-app.js'

const program = new URL('./blocking-app.js', import.meta.url)
t.setTimeout(900_000)
t.jobs = 3

for (const blockMs of [12_000, 25_000, 45_000])
  for (const where of ['the leader', 'a follower', 'a listener', 'a client'] as const)
    t.test(`a job that blocks for ${blockMs} ms, in ${where}`, { timeout: 300_000 }, async (t) => {
      await using cluster = new AppProcesses<Commands>(program)
      await cluster.startManagers()
      const [leader, managers] = [await cluster.leader(), [...cluster.apps]]
      const url = await leader.call('invite', 'worker')
      const workers = where === 'a client' ? [await cluster.fork({ url }), await cluster.fork({ url })] : managers
      const first = workers.find((app) => (app === leader) === (where === 'the leader'))!
      const others = managers.filter((app) => app !== first)
      await first.call('work')
      await first.call('add', { blockMs, listens: where === 'a listener' })
      await eventually('the job starts', async () => cluster.jobHistory.length > 0)
      for (const app of workers) if (app !== first) await app.call('work')

      const writeOutcomes = new Set<string>()
      const isFirstRun = () => cluster.jobHistory.length === 1
      while ((await others[0]!.call('state')) !== 'completed') {
        for (const app of others) {
          const outcome = isFirstRun() && (await app.call('write'))
          // A second run blocks a second manager, and may begin during the write.
          if (outcome && isFirstRun()) writeOutcomes.add(outcome)
        }
        await sleep(500)
      }
      t.ok(
        cluster.jobHistory.length <= (where === 'a listener' || where === 'a client' ? 2 : 1),
        `${cluster.jobHistory.length} runs`,
      )
      t.same([...writeOutcomes], ['written'], 'the other managers accept writes')
    })

t.test('managers with threads that stop together let a job finish', { timeout: 300_000 }, async (t) => {
  await using cluster = new AppProcesses<Commands>(program, { thread: true })
  await cluster.startManagers()
  const { apps } = cluster
  await apps[2]!.call('work')
  await apps[2]!.call('add', { waitMs: 4_000, listens: true })
  await eventually('the job starts', async () => cluster.jobHistory.length > 0)
  await Promise.all(apps.map((app) => app.call('stop')))
  await Promise.all(apps.map((app) => app.kill().then(() => app.start())))
  t.equal(await eventually('the job can be read', () => apps[0]!.call('state')), 'completed')
})
