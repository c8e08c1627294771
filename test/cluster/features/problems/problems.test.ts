/**
 * Tests problems (skein's built-in alerts) and the webhook that reports them, on three managers and a worker whose clocks run six
 * times faster. `split` partitions two groups of nodes, and returns a function that heals the partition. `hush` marks values that
 * must not leak.
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { systemClock, systemRandom } from '../../../../lib/base/system.js'
import { type Cluster, connect, type Problem, restoreBackup, writeBackup } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { HurriedClock } from '../../hurried-clock.js'
import { bootstrapCluster, leaderOf, realNetwork, split, type TestNode } from '../../test-nodes.js'

t.setTimeout(600_000)
const slow = { timeout: 200_000 }

const events: string[] = []
const reasons = new Map<string | undefined, string | undefined>()
let status = 200
const server = createServer(async (request, response) => {
  const body = (await json(request)) as { manager: string; events: { type: string; problem?: Problem; reason?: string }[] }
  for (const { problem, reason } of body.events) reasons.set(problem?.id, reason)
  if (status === 200) events.push(...body.events.map(({ type, problem }) => `${type} ${problem?.id} from ${body.manager}`))
  response.writeHead(status).end()
}).listen(0, '127.0.0.1')
await once(server, 'listening')
t.teardown(() => server.close())
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/hush`
const eventsOf = (id: string) => events.filter((each) => each.includes(` ${id} `))

/** On a clock that runs six times as fast, this is the default timing. */
const timing = { tickMs: 600, electionTicks: 10 }
const options = { timing, logger: silentLogger }
const testCluster = await bootstrapCluster(t, 3, 1, { network: realNetwork(new HurriedClock(6)), options })
const [m1, m2, m3, w1] = testCluster.nodes as [TestNode, TestNode, TestNode, TestNode]
const invitation = await m1.peer.invite('manager')

/** Lists the problems, except those about the test host's own disk and load. */
async function problemsOf(cluster: Cluster, deadlineMs = 60_000): Promise<readonly Problem[]> {
  return (await cluster.problems({ deadlineMs })).items.filter(({ kind }) => kind !== 'host')
}

async function skein(commandLine: string): Promise<{ readonly code: number; readonly out: string }> {
  const deps = fakeDeps({ env: { SKEIN_CONNECT: invitation }, clock: systemClock, random: systemRandom, connect })
  return { code: await run(deps, commandLine), out: deps.out() }
}

t.test('only the admin sets, sees and tests the webhook, and a backup keeps it', slow, async (t) => {
  t.same(await problemsOf(m2.peer), [])
  await t.rejects(m2.peer.webhook.test(), { code: 'ERR_SKEIN_NOT_FOUND' })
  for (const bad of ['hush', 'ftp://hush', 'http://', `http://a/${'hush'.repeat(600)}`]) {
    const { code, message, detail } = await m2.peer.webhook.set({ url: bad }).catch((error) => error)
    t.same([code, JSON.stringify([message, detail]).includes('hush')], ['ERR_SKEIN_INVALID_OPTION', false])
  }
  t.equal((await skein(`webhook set ${url}`)).code, 0)
  t.match(await m2.peer.webhook.set({ url, secret: 'hush' }), { url, isSigned: true })
  await t.rejects(w1.peer.webhook.get(), { code: 'ERR_SKEIN_FORBIDDEN' })
  status = 500
  t.equal((await skein('webhook test')).code, 1)
  t.match(await problemsOf(w1.peer), [{ id: 'webhook', detail: 'the receiver responded with 500' }])
  t.match((await skein('webhook show')).out, /hush\nsigned +yes\n.*\nfailure +✖ the receiver responded with 500/)
  status = 200
  await m3.peer.webhook.test()
  t.same(await problemsOf(m3.peer), [])
  const trail = []
  for await (const entry of m1.peer.audit()) trail.push(entry)
  t.match(JSON.stringify(trail), /webhook\.set.*webhook\.test/)
  t.notMatch(JSON.stringify(trail), 'hush')
  const [file, dir, passphrase] = [join(freshDir(t), 'backup'), join(freshDir(t), 'new'), 'a long passphrase']
  await writeBackup(file, m1.peer.backup({ passphrase }))
  await restoreBackup(file, { dir, passphrase, name: 'm1' })
  const restored = await startPeer(t, { dir })
  t.match(await restored.webhook.get(), { url, isSigned: true })
  await restored.webhook.remove()
  t.equal(await restored.webhook.get(), undefined)
})

