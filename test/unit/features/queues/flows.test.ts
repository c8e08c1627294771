/** Tests the store's side of flows: replicas, snapshots, backups, eviction, feature levels and the cost of a large fan-in. */
import { deepStrictEqual, ok } from 'node:assert'
import t from 'tap'
import { pick, seededRandom } from '../../../../lib/base/random.js'
import { rowsToBackUp } from '../../../../lib/features/backup/backup-rows.js'
import type { JobGraph, JobLink } from '../../../../lib/model/apps/job-flow.js'
import { jobStates, type NewJob } from '../../../../lib/model/apps/queue.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { growthByEnd, growthOf } from '../../../../lib/protocol/store/growth.js'
import { levelRejection } from '../../../../lib/protocol/store/level-reached.js'
import { flowViolations } from './flow-invariants.js'
import { bytesOf, Replica } from './replica.js'

const job = (id: string, group = ''): NewJob => [id, Uint8Array.of(1), 0, 0, group, [2, 0, 0, 0]]
const fanIn = (count: number): JobGraph => ({
  waits: [[Array.from({ length: count }, (_, at) => at), false]],
  prepared: Array.from({ length: count }, (_, at) => ['children', job(`c${at}`), null]),
})

function completeChildren(replica: Replica): void {
  const lease = replica.lease()
  for (
    let turn = 0;
    replica.tables.queues.index('children').count('waiting') + replica.tables.queues.countHeldBy(lease) > 0;
    turn++
  ) {
    const ends = replica.tables.queues.heldBy(lease).map(({ id }) => ({ id, turn: `${turn - 1}`, outcome: 'completed' as const }))
    replica.run({ op: 'queue.exchange', queue: 'children', lease, turn: `${turn}`, ends, take: 50 })
  }
}

t.test('random commands keep the invariants, and a replica that restarts and rolls back keeps the same bytes', async (t) => {
  let held = 0
  for (let seed = 1; seed <= Number(process.env.SKEIN_SEEDS ?? 12); seed++) {
    const [random, steady, restarting] = [seededRandom(seed), new Replica(), new Replica()]
    const one = <T>(...items: T[]): T => pick(random, items) as T
    const [anyQueue, anyId] = [() => one('p', 'q'), () => one(...'abcde')]
    const anyJob = () => job(anyId(), one('', 'g'))
    const links = (): JobLink[] => Array.from({ length: one(0, 1, 1, 2) }, () => [anyQueue(), anyId()])
    const graph = (): JobGraph => ({
      waits: [[[...links(), ...one([], [0])], one(false, false, true)]],
      prepared: [[anyQueue(), anyJob(), [one([], links()), false]]],
    })
    let lease = [steady.lease(), restarting.lease()][0]!
    const attempts: { queue: string; id: string; turn: string }[] = []
    for (let at = 0; at < 150; at++) {
      const [queue, ids, turn] = [anyQueue(), [anyId(), anyId()], `t${at}`]
      const ends = attempts
        .slice(-6)
        .filter((each) => each.queue === queue && random() < 0.6)
        .map(({ id, turn }) => ({
          id,
          turn,
          ...one(...(['completed', 'completed', 'failed', 'final'] as const).map((outcome) => ({ outcome })), {
            outcome: 'released',
            delayMs: 0,
            step: { graph: graph() },
          } as never),
        }))
      const exchange: Op = { op: 'queue.exchange', queue, lease, turn, ends, take: 2 }
      const add: Op = { op: 'queue.add', queue, jobs: [anyJob()], graph: graph(), replace: one([], [], [0]) }
      const op = one<Op>(
        ...[exchange, exchange, exchange, exchange, add, add, add, add],
        { op: 'queue.endLate', queue, ends },
        { op: 'queue.cancel', queue, ids, force: one(true, false) },
        { op: 'queue.retry', queue, ids, count: 0 },
        { op: 'queue.purge', queue, states: [...jobStates], count: 2, ...one({}, { ids }) },
        { op: 'queue.evict', queue, count: 9 },
        { op: 'queue.configure', queue, settings: { keepCompleted: one(0, 9), keepDead: one(0, 9) } },
        { op: 'lease.end', wallMs: 0, lease },
      )
      // The rejected command leaves a stored outcome, so both replicas run one.
      const check: Op = { op: 'kv.check', key: 'absent', version: 1 }
      steady.run(check)
      restarting.run({ op: 'queue.tidy', queue, count: 9 }, ...(op.op === 'queue.add' ? [] : [op]), check)
      for (const replica of [steady, restarting]) replica.run(op)
      if (op.op === 'lease.end') lease = [steady.lease(), restarting.lease()][0]!
      const { queues } = steady.tables
      for (const { id, flow } of queues.takenIn(lease, turn)) {
        attempts.push({ queue, id, turn })
        for (const [key, ignores] of flow?.after ?? [])
          ok(
            ['completed', ...(ignores ? ['dead', 'cancelled'] : [])].includes(queues.job(key)?.state ?? ''),
            `seed ${seed}: ${id} ran early`,
          )
      }
      held += queues.index(queue).count('blocked') - queues.index(queue).count('blocked', 'unheld')
      for (const { tables } of [steady, restarting]) deepStrictEqual(flowViolations(tables), [], `seed ${seed}, step ${at}`)
      if (at % 25 === 0) await restarting.restart()
    }
    t.ok(bytesOf(restarting.tables).equals(bytesOf(steady.tables)), `seed ${seed}`)
  }
  t.ok(held > 100, 'jobs waited for their dependencies')
})

