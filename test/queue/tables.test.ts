/** The operations on queues against a model that scans one array, and the parts below them. */
import { deepStrictEqual } from 'node:assert'
import fc from 'fast-check'
import t from 'tap'
import { keptRows } from '../../lib/backup/kept-rows.js'
import { jobStates, jobsBytesMax, jobsMax, type NewJob } from '../../lib/model/queue.js'
import type { Op } from '../../lib/store/command.js'
import { applyCommand, decodeCommand, encodeCommand, snapshotChunks, Tables, tablesFromChunks } from '../../lib/store/index.js'
import { OrderedList } from '../../lib/store/ordered-list.js'
import type { Tally } from '../../lib/store/tally.js'
import { packData, unpackData } from '../../lib/wire/job-data.js'

const numRuns = Number(process.env.SKEIN_TEST_RUNS ?? 40)
const bytesOf = (tables: Tables) => Buffer.concat([...snapshotChunks(tables)])

class Replica {
  tables = new Tables()
  nowMs = 1_000

  run(...ops: Op[]) {
    const index = this.tables.version + 1
    const command = decodeCommand(encodeCommand({ requestId: `r${index}`, atMs: this.nowMs, by: 'leader', ops }))
    return applyCommand(this.tables, command, index)
  }

  lease(): string {
    this.run({ op: 'lease.open', wallMs: 0, nonce: 'n', node: 'w', epoch: 0, address: '', ttlMs: 1 })
    return `n.${this.tables.version}`
  }

  async restart(): Promise<void> {
    const bytes = bytesOf(this.tables)
    this.tables = await tablesFromChunks(
      (async function* () {
        yield bytes
      })(),
    )
  }
}

const newJob = (id: string, { delayMs = 0, priority = 0, group = '', data = Uint8Array.of(200) } = {}): NewJob => [
  id,
  data,
  delayMs,
  priority,
  group,
  [2, 0, 0, 0],
]

interface ModelJob {
  readonly id: string
  readonly group: string
  readonly priority: number
  phase: 'open' | 'active' | 'completed' | 'dead'
  dueMs: number
  failures: number
  turn: string
}

const id = fc.constantFrom(...'abcdefghij')
const step = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      type: fc.constant('add'),
      id,
      delayMs: fc.constantFrom(0, 0, 5),
      priority: fc.nat(2),
      group: fc.constantFrom('', 'g', 'h'),
    }),
  },
  { weight: 3, arbitrary: fc.record({ type: fc.constant('take'), take: fc.nat(3) }) },
  { weight: 4, arbitrary: fc.record({ type: fc.constantFrom('completed', 'failed', 'final'), pick: fc.nat() }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constantFrom('retry', 'purge'), id }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('limit'), limit: fc.constantFrom(null, 1, 2) }) },
)

t.test('a queue behaves as the model, and a replica that restarts from snapshots keeps the same bytes', async (t) => {
  const property = fc.asyncProperty(fc.array(step, { minLength: 20, maxLength: 50 }), async (steps) => {
    const [replica, restarting] = [new Replica(), new Replica()]
    const [lease] = [replica.lease(), restarting.lease()]
    const run = (...ops: Op[]) => [replica, restarting].map((each) => each.run(...ops).outcome.ok)
    let jobs: ModelJob[] = []
    let limit = Number.POSITIVE_INFINITY
    const isOpen = ({ phase }: ModelJob) => phase === 'open' || phase === 'active'
    const stateOf = (job: ModelJob) => {
      if (job.phase !== 'open') return job.phase
      if (job.group !== '' && jobs.find((each) => each.group === job.group && isOpen(each)) !== job) return 'blocked'
      return job.dueMs > replica.nowMs ? 'delayed' : 'waiting'
    }
    for (const [at, each] of steps.entries()) {
      const [queue, turn, nowMs] = ['q', `t${at}`, ++replica.nowMs]
      restarting.nowMs = nowMs
      run({ op: 'queue.tidy', queue, count: 99 })
      const active = jobs.filter(({ phase }) => phase === 'active')
      const named = jobs.find((job) => 'id' in each && job.id === each.id)
      if (each.type === 'add') {
        run({ op: 'queue.add', queue, jobs: [newJob(each.id, each)] })
        if (named === undefined) jobs.push({ ...each, phase: 'open', dueMs: nowMs + each.delayMs, failures: 0, turn })
      } else if (each.type === 'take') {
        const exchange: Op = { op: 'queue.exchange', queue, lease, turn, ends: [], take: each.take }
        const refused: Op = { op: 'kv.check', key: 'absent', version: 1 }
        deepStrictEqual([run(exchange, refused), run(exchange), run(exchange)].flat(), [false, false, true, true, true, true])
        const waiting = jobs
          .filter((job) => stateOf(job) === 'waiting')
          .sort((a, b) => b.priority - a.priority || a.dueMs - b.dueMs)
        for (const job of waiting.slice(0, Math.max(0, Math.min(each.take, limit - active.length))))
          Object.assign(job, { phase: 'active', turn })
      } else if (each.type === 'limit') {
        run({ op: 'queue.configure', queue, settings: { concurrencyMax: each.limit } })
        limit = each.limit ?? Number.POSITIVE_INFINITY
      } else if ('pick' in each) {
        const job = active[each.pick % active.length]
        if (job === undefined) continue
        const stale = { id: job.id, turn: 'older', outcome: 'completed' } as const
        run({
          op: 'queue.exchange',
          queue,
          lease,
          turn,
          ends: [stale, { id: job.id, turn: job.turn, outcome: each.type }],
          take: 0,
        })
        const isDead = each.type === 'final' || ++job.failures >= 2
        Object.assign(job, { phase: each.type === 'completed' ? 'completed' : isDead ? 'dead' : 'open', dueMs: nowMs })
      } else if (each.type === 'retry') {
        run({ op: 'queue.retry', queue, ids: [each.id], count: 0 })
        if (named?.phase === 'dead')
          jobs = [...jobs.filter((job) => job !== named), { ...named, phase: 'open', dueMs: nowMs, failures: 0 }]
      } else {
        run({ op: 'queue.purge', queue, ids: [each.id], states: [...jobStates], count: 0 })
        if (named?.phase !== 'active') jobs = jobs.filter((job) => job !== named)
      }
      const { queues } = replica.tables
      const stored = jobStates.flatMap((state) => queues.index(queue).slice(state, 99))
      deepStrictEqual(stored.map((job) => job.id + job.state).sort(), jobs.map((job) => job.id + stateOf(job)).sort())
      const bytes = jobs.reduce((sum, job) => sum + 2 + job.group.length, 0)
      deepStrictEqual([queues.use.jobs.of(undefined), queues.use.bytes.of(undefined)], [jobs.length, bytes])
      if (at % 4 === 0) await restarting.restart()
    }
    run({ op: 'lease.end', wallMs: 0, lease })
    deepStrictEqual(bytesOf(restarting.tables), bytesOf(replica.tables))
    deepStrictEqual(replica.tables.queues.index('q').count('active'), 0)
  })
  await t.resolves(fc.assert(property, { numRuns }))
})

