/**
 * Backward compatibility tests: this build must open the data directories and backups that earlier releases wrote, which are
 * checked in under test/data. The expected values are what those fixtures contain. A feature level numbers the features that all
 * managers support, and `format-N` holds the kinds of data that level N introduced.
 *
 * A duty is a lock, singleton or cron job, and its `fence` is a fencing token, which must keep rising after an upgrade. `Ledger`
 * is a replicated state machine of account balances.
 */
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { systemClock } from '../../../../lib/base/system.js'
import { releaseLevel } from '../../../../lib/base/version.js'
import { restoreBackup, verifyBackup } from '../../../../lib/index.js'
import { createPeerOver } from '../../../../lib/peer/peer.js'
import { eventually, freshDir, startPeer } from '../../../support/cluster.js'
import { Ledger } from '../../../unit/features/machines/ledger.js'
import { unpackDataOf } from '../../releases.js'
import { realNetwork } from '../../test-nodes.js'

/** Formats 1 to 3 each hold one manager with a service of three tasks, 201 keys, a secret, a config and a network. */
const stored = fileURLToPath(new URL('../../../../../test/data', import.meta.url))

t.setTimeout(600_000)

// Columns: the fixture, its manager's node id (a restore makes a new one), and the start of the line that its tasks print.
for (const [fixture, id, expected] of [
  ['format-1', '9qe6zucrk7ca', 'release-1 '],
  ['format-2', 'hnkllaet8d2d', 'release-2 '],
  ['format-3', '9htkr4hdnut0', 'release-3 hunter2'],
  ['format-2.backup', undefined, 'release-2 '],
  ['format-3.backup', undefined, 'release-3 hunter2'],
] as const) {
  t.test(`${fixture} opens whole`, { timeout: 120_000 }, async (t) => {
    const dir = join(freshDir(t), 'm1')
    if (id === undefined) await restoreBackup(join(stored, fixture), { dir, passphrase: 'the passphrase of a fixture' })
    else cpSync(join(stored, fixture), dir, { recursive: true })
    const peer = await startPeer(t, { dir })
    t.match(peer, { leading: true, ...(id && { name: 'm1', id }) })
    await eventually('the level rises', async () => (await peer.clusterStatus()).level === releaseLevel)
    const values = new Map<string, string>()
    for await (const { key, value } of peer.kv.list('')) values.set(key, Buffer.from(value).toString())
    t.equal(values.size, 201)
    t.equal(values.get('app/key-199'), 'value 199 äöü')
    const { spec, specVersion } = await peer.services.get('web')
    t.match(spec, { mode: { replicas: 3 }, task: { secrets: ['db-password'], configs: ['motd'], networks: ['front'] } })
    for await (const _ of peer.services.converge('web', { monitorMs: 100 }));
    t.equal((await peer.services.get('web')).specVersion, specVersion, 'the upgrade created no new spec version')
    const lines: string[] = []
    await eventually('a task has printed its line', async () => {
      for await (const { text } of peer.services.logs('web')) lines.push(text)
      return lines.some((text) => text.startsWith(expected))
    })
    t.ok(
      lines.some((text) => text.startsWith(expected)),
      'a task that uses the secret has run',
    )
  })
}

t.test('a directory of format-3 keeps the data introduced by feature level 3', { timeout: 120_000 }, async (t) => {
  const dir = join(freshDir(t), 'm1')
  cpSync(join(stored, 'format-3'), dir, { recursive: true })
  const peer = await startPeer(t, { dir })
  t.equal(await peer.kv.increment('visits'), 8)
  t.match(await peer.services.versions('web'), [{ specVersion: 2 }, { specVersion: 1, verdict: 'good' }])
  t.match((await peer.services.get('db')).spec, { ports: [{ target: 5432 }], task: { image: 'db:1' } })
  t.match((await peer.services.get('migrate')).job, { state: 'succeeded', completed: 1 })
  t.match(await peer.networks.get('back'), { engine: { internal: true } })
  t.match(await peer.volumes.get('data'), { nodeName: 'm1', services: ['db'] })
  t.match((await peer.registries.list()).items, [{ username: 'deploy' }])
  const sweep = (await peer.duties.list()).items.find(({ name }) => name === 'sweep')
  t.equal(sweep?.runs[0]?.fence, 301n)
  await using lock = await peer.locks.acquire('schema')
  t.ok(lock.fence > 302n, 'the fence is above that of the last holder')
  const events: string[] = []
  for await (const { kind, action, name } of peer.events({ since: new Date(0) })) events.push(`${kind} ${action} ${name}`)
  t.ok(events.includes('rollout completed web'))
})

