/**
 * Tests recurring queue jobs (`queue.schedule`) and queue events on real peers. test/unit/features/queues covers the timing rules.
 * `pass(ms)` advances virtual time, and `split` partitions the network.
 */
import { join } from 'node:path'
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { restoreBackup, writeBackup } from '../../../../lib/index.js'
import { split } from '../../../cluster/test-nodes.js'
import { connect, eventually, freshDir, pass, startCluster, startPeer } from '../../support.js'

t.test(
  'a schedule never fires twice for one time when the leader is cut off, and job progress reaches the new leader',
  async (t) => {
    const { managers, client } = await startCluster(t)
    const [leader, others] = [managers.slice(0, 1), managers.slice(1)]
    t.equal(leader[0]!.peer.status().leader, leader[0]!.peer.id)
    const [ticks, slow] = [createQueue(others[0]!.peer, 'ticks'), createQueue(others[0]!.peer, 'slow')]
    const ran: string[] = []
    await ticks.configure({ keepCompleted: 0 })
    ticks.work(({ id, attempt }) => void (attempt === 1 && ran.push(id)))
    slow.work(({ progress }) => {
      progress('half')
      return pass(15_000)
    })
    await slow.add(null, { id: 'one' })
    await createQueue(client, 'ticks').schedule('tick', null, { cron: '* * * * * *' })
    await client.stop()
    await eventually('it fires', async () => ran.length >= 2)
    const heal = split(leader, others)
    await eventually('it fires under the next leader', async () => ran.length >= 6)
    await eventually('the progress is back', async () => (await slow.get('one'))?.progress === 'half')
    heal()
    await slow.result('one')
    t.strictSame(ran, [...new Set(ran)].sort())
  },
)

t.test('a backup restores schedules, which go on in the new cluster', async (t) => {
  const [old, file, dir] = [await startPeer(t, {}), join(freshDir(t), 'backup'), freshDir(t)]
  const passphrase = 'a long passphrase'
  await createQueue(old, 'q').schedule('s', { at: new Date(5) }, { cron: '*/10 * * * * *', timezone: 'Asia/Tokyo', runsMax: 1 })
  await writeBackup(file, old.backup({ passphrase }))
  await old.stop()
  await restoreBackup(file, { dir, passphrase })
  const [queue, ran] = [createQueue(await startPeer(t, { dir }), 'q'), [] as unknown[]]
  queue.work(({ data }) => void ran.push(data))
  await eventually('it fires', async () => ran.length > 0)
  t.strictSame(ran, [{ at: new Date(5) }])
  t.hasStrict((await queue.schedules()).items, [{ id: 's', timezone: 'Asia/Tokyo', runs: 1 }])
})

t.test('a namespace has its own schedules and events, within its quotas, until it is purged', async (t) => {
  const peer = await startPeer(t, {})
  await peer.namespaces.create({ name: 'shop', quota: { queueJobs: 2, queues: 1 } })
  const clientAs = async (role: 'coordinator' | 'viewer') => {
    const client = await connect((await peer.access.create({ name: role, role, namespace: 'shop' })).key)
    t.teardown(() => client.stop())
    return client
  }
  const [app, viewer] = [await clientAs('coordinator'), createQueue(await clientAs('viewer'), 'q')]
  const [own, other, everyMs] = [createQueue(app, 'q'), createQueue(peer, 'q'), 1_000]
  const events = createQueue(peer.namespace('shop'), 'q').events()
  await events.ready
  for (const id of ['a', 'b']) await own.schedule(id, 'own', { everyMs })
  await other.schedule('other', null, { everyMs, runsMax: 1 })
  // A schedule counts as one job in the quota.
  await t.rejects(own.schedule('c', null, { everyMs }), { code: 'ERR_SKEIN_OVER_QUOTA', detail: { quota: 'queueJobs' } })
  const calls: Promise<unknown>[] = [viewer.schedules(), viewer.unschedule('a'), viewer.events()[Symbol.asyncIterator]().next()]
  await Promise.all(calls.map((call) => t.rejects(call, { code: 'ERR_SKEIN_FORBIDDEN' })))
  t.equal(await own.unschedule('other'), false)
  const isListed = async () => (await peer.namespace('shop').problems()).items.some(({ title }) => /of 2 schedules/.test(title))
  await eventually('the full quota is a problem', isListed)
  await eventually('the neighbour is not held up', async () => (await other.schedules()).items[0]?.runs === 1)
  await own.unschedule('b')
  const reader = events[Symbol.asyncIterator]()
  t.match((await reader.next()).value, { type: 'waiting', id: /^a@/ })
  await peer.namespaces.update('shop', { quota: { queueJobs: 10, queues: 1 } })
  await own.purge({ states: ['waiting'] })
  await t.rejects(createQueue(app, 'second').add(null), { code: 'ERR_SKEIN_OVER_QUOTA', detail: { quota: 'queues' } })
  await t.rejects(peer.namespaces.remove('shop'), { message: /queues with schedules: q/ })
  await peer.namespaces.remove('shop', { purge: true })
  const drain = async () => {
    while (!(await reader.next()).done);
  }
  await t.rejects(drain(), { code: 'ERR_SKEIN_NOT_FOUND' })
  await peer.namespaces.create({ name: 'shop' })
  t.strictSame([await peer.namespaces.contents('shop'), await peer.namespace('shop').queues.schedules('q')], [[], { items: [] }])
})

t.test('a schedule that keeps skipping is a problem, and setting a finished schedule again warns', async (t) => {
  const peer = await startPeer(t, {})
  const [queue, warnings] = [createQueue(peer, 'billing'), [] as string[]]
  const set = () => queue.schedule('s', null, { everyMs: 10_000, runsMax: 2, onWarning: (text) => void warnings.push(text) })
  const isListed = async () => (await peer.problems()).items.some(({ title }) => /billing keeps skipping/.test(title))
  const schedule = async () => (await queue.schedules()).items[0]!
  let runs = 0
  // The first job hangs, and a schedule skips its times while its previous job is unfinished.
  queue.work(() => (++runs === 1 ? new Promise(() => {}) : undefined), { concurrency: 5 })
  await set()
  await pass(25_000)
  t.notOk(await isListed(), 'one skip is no problem')
  await set()
  await pass(15_000)
  await eventually('repeated skips are a problem', isListed)
  await queue.cancel((await schedule()).lastJob!, { force: true })
  await eventually('the remedy works', async () => runs === 2 && !(await isListed()))
  t.strictSame(warnings, [])
  t.strictSame(await set(), { id: 's', isNew: false })
  t.match(warnings, [/schedule s has finished .* call unschedule first/])
  await queue.unschedule('s')
  await set()
  await eventually('it has restarted', async () => runs === 3)
})
