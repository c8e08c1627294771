/**
 * Tests what happens to running queue jobs and cron callbacks when their peer stops. Interrupted work must never be recorded as
 * done. The peers run in virtual time, which `pass(ms)` advances.
 */
import { once } from 'node:events'
import t from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import type { TestNode } from '../../../cluster/test-nodes.js'
import { clock, eventually, pass, startCluster } from '../../support.js'
import { testEndings } from './work-endings.js'

t.setTimeout(120_000)
// Runs jobs and cron callbacks on a manager, with handlers that finish quickly, react to their abort signal, or hang. All nodes
// then stop at once, and restart. Only work that really finished may be recorded as done: the other jobs must run again, and the
// other cron runs must be recorded as `lost`.
testEndings(t, 'manager', ['stop of all'])

t.test(
  'a stopping manager waits only for another stopping peer that needs its vote, and at most for its own timeoutMs',
  async (t) => {
    const { managers, client } = await startCluster(t)
    const [m1, m2, m3] = managers as [TestNode, TestNode, TestNode]
    let isRunning = false
    createQueue(m3.peer, 'long').work(async ({ signal }) => {
      isRunning = true
      await pause(clock, 3_600_000, signal)
      isRunning = false
    })
    await createQueue(client, 'long').add(1)
    await eventually('the job runs', async () => isRunning)
    const busy = m3.stop()
    await m1.stop()
    t.ok(isRunning, 'the first manager has left at once, because a quorum remains')
    let hasLeft = false
    const second = m2.peer.stop({ timeoutMs: 10_000 }).then(() => (hasLeft = true))
    await pass(8_000)
    t.notOk(hasLeft, 'the second stays')
    await pass(8_000)
    t.ok(hasLeft, 'until its own time is over')
    await Promise.all([second, busy])

    await Promise.all(managers.map((each) => each.start()))
    const worker = createQueue(client, 'long').work(({ signal }) =>
      pause(clock, 3_600_000, signal).then(() => (isRunning = false)),
    )
    await eventually('the client has the job', async () =>
      (await client.queues.jobs('long')).items[0]?.node?.startsWith('client'),
    )
    isRunning = true
    await Promise.all(managers.map((each) => each.stop()))
    t.ok(isRunning, 'no manager waits for a worker that is not stopping')
    await worker.stop({ timeoutMs: 0 })
  },
)

t.test('a stop keeps a lock for the jobs and cron runs of another namespace', async (t) => {
  const { managers } = await startCluster(t)
  const [m1, , m3] = managers as [TestNode, TestNode, TestNode]
  await m1.peer.namespaces.create({ name: 'shop', allow: ['all'] })
  const [{ locks }, shop, observer] = [m3.peer, m3.peer.namespace('shop'), m1.peer.namespace('shop')]
  let starts = 0
  const work = (name: string, forMs: number) =>
    locks.with(name, async ({ signal }) => {
      starts++
      await pause(clock, forMs, signal)
      return signal.aborted ? 'cut short' : 'whole'
    })
  createQueue(shop, 'q').work(() => work('of-job', 5_000))
  shop.cron('report', '0 0 29 2 *', () => work('of-run', 3_600_000))
  // `duties.run` triggers the cron callback by hand.
  const [job] = await Promise.all([createQueue(observer, 'q').add(1), shop.duties.run('report')])
  await eventually('both run', async () => starts === 2)
  await m3.stop()
  t.equal(await job.result(), 'whole')
  t.equal((await observer.duties.list()).items.find(({ name }) => name === 'report')?.runs[0]?.outcome, 'lost')
})

t.test('a cron run that a stop has cut short is a problem until a run succeeds', async (t) => {
  const { managers, client } = await startCluster(t, {})
  let [runs, runner] = [0, managers[0]]
  for (const each of managers)
    each.peer.cron('report', '0 */5 * * * *', async ({ signal }) => {
      runner = each
      if (++runs === 1) await once(signal, 'abort')
    })
  const titles = async () => (await client.problems()).items.flatMap(({ kind, title }) => (kind === 'duty' ? title : []))
  while (runs === 0) await pass(1_000)
  await runner?.stop()
  await pass(30_000)
  t.strictSame(await titles(), ['Schedule report has lost its last run'])
  await pass(300_000)
  t.strictSame([runs, await titles()], [2, []])
})

for (const namespace of ['default', 'shop'])
  t.test(`during a stop, cron runs get the results and events of a queue in the namespace ${namespace}`, async (t) => {
    const { managers, client } = await startCluster(t, { managers: 1 })
    const { peer } = managers[0] as TestNode
    await peer.namespaces.create({ name: 'shop', allow: ['all'] })
    const [queue, seen] = [createQueue(client.namespace(namespace), 'q'), [] as string[]]
    createQueue(peer.namespace(namespace), 'q').work(() => pass(10_000))
    client.cron('endless', '0 0 29 2 *', async () => {
      for await (const { type } of queue.events()) seen.push(type)
    })
    client.cron('report', '0 0 29 2 *', async () => await (await queue.add(1)).result())
    await Promise.all([client.duties.run('endless'), client.duties.run('report')])
    await pass(2_000)
    await client.stop({ timeoutMs: 20_000 })
    const outcomes = (await peer.duties.list()).items.map(({ name, runs }) => [name, runs[0]?.outcome])
    t.strictSame(Object.fromEntries(outcomes), { endless: 'lost', report: 'ok' })
    t.equal(seen.at(-1), 'completed')
  })

t.test('onLeader work goes on while the stopping leader finishes a cron run', async (t) => {
  const { managers } = await startCluster(t)
  const { peer } = managers.find((each) => each.peer.leading) as TestNode
  let working = 0
  for (const each of managers)
    each.peer.onLeader(async ({ signal }) => {
      working++
      await once(signal, 'abort')
      working--
    })
  peer.cron('report', '0 0 29 2 *', () => pass(20_000))
  await peer.duties.run('report')
  await pass(2_000)
  const stopped = peer.stop({ timeoutMs: 60_000 })
  await pass(10_000)
  t.equal(working, 1)
  await stopped
  await eventually('the next leader has taken over', async () => working === 1)
})
