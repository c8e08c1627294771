/**
 * Tests redeploys of an app that embeds skein, where each instance is a manager: handing Raft votes to new instances, and
 * detecting clones or an accidental second cluster. test/simulation/app-deploys simulates the same rules. Here the peers are real, and run
 * in virtual time, which `pass(ms)` advances. The option `expect` is the number of managers that bootstrap the cluster.
 */
import { once } from 'node:events'
import { cpSync } from 'node:fs'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { VoteDesk } from '../../../../lib/control/manager/members/vote-desk.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { type Peer, type PeerOptions, restoreBackup, writeBackup } from '../../../../lib/index.js'
import { split, TestNode } from '../../../cluster/test-nodes.js'
import { network } from '../../network.js'
import { clock, connect, eventually, freePorts, freshDir, newToken, pass, startPeer, type Teardown } from '../../support.js'

/**
 * Prepares `count` addresses that share one join string. `start(index)` starts a manager on one, and `logged` searches the
 * warnings and errors of all.
 */
async function fleet(t: Teardown, count: number) {
  const [token, at] = [newToken(), (await freePorts(count)).map((port) => `127.0.0.1:${port}`)]
  const lines: string[] = []
  const record = (_: object, line: string): void => void lines.push(line)
  const common = { join: `skein://${token}@${at.join()}`, logger: { ...silentLogger, warn: record, error: record } }
  const start = (index: number, options: PeerOptions = {}): Promise<Peer> =>
    startPeer(t, { ...common, name: `m${index}`, listen: at[index], ...options })
  return { token, at, start, logged: (pattern: RegExp) => lines.filter((line) => pattern.test(line)) }
}

async function votersOf(peer: Peer): Promise<string[]> {
  return (await peer.nodes.list()).items.flatMap(({ name, raft }) => (raft === 'leader' || raft === 'voter' ? [name] : []))
}

// Each row is the number of instances, and whether they have data directories. As many new instances join before the old ones
// stop.
for (const [count, hasDisks] of [
  [3, true],
  [3, false],
  [1, true],
] as const)
  t.test(`${count} old instances ${hasDisks ? 'with' : 'without'} disks give up their votes while their jobs run`, async (t) => {
    const { start, logged } = await fleet(t, 2 * count)
    const generation = (from: number, expect?: number): Promise<Peer[]> =>
      Promise.all(Array.from({ length: count }, (_, at) => start(from + at, { expect, dir: hasDisks ? freshDir(t) : undefined })))
    const old = await generation(0, count)
    t.equal(logged(/bootstrapping.*\(closed\)/).length, count)
    let running = 0
    for (const peer of old) {
      const queue = createQueue(peer, 'exports')
      queue.work(async ({ signal }) => {
        running++
        await once(signal, 'abort')
        running--
      })
      await queue.add(1)
    }
    await eventually('the jobs run', async () => running === count)
    const fresh = await generation(count)
    const first = fresh[0] as Peer
    t.equal((await votersOf(first)).length, 2 * count - 1, 'the votes have moved when a start resolves')
    const stopped = Promise.all(old.map((peer) => peer.stop({ timeoutMs: 8_000 })))
    await pass(1_000)
    t.strictSame(
      await votersOf(first),
      fresh.map(({ name }) => name),
    )
    await pass(6_000)
    t.equal(running, count)
    const beforeMs = clock.now()
    await stopped
    t.ok(clock.now() - beforeMs < 4_000, 'they exit soon after their jobs')
    await first.kv.put('order', 'paid')
    // A stopped instance stays in the node list only if it has a directory to return with.
    t.equal((await first.nodes.list()).items.length, hasDisks ? 2 * count : count)
    t.strictSame(logged(/could not leave|is running at|voters were updated/), [])
  })

