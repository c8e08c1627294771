/** Tests what happens to the jobs that a worker holds with `prefetch` and has not started. `pass(ms)` advances virtual time. */
import t, { type Test } from 'tap'
import { minimumLevel } from '../../../../lib/base/version.js'
import { createQueue, type Job, type WorkOptions } from '../../../../lib/features/queues/index.js'
import { eventually, freePorts, newToken, pass, startPeer } from '../../support.js'

const peer = await startPeer(t, {})
const numbers = (length: number) => Array.from({ length }, (_, at) => at)
let queues = 0

/** A worker on a backlog of the jobs 0 to 9. Each handler runs until `finish` is called, or `finishAll`. */
async function backlog(t: Test, options: WorkOptions<number>, each: (data: number) => object = () => ({})) {
  const queue = createQueue<number>(peer, `q${queues++}`)
  const [started, running] = [[] as number[], [] as (() => void)[]]
  let isFinishing = false
  const handle = async ({ data }: Job<number>): Promise<void> => {
    started.push(data)
    if (!isFinishing) await new Promise<void>((finish) => running.push(finish))
  }
  const finish = async (): Promise<void> => {
    running.shift()?.()
    await pass(100)
  }
  const finishAll = async (): Promise<void> => {
    isFinishing = true
    for (const each of running.splice(0)) each()
    await pass(100)
  }
  const jobs = await queue.addMany(numbers(10).map((data) => ({ data, id: String(data), attemptsMax: 1, ...each(data) })))
  const worker = queue.work(handle, options)
  t.teardown(() => finishAll().then(() => worker.stop()))
  await pass(100)
  const active = async () => (await queue.status()).counts.active
  return { queue, jobs, worker, started, finish, finishAll, active }
}

t.test('a worker holds prefetch jobs beyond its concurrency, and starts them in order as slots become free', async (t) => {
  const { started, finish, finishAll, active } = await backlog(t, { concurrency: 2, prefetch: 3 })
  t.strictSame([started, await active()], [[0, 1], 5])
  await finish()
  t.strictSame([started, await active()], [[0, 1, 2], 5])
  await finishAll()
  t.strictSame([started, await active()], [numbers(10), 0])
})

t.test('a backlog needs one command for many jobs, and without prefetch one for each', async (t) => {
  const commandsFor = async (prefetch: number): Promise<number> => {
    const queue = createQueue(peer, `q${queues++}`)
    const jobs = await queue.addMany(numbers(200).map((data) => ({ data })))
    const { version } = await peer.queues.list()
    await using _ = queue.work(() => undefined, { prefetch })
    await jobs.at(-1)!.result()
    return (await peer.queues.list()).version - version
  }
  t.ok((await commandsFor(0)) >= 200)
  t.ok((await commandsFor(19)) < 20)
})

t.test("a held job's time limit runs from its start", async (t) => {
  const { queue, finish } = await backlog(t, { prefetch: 9 }, () => ({ timeoutMs: 300 }))
  for (const _ of numbers(10)) await finish()
  t.match(await queue.status(), { totals: { completed: 10, failed: 0 } })
})

t.test('a stop hands held jobs back at once, in their order and without using an attempt', async (t) => {
  const { queue, jobs, worker, started, finish, active } = await backlog(t, { prefetch: 5 })
  const stopped = worker.stop()
  await pass(100)
  t.equal(await active(), 1)
  await finish()
  await stopped
  t.strictSame(started, [0])
  const later: number[][] = []
  await using _ = queue.work(({ data, attempt }) => void later.push([data, attempt]))
  await jobs.at(-1)!.result()
  t.strictSame(
    later,
    numbers(9).map((at) => [at + 1, 1]),
  )
})

t.test('a pause takes held jobs back, and prefetching resumes with the queue', async (t) => {
  const { queue, started, finish, active } = await backlog(t, { prefetch: 5 })
  await queue.pause()
  await pass(100)
  await finish()
  t.strictSame([started, await active()], [[0], 0])
  await queue.resume()
  await pass(100)
  await finish()
  t.strictSame([started, await active()], [[0, 1, 2], 6])
})

t.test('a held job that is cancelled or replaced never starts', async (t) => {
  const { queue, started, finishAll } = await backlog(t, { prefetch: 5 })
  await queue.cancel('1')
  await queue.add(22, { id: '2', replace: true })
  await pass(100)
  await finishAll()
  t.strictSame(started, [0, 3, 4, 5, 6, 7, 8, 9, 22])
})

t.test('only the first job of a group is held', async (t) => {
  const { started, finishAll, active } = await backlog(t, { prefetch: 9 }, (data) => ({ group: `g${data % 2}` }))
  t.equal(await active(), 2)
  await finishAll()
  for (const group of [0, 1])
    t.strictSame(
      started.filter((data) => data % 2 === group),
      numbers(5).map((at) => 2 * at + group),
    )
})

for (const limit of [{ concurrencyMax: 3 }, { rateMax: 100 }])
  t.test(`a queue with ${Object.keys(limit)} takes held jobs back, and lets none be prefetched`, async (t) => {
    const { queue, started, finish, active } = await backlog(t, { prefetch: 5 })
    await queue.configure(limit)
    await pass(100)
    t.equal(await active(), 1)
    await finish()
    t.strictSame([started, await active()], [[0, 1], 1])
  })

t.test('jobs that wait behind a slow one go to another worker', async (t) => {
  const { queue, started, finish } = await backlog(t, { prefetch: 9 })
  const other = queue.work(() => undefined)
  await eventually('the other worker has run them', async () => (await queue.status()).totals.completed === 9)
  await other.stop()
  await queue.addMany(numbers(3).map((data) => ({ data })))
  await finish()
  t.strictSame([started, (await queue.status()).counts.active], [[0, 0], 3], 'the slow worker prefetches again')
})

t.test('during an upgrade a worker takes one job at a time, and it prefetches once the feature level has risen', async (t) => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const options = {
    join: `skein://${newToken()}@${addresses.join()}`,
    expect: 3,
    labels: { 'skein.hold-level': `${minimumLevel}` },
  }
  const older = (await Promise.all(addresses.map((listen) => startPeer(t, { ...options, listen }))))[0]!
  const queue = createQueue(older, 'q')
  await queue.addMany(numbers(1_000).map((data) => ({ data })))
  await using _ = queue.work(() => pass(100), { prefetch: 5 })
  await pass(1_050)
  t.ok((await queue.status()).counts.active <= 1)
  t.match(await queue.status(), { totals: { lost: 0 } })
  await older.level.release()
  await eventually('the worker prefetches', async () => (await queue.status()).counts.active === 6)
})

t.test('a wrong prefetch is refused by name', async (t) => {
  for (const prefetch of [-1, 1.5, 1_001, '5', true])
    t.throws(() => createQueue(peer, 'q').work(() => undefined, { prefetch } as never), {
      code: 'ERR_SKEIN_INVALID_OPTION',
      message: /prefetch/,
    })
})
