/**
 * Tests how job queues interact with autoscaling, quotas, backups and problems (built-in alerts).
 *
 * `ScalingCluster` simulates a cluster with one service. Its `run(seconds, load)` makes one scaling decision a second and returns
 * the final replica count. To "sleep" is to scale to zero.
 */
import t from 'tap'
import type { ProblemContext } from '../../../../../lib/control/manager/problem-context.js'
import { countOp } from '../../../../../lib/control/orchestrator/index.js'
import { rowsToBackUp } from '../../../../../lib/features/backup/backup-rows.js'
import { findQueues } from '../../../../../lib/features/queues/leader/problems.js'
import { keyIn } from '../../../../../lib/model/apps/lease.js'
import type { NewJob } from '../../../../../lib/model/apps/queue.js'
import { ScalingCluster } from './scaling-cluster.js'

const where = { queue: 'mail', namespace: 'team' }
const idle = () => ({})

/**
 * A service without a port in the namespace `team`, which aims for 5 jobs per replica, and one worker of its queue. `add`
 * enqueues jobs, `take` starts some under the worker's lease (its time-limited claim), and `end` finishes all that it has taken.
 */
function open() {
  const cluster = new ScalingCluster({ min: 0, max: 8, queue: { name: 'mail', target: 5 }, downAfterMs: 10_000 }, {}, 20)
  cluster.apply({ op: 'lease.open', wallMs: 0, nonce: 'n', node: 'c', epoch: 0, address: '', ttlMs: 1_000, namespace: 'team' })
  const lease = [...cluster.tables.leases.all()][0]!.id
  let serial = 0
  const add = (count: number, { delayMs = 0, bytes = 1 } = {}): void => {
    // A job is `[id, data, delayMs, priority, group, policy]`. This policy allows one attempt, with no backoff or timeout.
    const jobs = Array.from(
      { length: count },
      (): NewJob => [`j${serial++}`, new Uint8Array(bytes), delayMs, 0, '', [1, 0, 0, 0]],
    )
    cluster.apply({ op: 'queue.add', jobs, ...where })
  }
  // `queue.exchange` reports finished jobs (`ends`) and takes new ones. `turn` identifies the request, and a taken job's `hold`
  // records it.
  const take = (count: number) =>
    cluster.apply({ op: 'queue.exchange', lease, turn: `t${serial++}`, ends: [], take: count, ...where })
  const end = (outcome: 'completed' | 'failed' = 'completed'): void => {
    const ends = cluster.tables.queues.heldBy(lease).map(({ id, hold }) => ({ id, turn: hold!.turn, outcome }))
    cluster.apply({ op: 'queue.exchange', lease, turn: `t${serial++}`, ends, take: 0, ...where })
  }
  const configure = (isPaused: boolean, settings = {}) => cluster.apply({ op: 'queue.configure', isPaused, settings, ...where })
  return { cluster, lease, add, take, end, configure }
}

t.test('a service scales with the jobs in its queue, and stays awake while one is active', async (t) => {
  const { cluster, add, take, end } = open()
  add(21)
  t.equal(cluster.run(1, idle), 5)
  take(20)
  end()
  take(1)
  t.same([cluster.run(30, idle), cluster.maySleep], [1, false])
  // Submit a decision to scale to zero.
  cluster.apply(countOp(cluster.record, 0, 'decided before the job came'))
  t.equal(cluster.presented.desired, 1, 'the store skips an outdated decision to sleep')
  end()
  t.same([cluster.run(9, idle), cluster.maySleep], [1, false])
  t.same([cluster.run(3, idle), cluster.maySleep], [1, true])
})

t.test('jobs that come and go between two decisions keep a service awake', async (t) => {
  const { cluster, add, take, end } = open()
  for (let second = 0; second < 15; second++) {
    add(1)
    take(1)
    end()
    cluster.run(1, idle)
  }
  t.equal(cluster.maySleep, false)
})

t.test('a job wakes a service when it can start, and not in another namespace', async (t) => {
  const { cluster, add, configure } = open()
  cluster.sleep()
  cluster.apply({ op: 'queue.add', queue: 'mail', jobs: [['other', new Uint8Array(), 0, 0, '', [1, 0, 0, 0]]] })
  add(30, { delayMs: 5_000 })
  t.equal(cluster.run(6, idle), 0)
  configure(true, { concurrencyMax: 3 })
  // Moves the delayed jobs, which are now due, to `waiting`.
  cluster.apply({ op: 'queue.tidy', count: 100, ...where })
  t.equal(cluster.run(2, idle), 0, 'paused')
  configure(false)
  t.equal(cluster.run(2, idle), 3, 'no more replicas than jobs may run')
  t.match(
    cluster.events('autoscaled').join('\n'),
    /0 to 1: woken by a job in queue mail\n1 to 3: 30 jobs in queue mail, target 5/,
  )
})