t.test('a stopping instance without a disk keeps its job through a pause while its replacement joins', async (t) => {
  const { token, at } = await fleet(t, 4)
  const options = { join: `skein://${token}@${at.join()}`, dir: undefined, expect: 3, logger: silentLogger }
  const nodes = at.map((listen, index) => new TestNode(`m${index}`, '', { network, options: { ...options, listen } }))
  t.teardown(() => Promise.all(nodes.map((node) => node.stop())))
  const [fresh, old, ...others] = nodes as [TestNode, TestNode, TestNode, TestNode]
  await Promise.all([old, ...others].map((node) => node.start()))
  const queue = createQueue(old.peer, 'exports')
  let job: AbortSignal | undefined
  queue.work(async ({ signal }) => {
    job = signal
    await pass(15_000)
  })
  await queue.add(1)
  await eventually('the job runs', async () => job !== undefined)
  const stopped = old.stop()
  await pass(1_000)
  // Partitions the old instance from the others until `heal` is called.
  const heal = split([old], others)
  await pass(500)
  await fresh.start({ join: `skein://${token}@${others[0].peer.address}` })
  await pass(2_000)
  heal()
  await pass(9_000)
  t.equal(job?.reason, undefined, 'the job is not aborted')
  t.equal((await fresh.peer.nodes.list()).items.length, 4)
  await stopped
  t.equal((await fresh.peer.nodes.list()).items.length, 3)
})

t.test('a manager that resigned can vote again after a restart', async (t) => {
  const [{ start }, dir] = [await fleet(t, 2), freshDir(t)]
  const old = await start(0, { dir, expect: 1 })
  const fresh = await start(1, { dir: freshDir(t) })
  await old.stop()
  t.strictSame(await votersOf(fresh), ['m1'])
  const returned = await start(0, { dir })
  await fresh.stop()
  t.strictSame(await votersOf(returned), ['m0'])
})

t.test('managers on fixed hosts keep their votes when they stop, and the last one logs how to regain the quorum', async (t) => {
  const [{ start, logged }, dirs] = [await fleet(t, 3), [freshDir(t), freshDir(t), freshDir(t)]]
  const [last, ...others] = (await Promise.all(dirs.map((dir, at) => start(at, { dir, expect: 3, managers: 3 })))) as [
    Peer,
    ...Peer[],
  ]
  await last.kv.increment('orders')
  for (const peer of others) await peer.stop()
  await pass(65_000)
  t.equal(logged(/1 of 3 voters \(missing: m1, m2\).*Restart.*skein raft recover/).length, 2)
  t.strictSame([last.ready(), last.live()], [false, true])
  await start(1, { dir: dirs[1], managers: 3 })
  t.equal(await last.kv.increment('orders'), 2)
})

// A development directory holds a cluster that one peer bootstrapped alone, without `join`.
t.test('a development directory is refused or warned of, and keeps its data', async (t) => {
  const [{ start, logged }, dir] = [await fleet(t, 1), freshDir(t)]
  const laptop = await start(0, { dir, join: undefined })
  await laptop.kv.put('order', 'paid')
  await laptop.stop()
  await t.rejects(start(0, { dir, expect: 3 }), {
    code: 'ERR_SKEIN_OTHER_CLUSTER',
    detail: { reason: 'directory' },
    message: /empty the directory/,
  })
  const alone = await start(0, { dir })
  await pass(301_000)
  t.equal(logged(/join is ignored/).length, 2)
  await (await startPeer(t, { join: await alone.invite('worker') })).stop()
  await alone.stop()
  const grown = await start(0, { dir, expect: 3 })
  t.equal(await grown.kv.getText('order'), 'paid')
  t.equal(logged(/join is ignored/).length, 3, 'once another node has joined, there is only the warning')
})

t.test('an app starts on a restored directory, and its other instances join with a new token', async (t) => {
  const { start, at } = await fleet(t, 2)
  const [dir, file, passphrase] = [freshDir(t), `${freshDir(t)}/backup`, 'a long passphrase']
  const old = await start(0, { expect: 1 })
  await old.kv.put('order', 'paid')
  await writeBackup(file, old.backup({ passphrase }))
  await old.stop()
  await restoreBackup(file, { dir, passphrase })
  const restored = await start(0, { dir, expect: 3 })
  const join = (await restored.invite('manager')).replace(/@.*/, `@${at.join()}`)
  await restored.stop()
  const [, second] = await Promise.all([start(0, { dir, join }), start(1, { dir: freshDir(t), join })])
  t.equal(await second.kv.getText('order'), 'paid')
})