t.test('a problem begins once and ends once across a change of leader, and only its namespace sees it', slow, async (t) => {
  await m1.peer.namespaces.create({ name: 'shop', allow: ['all'] })
  await m1.peer.namespaces.create({ name: 'rival' })
  const spec = { name: 'web', task: { driver: 'inline', command: ['web'] }, placement: { constraints: ['node.labels.a==b'] } }
  const { id } = await m1.peer.namespace('shop').services.create(spec)
  const failing = w1.peer.singleton('exporter', () => Promise.reject(new Error('the bucket is gone')))
  await eventually('both are sent', async () => eventsOf(`tasks/${id}`).length + eventsOf('duty/default/exporter').length === 2)
  for (const [namespace, ids] of [
    ['shop', [`tasks/${id}`]],
    ['rival', []],
    ['default', ['duty/default/exporter']],
  ] as const) {
    await using client = await connect((await m1.peer.access.create({ name: 'v', role: 'viewer', namespace })).key)
    t.same(
      (await client.problems()).items.map((each) => each.id),
      ids,
      namespace,
    )
  }
  t.match(await problemsOf(m3.peer), [
    { namespace: 'shop', detail: /pending: .*constraint/, remedy: /skein --namespace shop task why/ },
    {},
  ])
  t.match(await skein('status'), {
    code: 0,
    out: /✖ shop\/web runs 0 of 1 task \(for .*○ Singleton exporter keeps failing.*bucket is gone/s,
  })
  t.match(JSON.parse((await skein('status --format json')).out), { quorum: { voters: 3 }, problems: [{ id: `tasks/${id}` }] })
  await failing[Symbol.asyncDispose]()
  const old = await leaderOf(testCluster)
  await old.stop()
  await old.start()
  await m1.peer.namespace('shop').services.remove('web')
  await eventually('the end is sent', async () => eventsOf(`tasks/${id}`).length > 1)
  t.equal(reasons.get(`tasks/${id}`), 'the service was removed')
  t.match(eventsOf(`tasks/${id}`).join(), new RegExp(`^began \\S+ from ${old.name},ended \\S+ from (?!${old.name})m\\d$`))
})

t.test(
  'without a quorum, a manager names the unresponsive ones, and reports the loss and the recovery to the webhook',
  slow,
  async (t) => {
    await eventually('all vote', async () => (await m1.peer.clusterStatus()).quorum.reachable === 3)
    const task = { driver: 'inline', command: ['web'] }
    await m1.peer.services.create({ name: 'each', mode: 'global', task })
    await eventually('all have a task', async () => (await m1.peer.services.get('each')).running === 4)
    // That count came from the leader. After the partition m1 responds from its own replica, so wait until it has caught up.
    await m1.peer.kv.put('before-the-cut', '')
    await eventually('m1 knows it', async () => (await m1.peer.kv.get('before-the-cut', { stale: true })) !== undefined)
    // The two others are cut off from each other too, and see the same loss from their side.
    const heals = [split([m1, w1], [m2, m3]), split([m2], [m3])]
    await eventually('the loss is sent', async () => eventsOf('quorum').includes('began quorum from m1'))
    for (const { peer } of [m1, w1])
      t.match(await peer.problems({ deadlineMs: 60_000 }), {
        stale: true,
        asOf: Date,
        items: [{ id: 'quorum', title: /m2, m3 do not respond/ }],
      })
    const { items } = await m1.peer.nodes.list({ deadlineMs: 60_000 })
    t.same(
      items.map(({ name, state }) => `${name} ${state}`),
      ['m1 ready', 'm2 unknown', 'm3 unknown', 'w1 ready'],
    )
    const tasks = await m1.peer.tasks.list({ service: 'each' }, { deadlineMs: 60_000 })
    t.same(tasks.items.flatMap(({ away, nodeName }) => (away ? [nodeName] : [])).sort(), ['m2', 'm3'])
    t.match(await m1.peer.services.get('each', { deadlineMs: 60_000 }), { running: 2, stale: true })
    heals.push(split([m1], [w1]))
    t.match(await w1.peer.problems({ deadlineMs: 1_000 }), { stale: true, asOf: Date, items: [{ id: 'unreachable' }] })
    for (const heal of heals) heal()
    await eventually('the end is sent', async () => eventsOf('quorum').includes('ended quorum from m1'))
    t.equal(eventsOf('quorum').filter((each) => each.endsWith('m1')).length, 2)
    await eventually('nothing is wrong', async () => (await problemsOf(m2.peer)).length === 0)
  },
)
