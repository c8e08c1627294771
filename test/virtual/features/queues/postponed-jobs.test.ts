/** Tests that a handler can put its job off with `RetryLaterError`. `pass(ms)` advances virtual time. */
import t from 'tap'
import { createQueue, RetryLaterError } from '../../../../lib/features/queues/index.js'
import { clock, pass, startPeer } from '../../support.js'

t.test('a job is put off for the given time, uses no attempt, and keeps its place in its group', async (t) => {
  const peer = await startPeer(t, {})
  const queue = createQueue<string, string>(peer, 'calls')
  const [runs, failures] = [[] as string[], [] as unknown[]]
  const beganMs = clock.now()
  queue.work(
    (job) => {
      runs.push(`${job.data} at ${Math.round((clock.now() - beganMs) / 10_000) * 10} s`)
      job.log(`run ${job.attempt}`)
      job.commit([], [{ key: 'commits', increment: 1 }])
      if (job.data === 'first' && job.attempt < 3) throw new RetryLaterError({ delayMs: 30_000 })
      return job.data
    },
    { onFailed: (error) => void failures.push(error) },
  )
  const options = { attemptsMax: 1, group: 'api' }
  const [first, second] = [await queue.add('first', options), await queue.add('second', options)]
  await pass(10_000)
  t.match(await queue.get(first.id), { state: 'delayed', errors: { length: 0 } })
  t.equal(await second.result(), 'second')
  t.strictSame(runs, ['first at 0 s', 'first at 30 s', 'first at 60 s', 'second at 60 s'])
  t.strictSame(failures, [])
  t.match(await queue.status(), { totals: { failed: 0, completed: 2 } })
  t.equal(await peer.kv.getText('commits'), '4', 'a commit is applied with the delay')
})

t.test('a cause is stored without counting as a failure, and a retried job counts its attempts afresh', async (t) => {
  const [queue, attempts] = [createQueue(await startPeer(t, {}), 'calls'), [] as number[]]
  queue.work(({ attempt }) => {
    attempts.push(attempt)
    throw attempt < 3 ? new RetryLaterError({ delayMs: 1_000, cause: new Error('status 429') }) : new Error('gave up')
  })
  const job = await queue.add(null, { attemptsMax: 1 })
  await t.rejects(job.result(), /gave up/)
  t.match(await queue.get(job.id), { errors: [{ message: /429/, stack: /429/ }, { message: /429/ }, { message: /gave up/ }] })
  await queue.retry()
  await t.rejects(job.result(), /gave up/)
  t.strictSame(attempts, [1, 2, 3, 1, 2, 3])
  t.match(await queue.status(), { totals: { failed: 2 } })
})

t.test('a wrong delay is refused by name', async (t) => {
  for (const options of [undefined, 30_000, { delayMs: Number.NaN }, { delayMs: '30' }, { delay: 1 }])
    t.throws(() => new RetryLaterError(options as never), { code: 'ERR_SKEIN_INVALID_OPTION', message: /delayMs/ })
  t.equal(new RetryLaterError({ delayMs: -5 }).delayMs, 0, 'a time in the past means now')
})
