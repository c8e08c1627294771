// Tests locks and duties through the public API, over real connections and disks. A duty is work that runs in one process at a
// time: an `onLeader` callback, a singleton or a cron job. A turn is one process's time as the holder, and its signal aborts when
// that ends. A fence is a fencing token, which must increase with every new holder.

import '../../../support/short-watch.js'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import cron from 'node-cron'
import oldestCron from 'oldest-node-cron'
import t from 'tap'
import { runCoordinator } from '../../../../lib/features/coordination/node-cron.js'
import { connect, inlineDriver, type Peer, restoreBackup, type Turn, writeBackup } from '../../../../lib/index.js'
import { recoverRaftDir } from '../../../../lib/peer/offline/raft-recovery.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

t.setTimeout(240_000)
const dir = freshDir(t)
const tasksMayEnd = Promise.withResolvers<void>()
const slowTasks = () => ({ drivers: [inlineDriver({ functions: { slow: () => tasksMayEnd.promise } })] })
const a = await startPeer(t, { name: 'a', dir, ...slowTasks() })
const b = await startPeer(t, { name: 'b', join: await a.invite('manager'), ...slowTasks() })
const c = await startPeer(t, { name: 'c', join: await a.invite('manager'), ...slowTasks() })
const worker = await startPeer(t, { name: 'w', join: await a.invite('worker') })
const client = await connect(await a.invite('worker'))
t.teardown(() => client.stop())

async function skein(...args: string[]): Promise<string> {
  const main = fileURLToPath(new URL('../../../../npm/cli.js', import.meta.url))
  return (await promisify(execFile)(process.execPath, [main, ...args, '--dir', dir])).stdout
}

async function votersAre(peer: Peer, count: number): Promise<void> {
  await eventually(`${count} voters`, async () => peer.status().quorum.voters === count)
}

await t.test('a lock passes between a leader, a follower, a client and a worker in request order', async (t) => {
  let held = await a.locks.acquire('invoice:42')
  const waits = []
  for (const each of [b, client, worker]) {
    waits.push(each.locks.acquire('invoice:42'))
    await eventually('one more waits', async () => (await client.locks.list()).items[0]?.waiting.length === waits.length)
  }
  const waiting = [{ nodeName: 'b' }, { nodeName: /^client-/ }, { nodeName: 'w' }]
  t.match((await worker.locks.list()).items, [{ name: 'invoice:42', holder: { node: a.id, fence: held.fence }, waiting }])
  await t.rejects(worker.locks.acquire('invoice:42', { waitMs: 0 }), { code: 'ERR_SKEIN_TIMEOUT', message: /invoice:42/ })
  for (const wait of waits) {
    await held.release()
    const next = await wait
    t.ok(held.signal.aborted && !next.signal.aborted && next.fence > held.fence)
    held = next
  }
  await held.release()
  t.same((await a.locks.list()).items, [])
})

await t.test('a client that stops aborts its locks, and passes them on at their release', async (t) => {
  const other = await connect(await a.invite('worker'))
  const lock = await other.locks.acquire('left', { leaseMs: 3_600_000 })
  lock.signal.addEventListener('abort', lock.release)
  await other.stop()
  t.match(lock.signal.reason, { code: 'ERR_SKEIN_STOPPED' })
  await (await a.locks.acquire('left')).release()
  await t.rejects(other.locks.acquire('left'), { code: 'ERR_SKEIN_STOPPED' })
})

