/**
 * A test matrix which checks that interrupted work is never recorded as done. It combines the kind of work, how the handler
 * treats its abort signal, the process that runs it, and the way it is interrupted (its "ending"). `pass(ms)` advances virtual
 * time, and `split` partitions the network.
 */
import type { Test } from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { pause } from '../../../../lib/base/pause.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import type { Client, Cluster } from '../../../../lib/index.js'
import { connectOver } from '../../../../lib/peer/client/connect.js'
import { split, type TestNode } from '../../../cluster/test-nodes.js'
import { clock, eventually, pass, startCluster } from '../../support.js'

/**
 * A queue job, or a cron callback with one of the two `missed` policies: `run-once` repeats a run that was lost, and `skip` does
 * not.
 */
const kinds = ['job', 'skip', 'run-once'] as const
const endings = ['stop of one', 'stop of all', 'kill during the stop', 'lost lease', 'timeout'] as const

/** The ways in which a handler can treat its abort signal. Each resolves with true if it has done all of its work. */
const behaviours = {
  finishes: (signal: AbortSignal) => steps(2, () => signal.aborted),
  reads: (signal: AbortSignal) => steps(3_600, () => signal.aborted),
  listens: (signal: AbortSignal) => pause(clock, 3_600_000, signal).then(() => false),
  throws: (signal: AbortSignal) => steps(3_600, () => signal.throwIfAborted()),
  hangs: () => new Promise<boolean>(() => undefined),
}

async function steps(seconds: number, isAborted: () => unknown): Promise<boolean> {
  for (let left = seconds; left > 0; left--) {
    if (isAborted()) return false
    await pass(1_000)
  }
  return true
}

type Ending = (typeof endings)[number]
type Case = { readonly kind: (typeof kinds)[number]; readonly behaviour: keyof typeof behaviours; readonly name: string }
const cases = kinds.flatMap((kind) =>
  Object.keys(behaviours).map((behaviour) => ({ kind, behaviour, name: `${kind}-${behaviour}` }) as Case),
)

/**
 * The expected record. For a job, that is its state, number of attempts and error reasons. For a cron callback, it is the outcome
 * of each execution, oldest first.
 */
function expected({ kind, behaviour }: Case, ending: Ending): string {
  const isDone = behaviour === 'finishes' && ending !== 'kill during the stop'
  if (kind === 'job' && isDone) return ending === 'lost lease' ? 'completed 1 lost' : 'completed 1'
  if (kind === 'job') return { timeout: 'dead 1 timeout', 'lost lease': 'completed 2 lost' }[ending as string] ?? 'completed 2'
  if (isDone) return 'ok'
  if (ending === 'timeout') return 'failed'
  return kind === 'run-once' ? 'lost ok' : 'lost'
}

async function recorded(cluster: Cluster, { kind, name }: Case): Promise<string> {
  if (kind !== 'job') {
    const runs = (await cluster.duties.list()).items.find((duty) => duty.name === name)?.runs ?? []
    return runs
      .toReversed()
      .map(({ outcome }) => outcome)
      .join(' ')
  }
  const job = await cluster.queues.job(name, 'one')
  return [job?.state, job?.attempts, ...(job?.errors.map(({ reason }) => reason) ?? [])].join(' ')
}

function registerHandler(
  cluster: Cluster,
  { kind, name }: Case,
  work: (signal: AbortSignal) => unknown,
  timeoutMs?: number,
): void {
  if (kind === 'job') createQueue(cluster, name).work(({ signal }) => work(signal), { stopMs: 4_000 })
  else cluster.cron(name, '0 0 29 2 *', ({ signal }) => work(signal), { missed: kind, timeoutMs })
}

/** Adds a test for each chosen ending. With the host `namespace`, the work runs on a manager, inside a namespace. */
export function testEndings(
  t: Test,
  host: 'manager' | 'worker' | 'client' | 'namespace',
  chosen: readonly Ending[] = endings,
): void {
  for (const ending of chosen)
    t.test(`${ending}, in a ${host}`, async (t) => {
      const { managers, workers, nodes } = await startCluster(t, { workers: host === 'worker' || host === 'client' ? 1 : 0 })
      const [first, appNode] = [managers[0] as TestNode, (workers[0] ?? managers[2]) as TestNode]
      const others = nodes.filter((node) => node !== appNode)
      if (host === 'namespace') await first.peer.namespaces.create({ name: 'shop', allow: ['all'] })
      const within = (cluster: Cluster) => (host === 'namespace' ? cluster.namespace('shop') : cluster)
      // The client shares the worker's network, so that it can be cut off.
      const app: Cluster & Pick<Client, 'stop'> =
        host === 'client'
          ? await connectOver(appNode.network, await first.peer.invite('worker'), { logger: silentLogger })
          : appNode.peer
      t.teardown(() => app.stop())
      const [starts, completed, timeoutMs] = [
        new Map<string, number>(),
        new Set<string>(),
        ending === 'timeout' ? 5_000 : undefined,
      ]
      const work =
        ({ name, behaviour }: Case) =>
        async (signal: AbortSignal) => {
          starts.set(name, (starts.get(name) ?? 0) + 1)
          // Only the first attempt shows the behaviour. A repeat returns at once.
          if (starts.get(name) === 1 && (await behaviours[behaviour](signal))) completed.add(name)
        }
      for (const each of cases) registerHandler(within(app), each, work(each), timeoutMs)
      await Promise.all(
        cases.map(({ kind, name }) =>
          kind === 'job'
            ? createQueue(within(app), name).add(1, { id: 'one', attemptsMax: 1, timeoutMs })
            : within(app).duties.run(name),
        ),
      )
      await eventually('all work runs', async () => starts.size === cases.length)

      if (ending === 'stop of one') await app.stop()
      if (ending === 'stop of all') {
        await Promise.all([...nodes, app].map((each) => each.stop()))
        await Promise.all(managers.map((each) => each.start()))
      }
      if (ending === 'kill during the stop') {
        const stopped = app.stop()
        await pass(200)
        // To the other nodes, a partition that never heals looks like a kill.
        split([appNode], others)
        await stopped
      }
      if (ending === 'lost lease') {
        const heal = split([appNode], others)
        // Long enough for the lease to expire, which is the time-limited claim under which a process holds its work.
        await pass(16_000)
        heal()
      }
      await pass(15_000)
      const survivor = within(first.peer)
      for (const each of cases) registerHandler(survivor, each, work(each))
      await pass(2_000)

      for (const each of cases) {
        const record = await recorded(survivor, each)
        t.equal(record, expected(each, ending), each.name)
        if (record === 'ok' || record.startsWith('completed 1')) t.ok(completed.has(each.name), 'and has done all of its work')
      }
    })
}