t.test(
  'a directory of format-4 keeps a state machine: its checkpoint, results and later commands',
  { timeout: 120_000 },
  async (t) => {
    const dir = join(freshDir(t), 'm1')
    cpSync(join(stored, 'format-4'), dir, { recursive: true })
    const [peer, machine] = [await startPeer(t, { dir }), new Ledger()]
    const ledger = await peer.replicate('ledger', machine)
    t.same(await ledger.read(() => Object.fromEntries(machine.balances)), { ada: 8, bob: 3, eve: 1_100 })
    t.equal(await ledger.propose({ to: 'ada', amount: 7 }, { requestId: 'first' }), 7)
    t.match((await peer.machines.list()).items, { length: 1, 0: { name: 'ledger', tailCommands: 1_101 } })
  },
)

t.test('a directory of format-5 keeps the data introduced by feature level 5', { timeout: 120_000 }, async (t) => {
  const dir = join(freshDir(t), 'm1')
  cpSync(join(stored, 'format-5'), dir, { recursive: true })
  // A queue drops a completed job after a day, so set this peer's clock to the hour after the directory was written.
  const sinceMs = Date.now() - Date.parse('2026-12-27T07:00:00Z')
  const clock = { ...systemClock, wallMs: () => Date.now() - sinceMs }
  await using peer = await createPeerOver(realNetwork(clock), { dir, logger: silentLogger })
  const machine = new Ledger()
  t.match((await peer.services.get('web')).spec, { drainMs: 4_000, note: 'kept as it is' })
  t.match(await peer.services.versions('web'), [{ specVersion: 2 }, { specVersion: 1, verdict: 'good' }])
  t.match(await peer.services.get('report'), {
    spec: { mode: { deadlineMs: 600_000, schedule: { suspended: true } } },
    job: { runs: [{ state: 'succeeded' }], lastSuccessAt: Date },
  })
  t.match(await peer.volumes.get('data'), { nodeName: 'm1', services: ['db'] })
  Object.assign(machine.codec, { version: 2 })
  const ledger = await peer.replicate('ledger', machine)
  t.equal(await ledger.query('ada'), 7)
  t.match((await peer.machines.list()).items, [{ name: 'ledger', version: 2 }])
  t.match((await peer.services.get('mailer')).spec, { autoscale: { min: 0, queue: { name: 'later', target: 5 } } })
  t.match(await peer.namespaces.get('shop'), { quota: { cpus: 2.5 } })
  t.match((await peer.access.list()).items, [{ name: 'ci', role: 'deployer', namespace: 'shop' }])
  t.same(await peer.namespace('shop').kv.getJson('cart'), { items: 2 })
  t.match(await peer.queues.get('mail'), { concurrencyMax: 5, counts: { waiting: 1, blocked: 1, completed: 1, dead: 1 } })
  t.match(await peer.queues.job('mail', 'good'), { data: 'good', result: 'sent' })
  t.match(await peer.queues.job('mail', 'bad'), { errors: [{ message: /no such address/ }] })
})