t.test('a client waits for managers that are still bootstrapping', async (t) => {
  const { start, token, at } = await fleet(t, 2)
  const first = start(0, { expect: 2 })
  await pass(1_000)
  const connecting = connect(`skein://${token}@${at[0]}`)
  await pass(1_000)
  const [client] = await Promise.all([connecting, first, start(1, { expect: 2 })])
  t.equal(await client.kv.increment('orders'), 1)
  await client.stop()
})

t.test('a second cluster from the same token is reported for as long as it runs', async (t) => {
  const { start, logged, token, at } = await fleet(t, 2)
  const [old, dir] = [await start(0, { expect: 1 }), freshDir(t)]
  await pass(301_000)
  await (await start(1, { dir, expect: 1, join: `skein://${token}@${at[1]}` })).stop()
  const young = await start(1, { dir })
  await pass(16_000)
  t.strictSame([old.ready(), young.ready(), young.live()], [true, false, true])
  t.match((await old.problems()).items, [
    { id: 'duplicate', severity: 'critical', title: `A second cluster is running at ${at[1]}` },
  ])
  t.ok(logged(/second cluster.*empty their directories/).length >= 2)
  await young.stop()
  await pass(16_000)
  t.strictSame((await old.problems()).items, [])
})

t.test('clones fail readiness until one of them stops', async (t) => {
  const [{ start, logged }, dir, copy] = [await fleet(t, 2), freshDir(t), freshDir(t)]
  await (await start(0, { dir, expect: 1 })).stop()
  cpSync(dir, copy, { recursive: true })
  const [original, clone] = [await start(0, { dir }), await start(1, { dir: copy })]
  await pass(16_000)
  t.strictSame([original.ready(), clone.ready()], [false, false])
  t.ok(logged(/A clone of this manager/).length >= 2)
  await clone.stop()
  await pass(16_000)
  t.ok(original.ready())
})

t.test('a replaced manager is left out of join strings, and can still return', async (t) => {
  const [{ start, at }, dir] = [await fleet(t, 2), freshDir(t)]
  const old = await start(0, { dir, expect: 1 })
  const fresh = await start(1, { dir: freshDir(t) })
  await old.stop()
  await pass(5_000)
  t.equal((await fresh.invite('worker')).split('@')[1], at[1])
  await start(0, { dir })
  await eventually('it is advertised again', async () => (await fresh.invite('worker')).endsWith(`${at[1]},${at[0]}`))
  t.strictSame(await votersOf(fresh), ['m1'])
})

t.test('a copied development directory never reports ready while the original runs', async (t) => {
  const [{ start }, dir, copy] = [await fleet(t, 2), freshDir(t), freshDir(t)]
  await (await start(0, { dir, join: undefined })).stop()
  cpSync(dir, copy, { recursive: true })
  t.ok((await start(0, { dir })).ready())
  t.notOk((await start(1, { dir: copy })).ready())
})

t.test('three idle managers of five stop at once, and the other two keep the quorum', async (t) => {
  const { start } = await fleet(t, 5)
  const up = (...ats: number[]) => Promise.all(ats.map((at) => start(at, { expect: 3, dir: freshDir(t) })))
  const [old, [stayer]] = [await up(0, 1, 2), await up(3, 4)]
  // Spy on the call by which a manager has the leader record that it is stopping.
  const [{ recordStopping: record }, recorded] = [VoteDesk.prototype, new Set<string>()]
  t.capture(VoteDesk.prototype, 'recordStopping', async function (this: VoteDesk, id: string, isStopping: boolean) {
    await record.call(this, id, isStopping)
    recorded.add(id)
  })
  await Promise.all(old.map((peer) => peer.stop()))
  t.ok(recorded.size >= 2, 'they tell the new leader, after the old one has refused during its handover')
  t.match((await votersOf(stayer as Peer)).join(), /^m[34]$/)
})
