/**
 * Tests the store's queue operations against a simple reference model, and the data structures that they use. `queue.exchange` is
 * the operation with which a worker reports finished attempts (`ends`) and takes new jobs. Its `turn` identifies that exchange,
 * and so the attempts that it starts. A worker holds its jobs under a lease, and loses them when that ends. The jobs of a group
 * run in order, one at a time. A `dead` job has failed for good, here after two failures or three lost leases.
 */
import { deepStrictEqual, ok } from 'node:assert'
import * as fc from 'fast-check'
import t from 'tap'
import { packData, unpackData } from '../../../../lib/base/wire/app-data.js'
import { rowsToBackUp } from '../../../../lib/features/backup/backup-rows.js'
import { jobStates, jobsBytesMax, jobsMax, type NewJob } from '../../../../lib/model/apps/queue.js'
import type { NamespaceCounter } from '../../../../lib/protocol/store/collections/namespace-counter.js'
import { OrderedList } from '../../../../lib/protocol/store/collections/ordered-list.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { bytesOf, Replica } from './replica.js'

const numRuns = Number(process.env.SKEIN_TEST_RUNS ?? 40)

/** The last element is the retry policy: two attempts, with no backoff and no timeout. */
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
  phase: 'open' | 'active' | 'completed' | 'dead' | 'cancelled'
  dueMs: number
  failures: number
  losses: number
}

/** An attempt. It outlives a job that is cancelled or replaced. */
interface ModelRun {
  readonly job: ModelJob
  readonly turn: string
  phase: 'running' | 'lost' | 'over'
}

const id = fc.constantFrom(...'abcdef')
/**
 * `final` is a failure that allows no retry, `lose` ends the worker's lease, and `late` reports a success without a lease. `pick`
 * selects the attempt, and `limit` sets the queue's concurrency.
 */
const step = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      type: fc.constantFrom('add', 'replace'),
      id,
      delayMs: fc.constantFrom(0, 0, 5),
      priority: fc.nat(2),
      group: fc.constantFrom('', 'g', 'h'),
    }),
  },
  { weight: 5, arbitrary: fc.record({ type: fc.constant('take'), take: fc.nat(3) }) },
  { weight: 4, arbitrary: fc.record({ type: fc.constantFrom('completed', 'failed', 'final', 'late'), pick: fc.nat() }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constantFrom('retry', 'purge', 'cancel'), id }) },
  { weight: 2, arbitrary: fc.record({ type: fc.constant('lose') }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('limit'), limit: fc.constantFrom(null, 1, 2) }) },
)
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never

const queue = 'q'
const isOpen = ({ phase }: ModelJob) => phase === 'open' || phase === 'active'

/** The reference model. It applies each step to its own array of jobs and to two real replicas. */
class Model {
  readonly replicas = [new Replica(), new Replica()] as const
  jobs: ModelJob[] = []
  readonly #runs: ModelRun[] = []
  #lease = this.#newLease()
  #limit = Number.POSITIVE_INFINITY
  #nowMs = 1_000

  get running(): readonly ModelRun[] {
    return this.#runs.filter(({ phase }) => phase === 'running')
  }

  stateOf(job: ModelJob) {
    if (job.phase !== 'open') return job.phase
    const isInLine = (other: ModelJob) => other.id === job.id || (job.group !== '' && other.group === job.group)
    if (this.running.some((run) => isInLine(run.job)) || this.jobs.filter(isOpen).find(isInLine) !== job) return 'blocked'
    return job.dueMs > this.#nowMs ? 'delayed' : 'waiting'
  }

  play(step: Step): void {
    const turn = `t${++this.#nowMs}`
    this.#run({ op: 'queue.tidy', queue, count: 99 })
    const blocked = this.jobs.filter((job) => this.stateOf(job) === 'blocked')
    if ('group' in step) this.#add(step)
    else if ('id' in step) this.#change(step)
    else if ('pick' in step) this.#end(step, turn)
    else if (step.type === 'take') this.#take(step.take, turn)
    else if (step.type === 'lose') this.#lose()
    else {
      this.#run({ op: 'queue.configure', queue, settings: { concurrencyMax: step.limit } })
      this.#limit = step.limit ?? Number.POSITIVE_INFINITY
    }
    this.#unblock(blocked)
  }