t.test('a replica that has restarted releases the dependents of a lost worker in the same order', async (t) => {
  const [steady, restarting] = [new Replica(), new Replica()]
  for (const replica of [steady, restarting]) {
    const lease = replica.lease()
    for (const queue of ['q', 'p']) {
      const graph: JobGraph = { waits: [[[0], true]], prepared: [[queue, job('a'), null]] }
      replica.run({ op: 'queue.add', queue: 'reports', jobs: [job(queue, 'g')], graph })
      replica.run({ op: 'queue.exchange', queue, lease, turn: queue, ends: [], take: 1 })
      replica.run({ op: 'queue.cancel', queue, ids: ['a'] })
    }
    if (replica === restarting) await replica.restart()
    replica.run({ op: 'lease.end', wallMs: 0, lease })
    t.equal(replica.tables.queues.index('reports').first('waiting')?.id, 'p')
  }
  t.ok(bytesOf(restarting.tables).equals(bytesOf(steady.tables)))
})

t.test('eviction spares the results that a job needs, also after a backup is restored', async (t) => {
  const [replica, restored] = [new Replica(), new Replica()]
  replica.run({ op: 'queue.add', queue: 'parents', jobs: [job('p')], graph: fanIn(3) })
  replica.run({ op: 'queue.add', queue: 'children', jobs: [job('unrelated')] })
  completeChildren(replica)
  for (const row of rowsToBackUp(replica.tables.rows(), ({ sealed }) => sealed))
    if (row.kind.startsWith('queue')) restored.tables.write(row)
  for (const each of [replica, restored]) {
    const evict = () => each.run({ op: 'queue.evict', queue: 'children', count: 9 }) && each.tables.queues.index('children').size
    t.same([each.tables.queues.spent.jobs.of(undefined), evict()], [1, 3])
    each.run({ op: 'queue.cancel', queue: 'parents', ids: ['p'] })
    t.equal(evict(), 0)
    t.equal(
      each.run({ op: 'queue.retry', queue: 'parents', ids: ['p'], count: 0 }).outcome.ok &&
        each.tables.queues.job('parents\0p')?.state,
      'cancelled',
    )
  }
})

t.test('graphs and steps count for the memory guard, and need their feature level', async (t) => {
  const [{ tables }, graph] = [new Replica(), fanIn(100)]
  const add: Op = { op: 'queue.add', queue: 'q', jobs: [job('p')], graph }
  const end = { id: 'p', turn: '1', outcome: 'released', delayMs: 0 } as const
  t.ok(growthOf(tables, [add]).heapBytes > 70_000)
  t.ok(growthByEnd(tables, { queue: 'q' }, { ...end, step: { graph, data: new Uint8Array(30_000) } }).heapBytes > 100_000)
  const late = (more: object): Op => ({ op: 'queue.endLate', queue: 'q', ends: [{ ...end, ...more }] })
  const isRefused = (op: Op) => levelRejection({ ...tables.cluster!, level: 10 }, [], [op]) !== undefined
  t.same([add, late({ step: {} }), late({ keys: { checks: [], writes: [] } }), late({})].map(isRefused), [
    true,
    true,
    false,
    false,
  ])
})

t.test('ten times the children cost ten times the reads and writes', async (t) => {
  const costOf = (count: number): number => {
    const replica = new Replica()
    const { queues } = replica.tables
    let cost = 0
    queues.observe(() => cost++)
    const find = queues.job.bind(queues)
    Object.assign(queues, { job: (key: string) => (cost++ < 0 ? undefined : find(key)) })
    replica.run({ op: 'queue.add', queue: 'parents', jobs: [job('p')], graph: fanIn(count) })
    completeChildren(replica)
    t.equal(queues.index('parents').get('p')?.state, 'waiting')
    return cost
  }
  t.ok(costOf(10_000) <= 10.1 * costOf(1_000))
})