t.test('a full cluster drops completed jobs, then refuses new ones, and still ends attempts', async (t) => {
  for (const [use, limit, what] of [['jobs', jobsMax, 'jobs'] as const, ['bytes', jobsBytesMax, 'bytes of jobs'] as const]) {
    const replica = new Replica()
    const [lease, { queues }] = [replica.lease(), replica.tables]
    const add = (id: string) => replica.run({ op: 'queue.add', queue: 'q', jobs: [newJob(id)] })
    add('a')
    ;(queues.use[use] as Tally).add('other', limit - queues.use[use].of(undefined))
    t.hasStrict(add('b').outcome, { code: 'ERR_SKEIN_TOO_LARGE', detail: { what, limit } })
    t.hasStrict(add('a').outcome, { ok: true }, 'a repetition needs no room')
    replica.run({ op: 'queue.exchange', queue: 'q', lease, turn: '1', ends: [], take: 1 })
    replica.run({
      op: 'queue.exchange',
      queue: 'q',
      lease,
      turn: '2',
      ends: [{ id: 'a', turn: '1', outcome: 'completed' }],
      take: 0,
    })
    const { outcome, changes } = add('b')
    t.same([outcome.ok, changes], [true, []], 'and no watcher hears of it')
    t.equal(queues.index('q').get('a'), undefined)
  }
})

t.test('a refused write undoes the earlier writes of its own commit only', async (t) => {
  const replica = new Replica()
  const lease = replica.lease()
  replica.run({ op: 'queue.add', queue: 'q', jobs: [newJob('a'), newJob('b')] })
  replica.run({ op: 'queue.exchange', queue: 'q', lease, turn: '1', ends: [], take: 2 })
  const count = { key: 'n', increment: 1 }
  const ends = Object.entries({ a: [count], b: [count, { key: '', value: Uint8Array.of(1) }] }).map(
    ([id, writes]) => ({ id, turn: '1', outcome: 'completed', keys: { checks: [], writes } }) as const,
  )
  const { changes } = replica.run({ op: 'queue.exchange', queue: 'q', lease, turn: '2', ends, take: 1 })
  t.equal(changes.length, 1)
  t.hasStrict(changes[0], { kind: 'kv', object: { key: 'n', value: Uint8Array.of(49) } })
  t.hasStrict(replica.tables.queues.index('q').get('b'), {
    state: 'active',
    tries: { attempt: 2, errors: [{ reason: 'commit' }] },
  })
  const saved = [...keptRows(replica.tables.rows(), ({ sealed }) => sealed)].filter(({ kind }) => kind === 'queueJob')
  t.hasStrict(saved, [{ record: { id: 'b', state: 'waiting', hold: undefined } }, { record: { state: 'completed' } }])
})

t.test('an ordered list equals a sorted array', async (t) => {
  const property = fc.property(
    fc.array(fc.nat(1_500), { minLength: 1_200, maxLength: 2_000 }),
    fc.nat(1_500),
    (toggles, from) => {
      const [list, model] = [new OrderedList<number>((a, b) => a - b), new Set<number>()]
      for (const item of toggles) {
        if (model.delete(item)) list.delete(item)
        else {
          model.add(item)
          list.add(item)
        }
      }
      const sorted = [...model].sort((a, b) => a - b)
      deepStrictEqual([list.size, list.first, list.slice(9_999)], [sorted.length, sorted[0], sorted])
      deepStrictEqual(list.slice(300, from), sorted.filter((item) => item >= from).slice(0, 300))
    },
  )
  t.doesNotThrow(() => fc.assert(property, { numRuns: numRuns / 4 }))
})

t.test('any value is refused, or comes back unchanged', async (t) => {
  const options = { withBigInt: true, withDate: true, withMap: true, withTypedArray: true, withSparseArray: true }
  const shown = (value: unknown) => JSON.stringify(value)
  const property = fc.property(fc.anything(options), (value) => {
    const packed = packData(value, 'data', 2_000)
    deepStrictEqual(
      packed instanceof Uint8Array ? shown(unpackData(packed)) : packed.words.slice(0, 4),
      'words' in packed ? 'data' : shown(value),
    )
  })
  t.doesNotThrow(() => fc.assert(property, { numRuns: 5 * numRuns }))
})
