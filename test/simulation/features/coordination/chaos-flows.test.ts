// Tests graphs of queue jobs under seeded faults, in a cluster simulated in virtual time. Each process adds graphs, runs their jobs,
// and cancels, retries and purges at random, in queues that retain nothing. `playFaults` kills, pauses and disconnects the
// processes, and changes the leader. SKEIN_SEEDS=500 runs more seeds.
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { pick } from '../../../../lib/base/random.js'
import { createQueue, FinalError, type Job, RetryLaterError } from '../../../../lib/features/queues/index.js'
import { isFinished } from '../../../../lib/model/apps/queue.js'
import { SimCluster, type SimProcess } from '../../../unit/features/coordination/sim-cluster.js'
import { allJobs, flowViolations } from '../../../unit/features/queues/flow-invariants.js'
import { playFaults } from './sim-faults.js'

/** A job's data repeats what it waits for, so the checks do not rely on the store's own record of that. */
interface Node {
  readonly after: readonly string[]
  readonly ignoresFailures?: boolean
  readonly hasChildren?: boolean
}

async function simulate(seed: number) {
  const cluster = await SimCluster.open(seed)
  const [{ random, harness }, violations] = [cluster, new Set<string>()]
  const seen = { steps: 0, results: 0, failures: 0 }
  const commitsOf = (key: string) => Number(Buffer.from(harness.store.view().key(key)?.value ?? []))
  let [serial, isCalm] = [0, false]
  for (const queue of ['p', 'q'])
    await harness.submit({ op: 'queue.configure', queue, settings: { keepCompleted: 0, keepDead: 0 } })

  const workload = async ({ app, clock }: SimProcess): Promise<void> => {
    const queues = ['p', 'q'].map((name) => createQueue<Node, string>(app, name, { attemptsMax: 2, backoffMs: 100 }))
    const anyQueue = () => pick(random, queues)!
    const optionsOf = () => ({ id: `j${serial++}`, group: pick(random, [undefined, undefined, 'g', 'h']) })
    const handle = async ({ id, data, commit, outcomes }: Job<Node>): Promise<string> => {
      // A completion commits its key, so a missing key means that the dependency has not completed.
      if (!data.ignoresFailures && data.after.some((each) => commitsOf(`done/${each}`) === 0)) violations.add(`${id} ran early`)
      const found = await outcomes()
      if (data.after.some((each, at) => found[at]?.id !== each)) violations.add(`${id} lacks an outcome`)
      for (const each of found.slice(0, data.after.length)) {
        const isRight =
          each.status === 'fulfilled' ? each.value === `of ${each.id}` : data.ignoresFailures && /_JOB_/.test(each.reason.code)
        if (!isRight) violations.add(`${id} got a wrong outcome of ${each.id}`)
        seen[each.status === 'fulfilled' ? 'results' : 'failures']++
      }
      await pause(clock, random() * 300)
      if (!isCalm && random() < 0.15) throw pick(random, [new Error('failed'), new FinalError('failed')])
      commit([], [{ key: `${data.hasChildren ? 'step' : 'done'}/${id}`, increment: 1 }])
      if (!data.hasChildren) return `of ${id}`
      seen.steps++
      const after = [1, 2].map(() => anyQueue().prepare({ after: [] }, optionsOf()))
      throw new RetryLaterError({
        after,
        data: { ...data, hasChildren: false, after: [...data.after, ...after.map(({ id }) => id)] },
      })
    }
    for (const queue of queues) queue.work(handle, { concurrency: 3, leaseMs: 2_000 })
    const addGraph = () => {
      const open = allJobs(harness.store.view()).filter((job) => !isFinished(job))
      const earlier = open.filter(() => random() < 1 / open.length).map(({ queue, id }) => ({ queue, id }))
      const next = (size: number) => {
        const [after, ignoreFailures] = [earlier.filter((_, at) => at === size || random() < 0.5), random() < 0.3]
        const data = { after: after.map(({ id }) => id), ignoresFailures: ignoreFailures, hasChildren: random() < 0.3 }
        return [data, { ...optionsOf(), after, ignoreFailures }] as const
      }
      for (let size = 0; size < 3; size++) earlier.push(anyQueue().prepare(...next(-1)))
      return anyQueue().add(...next(earlier.length - 1))
    }
    while (!isCalm) {
      const [queue, id] = [anyQueue(), pick(random, allJobs(harness.store.view()))?.id ?? 'none']
      const actions = [
        addGraph,
        addGraph,
        () => queue.cancel(id),
        () => queue.remove(id),
        () => queue.retry(),
        () => queue.retry({ ids: [id] }),
        () =>
          queue.purge({
            states: pick(random, [
              ['completed', 'dead'],
              ['waiting', 'blocked'],
            ] as const),
          }),
      ]
      await pick(random, actions)!().catch(() => undefined) // the faults break calls, and a dependency may be gone
      await pause(clock, random() * 1_500)
    }
  }

  const stopChecks = harness.clock.every(250, () => {
    for (const each of flowViolations(harness.store.view())) violations.add(each)
  })
  await playFaults(cluster, workload)
  isCalm = true
  await cluster.run(6_000)
  // An operator resumes every flow. A cancelled job cannot be retried once its own dependencies are gone, so its dependents are cancelled.
  const open = () => allJobs(harness.store.view()).filter((job) => !isFinished(job))
  for (let round = 0; round < 60 && open().length > 0; round++) {
    const { queues } = harness.store.view()
    for (const { queue, id, state, hold } of allJobs(harness.store.view())) {
      if (!isFinished({ state }) || state === 'completed' || hold !== undefined) continue
      const { result } = await harness.store.submit([{ op: 'queue.retry', queue, ids: [id], count: 0 }], { by: 'client' })
      if (result === 0)
        for (const each of [...queues.dependencies.dependentsOf(`${queue}\0${id}`)])
          await harness.submit({ op: 'queue.cancel', queue: each.queue, ids: [each.id] })
    }
    await cluster.run(1_000)
  }
  stopChecks()
  for (const { key } of harness.store.view().keys('')) if (commitsOf(key) !== 1) violations.add(`${key} was committed twice`)
  return { violations: [...violations].slice(0, 5), open: open().map(({ id, state }) => `${id} ${state}`), seen }
}

t.setTimeout(3_600_000)

t.test('no job runs early or stays blocked without a listed cause, and every step commits once', async (t) => {
  const total = { steps: 0, results: 0, failures: 0 }
  for (let seed = 1; seed <= Number(process.env.SKEIN_SEEDS ?? 2); seed++) {
    const { seen, ...outcome } = await simulate(seed)
    t.same(outcome, { violations: [], open: [] }, `seed ${seed}`)
    for (const name of ['steps', 'results', 'failures'] as const) total[name] += seen[name]
  }
  t.ok(
    Object.values(total).every((count) => count > 0),
    `the handlers met every case: ${JSON.stringify(total)}`,
  )
})