  /** A job whose turn has come goes behind the jobs that wait already. */
  #unblock(blocked: readonly ModelJob[]): void {
    for (const job of blocked) if (this.stateOf(job) !== 'blocked') job.dueMs = Math.max(job.dueMs, this.#nowMs)
  }

  /** Runs the operation twice: first in a command that fails and must be rolled back, and then for real. */
  #run(op: Op): void {
    for (const replica of this.replicas) {
      replica.nowMs = this.#nowMs
      ok(!replica.run(op, { op: 'kv.check', key: 'absent', version: 1 }).outcome.ok)
      ok(replica.run(op).outcome.ok)
    }
  }

  #newLease(): string {
    return this.replicas.map((replica) => replica.lease())[0]!
  }

  #add(step: Extract<Step, { group: string }>): void {
    this.#run({ op: 'queue.add', queue, jobs: [newJob(step.id, step)], ...(step.type === 'replace' && { replace: [0] }) })
    if (step.type === 'replace') this.jobs = this.jobs.filter(({ id }) => id !== step.id)
    if (this.jobs.every(({ id }) => id !== step.id))
      this.jobs.push({ ...step, phase: 'open', dueMs: this.#nowMs + step.delayMs, failures: 0, losses: 0 })
  }

  #change({ type, id }: { readonly type: 'retry' | 'purge' | 'cancel'; readonly id: string }): void {
    this.#run({ op: `queue.${type}`, queue, ids: [id], states: [...jobStates], count: 0 } as Op)
    const [job, others] = [this.jobs.find((each) => each.id === id), this.jobs.filter((each) => each.id !== id)]
    if (type === 'cancel' && job !== undefined && isOpen(job)) job.phase = 'cancelled'
    if (type === 'purge' && this.running.every((run) => run.job.id !== id)) this.jobs = others
    if (type === 'retry' && job?.phase === 'dead')
      this.jobs = [...others, Object.assign(job, { phase: 'open', dueMs: this.#nowMs, failures: 0, losses: 0 })]
  }

  #waiting(): ModelJob[] {
    return this.jobs.filter((job) => this.stateOf(job) === 'waiting').sort((a, b) => b.priority - a.priority || a.dueMs - b.dueMs)
  }

  #take(take: number, turn: string): void {
    const most = Math.min(this.running.length + take, this.#limit)
    for (const _ of ['first', 'repeated']) this.#run({ op: 'queue.exchange', queue, lease: this.#lease, turn, ends: [], take })
    for (const job of this.#waiting()) {
      // A worker runs only one job at a time of those that have lost two workers.
      if (job.losses >= 2 && this.running.some((run) => run.job.losses >= 2 && this.jobs.includes(run.job))) continue
      if (this.running.length >= most) break
      Object.assign(job, { phase: 'active', dueMs: this.#nowMs })
      this.#runs.push({ job, turn, phase: 'running' })
    }
  }

  #end({ type, pick }: Extract<Step, { pick: number }>, turn: string): void {
    const runs = type === 'late' ? this.#runs.slice(-4) : this.running
    const run = runs[pick % runs.length]
    if (run === undefined) return
    const [{ job, phase }, outcome] = [run, type === 'late' ? 'completed' : type] as const
    // The first report names a wrong turn, and must be ignored.
    const ends = [{ id: job.id, turn: 'older', outcome: 'completed' } as const, { id: job.id, turn: run.turn, outcome }]
    this.#run(
      type === 'late'
        ? { op: 'queue.endLate', queue, ends }
        : { op: 'queue.exchange', queue, lease: this.#lease, turn, ends, take: 0 },
    )
    run.phase = 'over'
    const newest = this.#runs.findLast((other) => other.job === job || (job.group !== '' && other.job.group === job.group))
    if (phase === 'over' || newest !== run || job.phase === 'cancelled') return
    const isDead = outcome === 'final' || ++job.failures >= 2
    Object.assign(job, { phase: outcome === 'completed' ? outcome : isDead ? 'dead' : 'open', dueMs: this.#nowMs })
  }

  #lose(): void {
    this.#run({ op: 'lease.end', wallMs: 0, lease: this.#lease })
    this.#lease = this.#newLease()
    for (const job of this.jobs) {
      // A lost job returns to the front of the waiting jobs of its priority.
      const dueMs = Math.min(job.dueMs, ...this.#waiting().map((each) => each.dueMs))
      const blocked = this.jobs.filter((each) => this.stateOf(each) === 'blocked')
      for (const run of this.running) if (run.job.id === job.id) run.phase = 'lost'
      if (job.phase === 'active') Object.assign(job, { phase: ++job.losses < 3 ? 'open' : 'dead', dueMs })
      this.#unblock(blocked)
    }
  }
}

/** Plays the steps. After each, the stored states and usage counters must match the model. */
async function compare(steps: readonly Step[]): Promise<Model> {
  const model = new Model()
  const [{ tables }, restarting] = model.replicas
  for (const [at, each] of steps.entries()) {
    model.play(each)
    const [{ use, spent }, index] = [tables.queues, tables.queues.index(queue)]
    const stored = jobStates.flatMap((state) => index.slice(state, 99))
    deepStrictEqual(stored.map((job) => job.id + job.state).sort(), model.jobs.map((job) => job.id + model.stateOf(job)).sort())
    const texts = stored.flatMap(({ id, data, group, tries }) => [id, data, group, ...tries.errors.map(({ message }) => message)])
    deepStrictEqual(
      [use.jobs.of(undefined), use.bytes.of(undefined), spent.jobs.of(undefined), index.count('active')],
      [model.jobs.length, texts.join('').length, index.spent, model.running.length],
    )
    if (at % 8 === 0) await restarting.restart()
  }
  deepStrictEqual(bytesOf(restarting.tables), bytesOf(tables))
  return model
}

t.test('a queue behaves as the model, and a replica that restarts from snapshots keeps the same bytes', async (t) => {
  const property = fc.property(fc.array(step, { minLength: 30, maxLength: 60 }), async (steps) => void (await compare(steps)))
  await t.resolves(fc.assert(property, { numRuns, seed: 1 }))
})

t.test('a success that is reported after a lost lease counts, unless the job has moved on', async (t) => {
  const add = (id: string, type: 'add' | 'replace' = 'add'): Step => ({ type, id, delayMs: 0, priority: 0, group: 'g' })
  const [take, lose] = [{ type: 'take', take: 1 }, { type: 'lose' }] as const
  const cases: readonly (readonly [name: string, losses: number, meanwhile: readonly Step[], phase: string | undefined])[] = [
    ['nothing', 1, [], 'completed'],
    ['taken again', 1, [take], 'active'],
    ['taken and lost again', 1, [take, lose], 'open'],
    ['cancelled', 1, [{ type: 'cancel', id: 'a' }], 'cancelled'],
    ['removed', 1, [{ type: 'purge', id: 'a' }], undefined],
    ['removed and added', 1, [{ type: 'purge', id: 'a' }, add('a')], 'open'],
    ['replaced', 1, [add('a', 'replace')], 'open'],
    ['dead of its losses', 3, [], 'completed'],
    ['its group has moved on', 3, [take, { type: 'completed', pick: 0 }], 'dead'],
  ]
  for (const [name, losses, meanwhile, phase] of cases) {
    const before = Array.from({ length: losses }, () => [take, lose]).flat()
    const { jobs } = await compare([add('a'), add('b'), ...before, ...meanwhile, { type: 'late', pick: losses - 1 }])
    t.equal(jobs.find(({ id }) => id === 'a')?.phase, phase, name)
  }
})

t.test('no window has more starts than the rate limit, and a job waits at most 2% of the window too long', async (t) => {
  const takes = fc.array(fc.tuple(fc.oneof(fc.nat(30), fc.nat(600)), fc.nat(4)), { minLength: 30, maxLength: 40 })
  const property = fc.property(fc.integer({ min: 1, max: 12 }), takes, (rateMax, takes) => {
    const [replica, startsMs] = [new Replica(), [] as number[]]
    const [lease, within] = [replica.lease(), (ms: number) => startsMs.filter((atMs) => atMs > replica.nowMs - ms).length]
    replica.run({ op: 'queue.configure', queue, settings: { rateMax } })
    for (const [at, [waitMs, take]] of takes.entries()) {
      replica.nowMs += waitMs
      const jobs = Array.from({ length: take }, (_, n) => newJob(`${at}.${n}`))
      replica.run({ op: 'queue.add', queue, jobs }, { op: 'queue.exchange', queue, lease, turn: `${at}`, ends: [], take })
      const taken = replica.tables.queues.takenIn(lease, `${at}`)
      startsMs.push(...taken.map(({ atMs }) => atMs))
      ok(within(1_000) <= rateMax && (taken.length === take || within(1_020) >= rateMax))
    }
  })
  await t.resolves(fc.assert(property, { numRuns: Math.ceil(numRuns / 2) }))
})

t.test('after a restore, nothing waits for the handler of a cancelled or replaced job', async (t) => {
  const [replica, restored] = [new Replica(), new Replica()]
  replica.run({ op: 'queue.add', queue, jobs: [newJob('a', { group: 'g' }), newJob('b', { group: 'g' }), newJob('c')] })
  replica.run({ op: 'queue.exchange', queue, lease: replica.lease(), turn: '1', ends: [], take: 9 })
  replica.run({ op: 'queue.cancel', queue, ids: ['a'] }, { op: 'queue.add', queue, jobs: [newJob('c')], replace: [0] })
  for (const row of rowsToBackUp(replica.tables.rows(), ({ sealed }) => sealed))
    if (row.kind.startsWith('queue')) restored.tables.write(row)
  restored.run({ op: 'queue.tidy', queue, count: 9 })
  const index = restored.tables.queues.index(queue)
  t.same([index.count('active'), ...[...'abc'].map((id) => index.get(id)?.state)], [0, 'cancelled', 'waiting', 'waiting'])
})

t.test('a repeated stack trace is stored once, and none is stored once half of the job storage is used', async (t) => {
  const replica = new Replica()
  const [lease, { queues }] = [replica.lease(), replica.tables]
  replica.run({ op: 'queue.add', queue, jobs: [['a', Uint8Array.of(), 0, 0, '', [9, 0, 0, 0]]] })
  for (const [at, stack] of [...'-xyyz'].entries()) {
    if (stack === 'z') (queues.use.bytes as NamespaceCounter).add(undefined, jobsBytesMax / 2)
    const ends = [{ id: 'a', turn: `${at - 1}`, outcome: 'failed', stack } as const]
    replica.run({ op: 'queue.exchange', queue, lease, turn: `${at}`, ends, take: 1 })
  }
  // An empty stack means that it equals the next error's.
  t.strictSame(
    queues
      .index(queue)
      .get('a')
      ?.tries.errors.map(({ stack }) => stack),
    ['x', '', 'y', undefined],
  )
})

t.test('a full cluster drops completed jobs, then refuses new ones, and still ends attempts', async (t) => {
  for (const [use, limit, what] of [['jobs', jobsMax, 'jobs'] as const, ['bytes', jobsBytesMax, 'bytes of jobs'] as const]) {
    const replica = new Replica()
    const [lease, { queues }] = [replica.lease(), replica.tables]
    const add = (id: string) => replica.run({ op: 'queue.add', queue: 'q', jobs: [newJob(id)] })
    add('a')
    ;(queues.use[use] as NamespaceCounter).add('other', limit - queues.use[use].of(undefined))
    t.hasStrict(add('b').outcome, { code: 'ERR_SKEIN_TOO_LARGE', detail: { what, limit } })
    t.hasStrict(add('a').outcome, { ok: true }, 'adding an existing job again needs no capacity')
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
    t.same([outcome.ok, changes], [true, []], 'the completed job is dropped without a change event')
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
  const saved = [...rowsToBackUp(replica.tables.rows(), ({ sealed }) => sealed)].filter(({ kind }) => kind === 'queueJob')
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
  await t.resolves(fc.assert(property, { numRuns: numRuns / 4 }))
})

t.test('any value is refused, or comes back unchanged', async (t) => {
  const options = { withBigInt: true, withDate: true, withMap: true, withTypedArray: true, withSparseArray: true }
  const format = (value: unknown) => JSON.stringify(value)
  const property = fc.property(fc.anything(options), (value) => {
    const packed = packData(value, 'data', 2_000)
    deepStrictEqual(
      packed instanceof Uint8Array ? format(unpackData(packed)) : packed.message.slice(0, 4),
      'message' in packed ? 'data' : format(value),
    )
  })
  await t.resolves(fc.assert(property, { numRuns: 5 * numRuns }))
})
