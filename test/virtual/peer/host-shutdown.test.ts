/**
 * Tests how a peer stops when systemd shuts its host down: it moves its tasks to other nodes first, but must not hold up the
 * shutdown. The test stops peers as `skein up` does in that case. They run in virtual time: `pass(ms)` advances it, and `split`
 * partitions the network.
 */
import { once } from 'node:events'
import t, { type Test } from 'tap'
import { inlineDriver, type RuntimeDriver } from '../../../lib/index.js'
import type { HostStopOptions } from '../../../lib/peer/stopping/stop-options.js'
import { split, type TestNode } from '../../cluster/test-nodes.js'
import { clock, eventually, pass, startCluster } from '../support.js'

/** Resolves with the time that the stop has taken. */
async function shutDown({ peer }: TestNode, shutdownTimeoutMs = 90_000): Promise<number> {
  const [beganMs, options]: [number, HostStopOptions] = [clock.now(), { shutdownTimeoutMs }]
  await peer.stop(options)
  return clock.now() - beganMs
}

/** One replica on the named node. `app.counts` has the number of running instances after each start and exit. */
async function startSite(t: Test, name: 'm1' | 'w1') {
  const app = { counts: [] as number[], pullMs: 0 }
  const count = (change: number) => app.counts.push((app.counts.at(-1) ?? 0) + change)
  const inline = inlineDriver({
    functions: {
      async web({ signal }) {
        count(1)
        await once(signal, 'abort')
        count(-1)
      },
    },
  })
  const driver: RuntimeDriver = { ...inline, prepare: (...args) => pass(app.pullMs).then(() => inline.prepare(...args)) }
  const cluster = await startCluster(t, {
    workers: Number(name === 'w1'),
    options: { drivers: [driver], keepTasks: true, managers: 'all' },
  })
  const { client, nodes } = cluster
  const [appNode, others] = [nodes.find((each) => each.name === name) as TestNode, nodes.filter((each) => each.name !== name)]
  // Pausing the other nodes places the task on `appNode`.
  for (const each of others) await client.nodes.pause(each.name)
  await client.services.create({ name: 'web', task: { driver: 'inline', command: ['web'] } }, { wait: true })
  for (const each of others) await client.nodes.activate(each.name)
  return { ...cluster, app, appNode, others }
}

t.test("the leader's task starts elsewhere first, and the node takes tasks again after its boot", async (t) => {
  const { client, app, appNode } = await startSite(t, 'm1')
  t.ok(appNode.peer.leading)
  t.ok((await shutDown(appNode)) < 3_000)
  t.strictSame(app.counts, [1, 2, 1])
  t.match(await client.nodes.get('m1'), { state: 'down', availability: 'active', reason: { code: /^stopped$/ } })
  const problem = (await client.problems()).items.find(({ title }) => title === 'Manager m1 is down')
  t.match(problem, { detail: /^its host was rebooted or powered off/, remedy: /^wait for m1 to boot/ })
  await appNode.start()
  await client.services.scale('web', 3, { wait: true })
  t.equal((await client.nodes.get('m1')).tasks, 1)
})

t.test("a worker's move survives a change of leader, and an operator's pause or drain survives the boot", async (t) => {
  const { client, app, appNode, managers } = await startSite(t, 'w1')
  for (const name of ['w1', 'm1']) await client.nodes.pause(name)
  app.pullMs = 5_000
  await Promise.all([shutDown(appNode), pass(1_000).then(() => managers[0]?.stop())])
  t.strictSame(app.counts, [1, 2, 1])
  t.equal((await client.tasks.list()).items.length, 2)
  await appNode.start()
  t.equal((await client.nodes.get('w1')).availability, 'pause')
  await client.nodes.drain('w1')
  await shutDown(appNode)
  await appNode.start()
  t.equal((await client.nodes.get('w1')).availability, 'drain')
})

t.test('a slow move ends within the stop timeout', async (t) => {
  const { app, appNode } = await startSite(t, 'm1')
  app.pullMs = 15_000
  const tookMs = await shutDown(appNode, 20_000)
  t.ok(tookMs >= 5_000 && tookMs < 10_000, `${tookMs} ms`)
  t.strictSame(app.counts, [1, 0])
})

t.test('a host without a quorum does not wait for one', async (t) => {
  const { app, appNode, others } = await startSite(t, 'm1')
  await Promise.all(others.map((each) => each.stop()))
  t.ok((await shutDown(appNode)) < 2_000, 'the others have stopped')
  t.equal(app.counts.at(-1), 0)
  await Promise.all([appNode, ...others].map((each) => each.start()))
  split([appNode], others)
  const tookMs = await shutDown(appNode)
  t.ok(tookMs < 10_000, `cut off: ${tookMs} ms`)
})

t.test('when all hosts shut down at once, none hangs and the service returns', async (t) => {
  const { app, nodes } = await startSite(t, 'w1')
  const times = await Promise.all(nodes.map((each) => shutDown(each)))
  t.ok(Math.max(...times) < 10_000, `${times} ms`)
  t.equal(app.counts.at(-1), 0)
  await Promise.all(nodes.map((each) => each.start()))
  await eventually('the task runs', async () => app.counts.at(-1) === 1)
})

t.test('a host that shut down without a quorum is reported as rebooting, but not when it fails later', async (t) => {
  const { client, appNode, others } = await startSite(t, 'w1')
  const detail = async () => {
    await pass(20_000)
    const find = async () => (await client.problems()).items.find(({ title }) => title.endsWith('w1 is down'))
    return (await eventually('w1 is down', find)).detail
  }
  await Promise.all(others.map((each) => shutDown(each)))
  await shutDown(appNode)
  await Promise.all(others.map((each) => each.start()))
  t.match(await detail(), /rebooted or powered off/)
  await appNode.start()
  const heal = split([appNode], others)
  t.notMatch(await detail(), /rebooted or powered off/)
  heal()
})

t.test('a reboot is only a warning, until the host has stayed away for five minutes', async (t) => {
  const inline = inlineDriver({ functions: { db: async ({ signal }) => void (await once(signal, 'abort')) } })
  const driver: RuntimeDriver = { ...inline, name: 'disk', abilities: ['mounts'] }
  const { client, nodes } = await startCluster(t, { options: { drivers: [driver], keepTasks: true, managers: 'all' } })
  const task = { driver: 'disk', command: ['db'], mounts: [{ type: 'volume', source: 'data', target: '/data' } as const] }
  await client.services.create({ name: 'db', task, placement: { constraints: ['node.name==m2'] } }, { wait: true })
  await shutDown(nodes.find(({ name }) => name === 'm2') as TestNode)
  await pass(60_000)
  const { items } = await client.problems()
  t.match(items, [{ title: 'Manager m2 is down', severity: 'warning', outage: true, detail: /db runs 0 of 1/ }])
  t.notMatch(JSON.stringify(items), /critical|--empty/)
  await pass(250_000)
  t.match((await client.problems()).items, [{ title: 'Manager m2 is down', severity: 'critical' }])
})

t.test('two managers beside a worker are a problem, whose remedy ends it', async (t) => {
  const { client, nodes } = await startCluster(t, { workers: 1, options: { managers: 'all' } })
  await client.nodes.demote('m3')
  const problem = async () => (await client.problems()).items.find(({ title }) => /only two managers/.test(title))
  const { remedy } = await eventually('it is listed', problem)
  const name = /^run skein node promote (\w+)$/.exec(remedy)?.[1] ?? ''
  t.ok(nodes.some((each) => each.name === name))
  await client.nodes.promote(name)
  await eventually('it ends', async () => (await problem()) === undefined)
})
