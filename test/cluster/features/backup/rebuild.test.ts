/**
 * Tests disaster recovery (a "rebuild") from an off-site backup (a "run"), for a cluster without containers. A rehearsal is a
 * test restore, in which no service starts and no webhook or ACME server is contacted until the operator allows it.
 */
import { once } from 'node:events'
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { inlineDriver, type Peer, restoreRun } from '../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'

const requests: string[] = []
const server = createServer((request, response) => {
  requests.push(request.url ?? '')
  response.writeHead(request.url === '/hook' ? 200 : 500).end()
}).listen(0, '127.0.0.1')
await once(server, 'listening')
t.teardown(() => server.close().closeAllConnections())
const outside = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

const started: string[] = []
const record = (name: string) => async (task: { signal: AbortSignal }) => {
  started.push(name)
  if (name !== 'tick') await once(task.signal, 'abort')
}
const drivers = () => [inlineDriver({ functions: { web: record('web'), db: record('db'), tick: record('tick') } })]
const taskOf = (name: string) => ({ driver: 'inline', command: [name] })
const titles = async (peer: Peer) => (await peer.problems()).items.filter(({ kind }) => kind !== 'host').map(({ title }) => title)

const orderOf = async (peer: Peer) => Buffer.from((await peer.kv.get('order'))?.value ?? []).toString()

const source = { url: `file://${freshDir(t)}`, passphrase: 'correct horse' }
const noPorts = { httpPort: 0, httpsPort: 0 }
const old = await startPeer(t, { name: 'm1', dir: freshDir(t), drivers: drivers(), ...noPorts })
const worker = await startPeer(t, {
  name: 'w1',
  join: await old.invite('worker'),
  labels: { zone: 'eu' },
  availability: 'pause',
  ...noPorts,
})
await old.services.create({ name: 'db', task: taskOf('db') })
await old.services.create({ name: 'web', task: taskOf('web'), routes: [{ host: 'shop.example', tls: 'acme' }] })
await old.services.create({
  name: 'tick',
  task: taskOf('tick'),
  mode: { job: { completions: 1 }, schedule: { cron: '* * * * * *' } },
})
await old.webhook.set({ url: `${outside}/hook` })
await old.kv.put('order', 'first')
const earlier = await old.backups.run(source)
await old.kv.put('order', 'second')
await eventually('the next run gets a later name', async () => Date.now() > earlier.startedAt.getTime() + 1_000)
const newest = await old.backups.run(source)
await worker.stop()
await old.stop()

t.test(
  'a test restore starts only the services that are requested, and contacts nothing outside until it ends',
  { timeout: 120_000 },
  async (t) => {
    const dir = freshDir(t)
    started.length = 0
    requests.length = 0
    await restoreRun({ ...source, dir, name: 'n1', rehearse: true })
    const peer = await startPeer(t, { dir, drivers: drivers(), acme: { directory: `${outside}/acme` }, ...noPorts })
    t.strictSame(await peer.rebuild.restoreVolumes(source), [])
    t.strictSame(await peer.rebuild.status(), { run: newest.name, waiting: 0, isRehearsal: true })
    t.equal(await orderOf(peer), 'second')
    t.match(await titles(peer), [/test restore/])
    const task = await eventually('web has a task', async () => (await peer.tasks.list({ service: 'web' })).items[0])
    t.match(JSON.stringify(await peer.tasks.why(task.id)), 'skein rehearsal start web')

    await peer.rebuild.start('db')
    // The update's monitoring period spans several scheduled times of the job, and several webhook checks.
    await peer.services.update(
      'db',
      (spec) => ({ ...spec, task: { ...spec.task, env: { A: '1' } }, update: { monitorMs: 2_500 } }),
      { wait: true },
    )
    t.strictSame([[...new Set(started)], requests], [['db'], []])

    await peer.rebuild.endRehearsal()
    await eventually('all has started', async () => ['web', 'tick'].every((name) => started.includes(name)))
    await eventually('the ACME server is contacted', async () => requests.includes('/acme'))
    await t.rejects(peer.rebuild.endRehearsal(), { code: 'ERR_SKEIN_PRECONDITION' })
    t.notMatch((await titles(peer)).join(), /test restore|w1/)
  },
)

t.test('old nodes are not listed, and a node with an old name gets its labels once', { timeout: 120_000 }, async (t) => {
  const dir = freshDir(t)
  t.match(await restoreRun({ ...source, run: earlier.name, dir, name: 'n1', rehearse: true }), { nodes: ['w1'], services: 3 })
  const peer = await startPeer(t, { dir, ...noPorts })
  t.equal(await orderOf(peer), 'first')
  t.strictSame(
    (await peer.nodes.list()).items.map(({ name }) => name),
    ['n1'],
  )
  for (const labels of [{ zone: 'eu' }, {}]) {
    const joined = await startPeer(t, { name: 'w1', dir: freshDir(t), join: await peer.invite('worker'), ...noPorts })
    t.strictSame({ ...(await peer.nodes.get('w1')).labels }, labels)
    await joined.stop()
    await peer.nodes.remove('w1', { force: true })
  }
})

t.test('a restore is idempotent, and rejects a directory from another backup or cluster', { timeout: 120_000 }, async (t) => {
  const dir = freshDir(t)
  await t.rejects(restoreRun({ ...source, dir, passphrase: 'another' }), { code: 'ERR_SKEIN_LOCKED' })
  await t.rejects(restoreRun({ ...source, dir, run: 'no-such-run' }), { code: 'ERR_SKEIN_NOT_FOUND' })
  t.strictSame(readdirSync(dir), [])

  writeFileSync(join(dir, 'restored-run.json'), JSON.stringify({ url: source.url, run: earlier.name, isRehearsal: false }))
  mkdirSync(join(dir, 'raft'))
  t.ok(await restoreRun({ ...source, dir }), 'what a killed restore has left is replaced')
  t.equal(await restoreRun({ ...source, dir, passphrase: 'not needed' }), undefined)
  for (const other of [{ run: earlier.name }, { url: 'file:///elsewhere' }, { rehearse: true }])
    await t.rejects(restoreRun({ ...source, dir, ...other }), {
      code: 'ERR_SKEIN_PRECONDITION',
      message: /its cluster was restored/,
    })

  const foreign = freshDir(t)
  const peer = await startPeer(t, { dir: foreign })
  await t.rejects(peer.rebuild.restoreVolumes(source), { message: /not restored from an off-site backup/ })
  await t.rejects(peer.rebuild.restoreVolume('db', source), { code: 'ERR_SKEIN_NOT_FOUND', message: /has no volume db/ })
  await peer.stop()
  await t.rejects(restoreRun({ ...source, dir: foreign }), { message: /is not empty/ })
})