await t.test('skein duty ls shows holders, fences and outcomes', async (t) => {
  await using lock = await b.locks.acquire('ledger')
  await using _singleton = worker.singleton('exporter', ({ signal }) => once(signal, 'abort'))
  await using _schedule = client.cron('tick', '* * * * * *', () => Promise.reject(new Error('disk\nfull')))
  await eventually('a failed run', async () => (await a.duties.list()).items.some(({ runs }) => runs[0]?.outcome === 'failed'))
  await eventually('the singleton has a holder', async () =>
    (await a.duties.list()).items.some(({ name, holder }) => name === 'exporter' && holder !== undefined),
  )
  const table = await skein('duty', 'ls')
  t.match(table, /^exporter +singleton +w +\S+ ago +\d+ +0 +- +running$/m)
  t.match(table, new RegExp(`^ledger +lock +b +\\S+ ago +${lock.fence} `, 'm'))
  t.match(table, /^tick +schedule .* UTC .*failed \S+ ago: disk full$/m)
  t.equal(JSON.parse(await skein('duty', 'ls', '--format', 'json')).items[1].holder.fence, String(lock.fence))
  t.match(await skein('duty', 'runs', 'tick'), /\.000Z .* failed: disk full/)
})

await t.test('the oldest and newest node-cron run each occurrence of a distributed task once', async (t) => {
  const [ran, skipped]: [number[], unknown[]] = [[], []]
  for (const each of [b, worker, client]) {
    const options = { name: 'backup', distributed: true, runCoordinator: runCoordinator(each) }
    const task = (each === worker ? (oldestCron as unknown as typeof cron) : cron).schedule(
      '* * * * * *',
      ({ date }) => ran.push(date.getTime()),
      options,
    )
    task.on('execution:skipped', ({ reason }) => void skipped.push(reason))
    t.teardown(() => task.destroy())
  }
  await eventually('three times', async () => ran.length >= 3 && skipped.length >= 6)
  t.equal(new Set(ran).size, ran.length)
  t.same([...new Set(skipped)], ['not-elected'])
})

await t.test('onLeader work moves before the tasks of a stopping leader have exited, and locks survive', async (t) => {
  await votersAre(a, 3)
  await using lock = await worker.locks.acquire('kept', { leaseMs: 60_000 })
  const turns: Turn[] = []
  for (const peer of [a, b, c, worker]) {
    const work = peer.onLeader((turn) => {
      t.ok(peer.leading, 'the role has already changed')
      t.ok(turns.every(({ signal, fence }) => signal.aborted && fence < turn.fence))
      turns.push(turn)
    })
    t.teardown(() => work.stop())
  }
  const first = await eventually('leader work', async () => turns.at(-1))
  t.teardown(() => tasksMayEnd.resolve())
  const task = { driver: 'inline', command: ['slow'], stopGraceMs: 600_000 }
  await a.services.create({ name: 'slow', task, placement: { constraints: [`node.id == ${first.node}`] } }, { wait: true })
  const stopped = [a, b, c].find(({ id }) => id === first.node)?.stop()
  await eventually('leader work elsewhere', async () => turns.at(-1)?.node !== first.node)
  tasksMayEnd.resolve()
  await stopped
  t.notOk(lock.signal.aborted)
})

await t.test('fencing tokens increase across a recovery from a stale log, and across a restore of an older backup', async (t) => {
  const nextFence = async (peer: Peer): Promise<bigint> => {
    await using lock = await peer.locks.acquire('fenced')
    return lock.fence
  }
  const [staleDir, restoredDir, file, passphrase] = [freshDir(t), freshDir(t), join(freshDir(t), 'backup'), 'a long passphrase']
  const first = await startPeer(t, { dir: freshDir(t) })
  const second = await startPeer(t, { dir: freshDir(t), join: await first.invite('manager') })
  const stale = await startPeer(t, { dir: staleDir, join: await first.invite('manager') })
  await votersAre(stale, 3)
  await nextFence(stale)
  await writeBackup(file, first.backup({ passphrase }))
  await stale.stop()
  for (let count = 0; count < 30; count++) await nextFence(first)
  const before = await nextFence(first)
  await Promise.all([first.stop(), second.stop()])

  await recoverRaftDir(staleDir)
  const recovered = await nextFence(await startPeer(t, { dir: staleDir }))
  t.ok(recovered > before)
  await restoreBackup(file, { dir: restoredDir, passphrase })
  t.ok((await nextFence(await startPeer(t, { dir: restoredDir }))) > recovered)
})