t.test('quotas refuse jobs and queues, and completed jobs are evicted for new ones', async (t) => {
  const { cluster, add, take, end } = open()
  cluster.change('team', { quota: { queues: 1, queueJobs: 3, queueBytes: 100 } })
  add(3)
  t.throws(() => add(1), /over the quota queueJobs of namespace team, which uses 3 of 3/)
  take(2)
  end()
  add(1)
  t.equal(cluster.tables.queues.index(keyIn('team', 'mail')).count('completed'), 1)
  t.throws(() => add(1, { bytes: 100 }), /over the quota queueBytes/)
  t.throws(
    () => cluster.apply({ op: 'queue.configure', ...where, queue: 'second', isPaused: true, settings: {} }),
    /quota queues/,
  )
})

t.test('jobs block the removal of their namespace, and queue settings are removed with it', async (t) => {
  const { cluster } = open()
  const shop = { queue: 'mail', namespace: 'shop' }
  cluster.apply({ op: 'namespace.create', id: 'ns-shop', name: 'shop', labels: {}, settings: {} })
  cluster.apply({ op: 'queue.add', ...shop, jobs: [['a', new Uint8Array(), 0, 0, '', [1, 0, 0, 0]]] })
  cluster.apply({ op: 'queue.configure', ...shop, isPaused: true, settings: {} })
  t.throws(() => cluster.apply({ op: 'namespace.remove', name: 'shop' }), /not empty \(queues: mail\)/)
  cluster.apply({ op: 'queue.purge', ...shop, states: ['waiting'], count: 9 })
  cluster.apply({ op: 'namespace.remove', name: 'shop' })
  t.same([...cluster.tables.queues.all()], [])
})

t.test('a backup stores an active job as waiting', async (t) => {
  const { cluster, add, take } = open()
  add(2)
  take(1)
  const jobs = [...rowsToBackUp(cluster.tables.rows(), ({ sealed }) => sealed)].flatMap((row) =>
    row.kind === 'queueJob' ? [row.record] : [],
  )
  t.same(
    jobs.map((job) => [job?.state, job?.hold]),
    [
      ['waiting', undefined],
      ['waiting', undefined],
    ],
  )
})

t.test('dead jobs are a problem, and so are waiting jobs without a worker', async (t) => {
  const { cluster, add, take, end, configure } = open()
  // The queue's alerts for this number of workers (undefined if unknown): each title, and how long the condition must last.
  const found = (workers: number | undefined) =>
    [
      ...findQueues({
        view: cluster.tables,
        workersOf: () => workers,
        hasBlockedWorker: () => false,
      } as unknown as ProblemContext),
    ].map(({ title, graceMs }) => [title, graceMs])
  add(2)
  t.same([found(0), found(1), found(undefined)], [[['Queue team/mail has no worker', 60_000]], [], []])
  take(1)
  end('failed')
  configure(true)
  t.same(found(0), [['Queue team/mail has 1 dead job', undefined]])
})

t.test('scaling down removes idle workers first, and keeps a worker until its long job ends', async (t) => {
  const { cluster, lease, add, take, end } = open()
  const slots = () => cluster.running(cluster.id).map(({ slot }) => slot)
  add(20)
  t.equal(cluster.run(1, idle), 4)
  take(18)
  end()
  cluster.apply({ op: 'lease.open', wallMs: 0, nonce: 'm', node: 'd', epoch: 0, address: '', ttlMs: 1_000, namespace: 'team' })
  const other = [...cluster.tables.leases.all()][1]!.id
  // The workers in replicas 3 and 4 each take one of the last two jobs. `lease.task` links a worker to its task.
  for (const [each, slot] of [
    [lease, 3],
    [other, 4],
  ] as const) {
    cluster.apply({ op: 'lease.task', lease: each, task: `${cluster.id}.${slot}.1`, namespace: 'team' })
    cluster.apply({ op: 'queue.exchange', lease: each, turn: each, ends: [], take: 1, ...where })
  }
  t.same([cluster.run(30, idle), slots()], [2, [3, 4]])
  end()
  t.same([cluster.run(2, idle), slots()], [1, [4]])
})

t.test("a lease cannot name another namespace's task", async (t) => {
  const { cluster } = open()
  cluster.apply({ op: 'lease.open', wallMs: 0, nonce: 'm', node: 'd', epoch: 0, address: '', ttlMs: 1_000 })
  cluster.apply({ op: 'lease.task', lease: [...cluster.tables.leases.all()][1]!.id, task: `${cluster.id}.1.1` })
  t.same([...cluster.tables.leases.ofService(cluster.id)], [])
})

t.test('a rate-limited backlog gets no idle replicas', async (t) => {
  const { cluster, add, take, end, configure } = open()
  configure(false, { rateMax: 3, rateWindowMs: 3_600_000 })
  add(100)
  t.equal(cluster.run(3, idle), 3)
  take(3)
  end()
  t.equal(cluster.run(60, idle), 1)
})
