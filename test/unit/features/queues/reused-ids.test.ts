/**
 * Tests that `result()` belongs to the right job when a job id is reused. `open()` gives a cluster in virtual time,
 * and one queue's handles for a producer (`queue`) and a worker (`ofA`). `cluster.settle` advances time until a
 * promise settles.
 */
import t from 'tap'
import { ResultFeeds } from '../../../../lib/features/queues/leader/result-feeds.js'
import type { JobRecord } from '../../../../lib/model/apps/queue.js'
import { noAttempts } from '../../../../lib/protocol/store/resources/queue/job.js'
import { open } from './support.js'

// An id is reused either by replacing its job, or after the finished job has been dropped.
for (const replace of [false, true]) {
  const start = async () => {
    const { cluster, queue, ofA } = await open()
    if (!replace) await cluster.settle(queue.configure({ keepCompleted: 0 }))
    ofA.work(({ data }) => data)
    return { cluster, queue, add: (data: string) => cluster.settle(queue.add(data, { id: 'a', replace, delayMs: 200 })) }
  }

  t.test(`a new job does not get a result that is already on its way; replace: ${replace}`, async (t) => {
    const { cluster, queue, add } = await start()
    const [controller, sent, arrives] = [cluster.leader.queues, Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const results = controller.results.bind(controller)
    controller.results = async function* (...request) {
      for await (const endings of results(...request)) {
        if (endings.length > 0) sent.resolve()
        await arrives.promise
        yield endings
      }
    }
    const first = (await add('old')).result()
    await cluster.settle(sent.promise)
    const all = Promise.all([first, (await add('new')).result(), queue.result('a')])
    arrives.resolve()
    t.strictSame(await cluster.settle(all), ['old', 'new', 'new'])
  })

  t.test(`a handle keeps its result after its id is reused, also under a new leader; replace: ${replace}`, async (t) => {
    const { cluster, queue, add } = await start()
    const jobs = []
    for (const data of ['one', 'two', 'three']) {
      jobs.push(await add(data), await cluster.settle(queue.add('duplicate', { id: 'a' })))
      await cluster.run(1_000)
    }
    cluster.elect()
    const results = await cluster.settle(Promise.all(jobs.map((job) => job.result())))
    t.strictSame(results, ['one', 'one', 'two', 'two', 'three', 'three'])
  })
}

t.test('the handle of a removed job does not follow a later job, also after a restart from a snapshot', async (t) => {
  const { cluster, queue, ofA } = await open()
  const removed = await cluster.settle(queue.add('removed', { id: 'a' }))
  await cluster.settle(queue.remove('a'))
  const later = await cluster.settle(queue.add('later', { id: 'a' }))
  await cluster.restart()
  cluster.elect()
  ofA.work(({ data }) => data)
  t.equal(await cluster.settle(later.result()), 'later')
  await t.rejects(cluster.settle(removed.result()), { code: 'ERR_SKEIN_NOT_FOUND' })
})

t.test('a job that finishes is reported, although the same batch of commands reuses its id', async (t) => {
  // `addedIn` is the log index at which a job was added, which tells jobs with the same id apart. A reader passes it as
  // `version`.
  const job = (addedIn: number, state: string) => ({ addedIn, state, tries: noAttempts, result: '' }) as JobRecord
  const feeds = new ResultFeeds()
  const endings = feeds.follow('q', [{ id: 'a', version: 5, job: job(5, 'active') }], undefined)
  for (const write of [job(5, 'completed'), undefined, job(7, 'waiting'), job(7, 'cancelled')]) feeds.written('q', 'a', write)
  feeds.flush()
  t.strictSame((await endings[Symbol.asyncIterator]().next()).value, [{ id: 'a', version: 5, state: 'completed' }])
})