for (const from of ['directory', 'backup'] as const) {
  const quiet = { httpPort: 0, httpsPort: 0, publishAddress: '127.0.0.1' }

  t.test(
    `a ${from} of format-6 keeps a batch of writes, and the rows that came with level 6`,
    { timeout: 120_000 },
    async (t) => {
      const dir = join(freshDir(t), 'm1')
      if (from === 'directory') cpSync(join(stored, 'format-6'), dir, { recursive: true })
      else await restoreBackup(join(stored, 'format-6.backup'), { dir, passphrase: 'format six backup' })
      const peer = await startPeer(t, { dir, ...quiet })
      const versions = new Set<number>()
      for await (const { version } of peer.kv.list('app/')) versions.add(version)
      t.equal(versions.size, 200)
      t.equal(await peer.kv.getText('app/key-199'), 'value 199 äöü')
      t.equal(await peer.secrets.matches('db-password', 'hunter2'), true)
      t.match((await peer.services.get('web')).spec, { routes: [{ rateLimit: { requests: 100 } }] })
      t.match(await peer.namespaces.get('shop'), { quota: { volumeBytes: 2 ** 30 } })
      t.match(await peer.queues.get('mail'), { rateMax: 10, counts: { waiting: 1 } }, 'the cancelled job does not wait')
      t.match(await peer.queues.job('mail', 'replaced'), { data: 'new' })
    },
  )

  t.test(`the ${from} of 0.4.0 opens whole`, { timeout: 120_000 }, async (t) => {
    const data = join(freshDir(t), 'data')
    unpackDataOf('0.4.0', data)
    const dir = join(data, from === 'backup' ? 'restored' : 'm1')
    if (from === 'backup') await restoreBackup(join(data, 'cluster.backup'), { dir, passphrase: 'release two backup' })
    const peer = await startPeer(t, { dir, ...quiet })
    let keys = 0
    for await (const _ of peer.kv.list('')) keys++
    t.equal(keys, 3_002)
    await eventually('the level rises', async () => (await peer.clusterStatus()).level === releaseLevel)
    for await (const _ of peer.services.converge('web', { monitorMs: 100 }));
    t.match((await peer.services.list()).items, [
      { name: 'agent', specVersion: 1 },
      { name: 'report', spec: { mode: { schedule: { cron: '30 3 1 1 *' } } } },
      { name: 'web', running: 2, spec: { task: { env: { WHO: 'two' } } } },
    ])
    t.match((await peer.configs.list()).items, [{ name: 'motd' }])
    t.match((await peer.machines.list()).items, [{ name: 'ledger' }])
    if (from === 'directory') t.match((await peer.duties.list()).items, [{ name: 'tick' }])
    await using lock = await peer.locks.acquire('any')
    t.ok(lock.fence > BigInt(JSON.parse(readFileSync(join(data, 'facts.json'), 'utf8')).fence))
  })

  t.test(`the ${from} of 0.5.0 opens whole`, { timeout: 120_000 }, async (t) => {
    const data = join(freshDir(t), 'data')
    unpackDataOf('0.5.0', data)
    const dir = join(data, from === 'backup' ? 'restored' : 'm1')
    if (from === 'backup') await restoreBackup(join(data, 'cluster.backup'), { dir, passphrase: 'release three backup' })
    const all = (await startPeer(t, { dir, ...quiet, publishAddress: '127.0.29.1' })).namespace('*')
    let keys = 0
    for await (const _ of all.kv.list('')) keys++
    t.equal(keys, 3_003)
    // Each run of a scheduled job raises its version, so that depends on today's date.
    t.same(
      (await all.services.list()).items.map(
        ({ name, spec, specVersion }) => `${name} ${spec.mode?.schedule?.cron ?? specVersion}`,
      ),
      ['agent 1', 'report 30 3 1 1 *', 'web 2', 'z_site 2'],
    )
    t.match((await all.secrets.list()).items, [{ name: 'pw' }])
    t.match((await all.machines.list()).items, [{ name: 'ledger' }])
    t.match((await all.access.list()).items, [{ name: 'app', namespace: 'team' }])
    t.match((await all.queues.list()).items, [{ name: 'mail', namespace: 'team', counts: { waiting: 1, blocked: 199 } }])
  })

  t.test(`the ${from} of 0.6.0 opens whole`, { timeout: 120_000 }, async (t) => {
    const data = freshDir(t)
    unpackDataOf('0.6.0', data)
    const dir = join(data, from === 'backup' ? 'restored' : 'm1')
    if (from === 'backup') await restoreBackup(join(data, 'cluster.backup'), { dir, passphrase: 'release four backup' })
    const peer = await startPeer(t, { dir, ...quiet, publishAddress: '127.0.29.1' })
    await eventually('the level rises', async () => (await peer.clusterStatus()).level === releaseLevel)
    const all = peer.namespace('*')
    let keys = 0
    for await (const _ of all.kv.list('')) keys++
    t.equal(keys, 3_303)
    t.same(
      (await all.services.list()).items.map(({ name }) => name),
      ['agent', 'r_web', 'report', 'web', 'z_site'],
    )
  })
}

t.test('the off-site backup of 0.6.0 verifies', async (t) => {
  const data = freshDir(t)
  unpackDataOf('0.6.0', data)
  await t.resolves(verifyBackup({ url: pathToFileURL(join(data, 'off-site')).href, passphrase: 'release four backup' }))
})
