/**
 * Tests the warnings that tell a user what retention deletes, what a backup leaves out, and what a restore reactivates. In the
 * API, `volumes.copy` takes a snapshot, and a "run" is one off-site backup. A `FileHost` is a fake Docker engine whose volumes
 * are real directories. `pass(ms)` advances virtual time.
 */
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { pause } from '../../../../lib/base/pause.js'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { type Cluster, inlineDriver, type Peer, restoreBackup, restoreRun, writeBackup } from '../../../../lib/index.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'
import { FileHost } from '../../file-hosts.js'
import { clock, connect, eventually, freePorts, freshDir, newToken, pass, startPeer } from '../../support.js'
import '../../../../lib/features/backup/backup-file.js'
import '../../../../lib/features/backup/off-site/calls.js'

const passphrase = 'correct horse'
const image = `registry.test/app@sha256:${'0'.repeat(64)}`

async function cliFor(t: Test, peer: Peer) {
  const [cwd, env] = [freshDir(t), { SKEIN_CONNECT: await peer.invite('manager'), SKEIN_PASSPHRASE: passphrase }]
  return async (line: string) => {
    const deps = fakeDeps({ cwd, env, clock, connect })
    return { code: await run(deps, line), out: deps.out(), err: deps.err() }
  }
}

/** The stack `shop` runs a database on h1, and h2 is idle. */
async function startShop(t: Test, db: object = {}) {
  const logged: string[] = []
  const record = (_: object, line: string): void => void logged.push(line)
  const logger = { debug() {}, info() {}, warn: record, error: record }
  const peer = await startPeer(t, { listen: '127.0.0.1:0', logger })
  const [h1, h2, file] = [new FileHost(t), new FileHost(t), join(freshDir(t), 'compose.yaml')]
  const addWorker = async (name: string, host: FileHost) => {
    await startPeer(t, { name, dir: freshDir(t), join: await peer.invite('worker'), drivers: [host.driver()] })
    await eventually(`${name} is ready`, async () => (await peer.nodes.get(name)).state === 'ready')
  }
  const deploy = (more: object) => {
    const service = { image, command: 'serve', volumes: ['db:/db'], deploy: { update_config: { monitor: '1s' } }, ...more }
    writeFileSync(file, JSON.stringify({ services: { db: service }, volumes: { db: {} } }))
    return peer.stacks.deploy({ name: 'shop', file })
  }
  await addWorker('h1', h1)
  await deploy(db)
  h1.write('shop_db/rows', 'order')
  await addWorker('h2', h2)
  return { peer, h1, h2, logged, deploy, skein: await cliFor(t, peer) }
}

const snapshotsOf = async (cluster: Cluster) => (await cluster.volumes.copies()).items.map(({ id }) => id)

t.test(
  'a manual snapshot reports its expiry and the snapshots that retention deletes for it, and a pinned one is kept',
  async (t) => {
    const { peer, skein } = await startShop(t, { 'x-skein-snapshots': { cron: '@yearly', keep: 2 } })
    const take = (pin = false) => peer.volumes.copy('shop_db', { wait: true, pin })
    const first = await take()
    // `displaces` lists the snapshots that retention deletes to make way for this one.
    t.match(first.retention, { keep: 2, displaces: [], expiresAt: Date })
    t.equal(first.retention?.expiresAt?.getUTCFullYear(), new Date(clock.wallMs()).getUTCFullYear() + 2)
    t.equal(first.warnings, undefined)
    const [second, pinned] = [await take(), await take(true)]
    t.match(pinned, { isPinned: true, retention: undefined })
    t.same(await snapshotsOf(peer), [pinned.id, second.id, first.id], 'a pinned snapshot displaces none')

    const { err } = await skein('volume snapshot create shop_db')
    t.match(err, `warning: retention deletes the manual snapshot ${first.id} once this one is complete`)
    t.match(err, /retention deletes it after 2 newer snapshots, in about \d+ days; to keep it, run skein volume snapshot pin \w+/)
    t.match(err, `retention has deleted the older snapshot ${first.id}`)

    t.match(await skein(`volume snapshot pin ${second.id}`), { code: 0, out: /is pinned/ })
    const later = [await take(), await take()].map(({ id }) => id).reverse()
    t.same(await snapshotsOf(peer), [...later, pinned.id, second.id], 'pinned snapshots do not count')
    t.match((await skein('volume snapshot ls')).out, new RegExp(`${pinned.id} .*never \\(pinned\\)`))
    await skein(`volume snapshot unpin ${second.id}`)
    await peer.volumes.discard(pinned.id)
    const last = await take()
    t.same(await snapshotsOf(peer), [last.id, later[0]])
    t.notMatch((await skein('volume snapshot create shop_db --pin')).err, /retention|warning/)
    await t.rejects(peer.volumes.pin(first.id), { code: 'ERR_SKEIN_NOT_FOUND' })
    await peer.namespaces.create({ name: 'other' })
    await t.rejects(peer.namespace('other').volumes.pin(last.id), { code: 'ERR_SKEIN_NOT_FOUND' })
  },
)

t.test(
  'a manual backup reports its expiry and the backups that retention deletes for it, and a pinned one is kept',
  async (t) => {
    const peer = await startPeer(t, { listen: '127.0.0.1:0' })
    const [skein, target] = [await cliFor(t, peer), { url: pathToFileURL(freshDir(t)).href, passphrase }]
    const names = async () => (await peer.backups.list()).map(({ name }) => name)
    const first = await peer.backups.run(target)
    t.equal(first.retention, undefined, 'nothing deletes it without a schedule')
    // A backup may take no virtual time, and two of the same millisecond have no order.
    await pass(1)
    const { nextAt = new Date() } = await peer.backups.schedule({
      ...target,
      cron: '@hourly',
      keep: { last: 2, daily: 0, weekly: 0 },
    })
    const second = await peer.backups.run(target)
    t.same(second.retention, { expiresAt: new Date(nextAt.getTime() + 3_600_000), displaces: [first.name] })
    t.match(
      (await skein(`backup --to ${target.url}`)).err,
      /retention deletes it in about .*; to keep it, run skein backups pin \w/,
    )
    const pinned = await skein(`backup --to ${target.url} --pin -q`)
    t.notMatch(pinned.err, /retention|warning/)
    t.match(await skein(`backups pin ${first.name}`), { code: 0 })
    await peer.backups.schedule({ ...target, cron: '*/20 * * * * *' })
    await eventually('the unpinned ones go', () => pass(5_000).then(async () => (await names())[2] === pinned.out.trim()))
    await eventually('only they go', async () => (await names()).slice(2).join() === [pinned.out.trim(), first.name].join())
    t.match((await skein('backups ls')).out, new RegExp(`${first.name} .*complete, pinned`))
    await skein(`backups unpin ${first.name}`)
    await eventually('the unpinned one goes', () => pass(5_000).then(async () => !(await names()).includes(first.name)))
    await t.rejects(peer.backups.pin(first.name), { code: 'ERR_SKEIN_NOT_FOUND' })
    t.match(await skein('backup a.backup --pin'), { code: 2, err: /needs --to/ })
  },
)

t.test('a new schedule says once that its retention covers earlier backups', async (t) => {
  const peer = await startPeer(t, { listen: '127.0.0.1:0' })
  const [skein, url] = [await cliFor(t, peer), pathToFileURL(freshDir(t)).href]
  await skein(`backup --to ${url}`)
  t.match(await skein(`backups schedule ${url}`), { code: 0, err: /retention also deletes earlier backups.*backups pin/ })
  t.notMatch((await skein(`backups schedule ${url}`)).err, /retention/)
})

t.test('a backup file names the volumes that it lacks, unless scheduled backups hold them', async (t) => {
  const { peer, skein, logged } = await startShop(t)
  t.match(await skein('backup a.backup'), { code: 0, err: /^warning: .* lacks shop_db; skein backup --to URL/ })
  await writeBackup(join(freshDir(t), 'b.backup'), peer.backup({ passphrase }))
  t.match(logged, [/lacks shop_db/])
  const target = { url: pathToFileURL(freshDir(t)).href, passphrase }
  await peer.backups.schedule(target)
  await peer.backups.run(target)
  t.match(await skein('backup a.backup'), { code: 0, err: /^$/ })
})

t.test('a scheduled backup script without set -e is listed as a problem', async (t) => {
  const script = (command: string) => ({ 'x-skein-backup': { volumes: { db: { command } } } })
  const { peer, deploy } = await startShop(t, script('dump > /tmp/a; tar -cC /tmp a'))
  const listed = async () => (await peer.problems()).items.filter(({ id }) => id.startsWith('backupScript/'))
  await peer.backups.schedule({ url: pathToFileURL(freshDir(t)).href, passphrase, cron: '@yearly' })
  t.match(await eventually('listed', async () => (await listed())[0]), { title: /shop_db can hide a failure/, remedy: /set -e/ })
  await deploy(script('set -e; dump > /tmp/a; tar -cC /tmp a'))
  await eventually('resolved', async () => (await listed()).length === 0)
})

t.test('a snapshot that is deleted outside skein is logged', async (t) => {
  const { peer, h2, logged } = await startShop(t)
  const { id } = await peer.volumes.copy('shop_db', { wait: true })
  await pass(120_000)
  const lost = () => logged.filter((line) => line.includes('docker volume prune'))
  t.same(lost(), [])
  rmSync(h2.at(`skein-copy-${id}`), { recursive: true })
  await eventually('it is missed', () => pass(30_000).then(() => lost().length === 1))
})

t.test('removing a volume that no service has tied to a node needs --force, if several nodes have one', async (t) => {
  const { h1, h2, skein } = await startShop(t)
  for (const host of [h1, h2]) host.write('everywhere/file', '')
  h1.write('here/file', '')
  t.match(await skein('volume rm everywhere'), { err: /ERR_SKEIN_AMBIGUOUS: h1, h2 each have .*--force/ })
  t.match(await skein('volume rm everywhere --force'), { code: 0, err: /^warning: .*deleted on h1, h2\n$/ })
  t.match(await skein('volume rm here'), { code: 0, err: /^$/ })
})

t.test('a restore names the completed jobs and the access keys, and can run those jobs again', async (t) => {
  let runs = 0
  const drivers = () => [inlineDriver({ functions: { seed: async () => void runs++ } })]
  const [old, file] = [await startPeer(t, { drivers: drivers() }), join(freshDir(t), 'a.backup')]
  const restore = async (skipCompletedJobs = false) => {
    await writeBackup(file, old.backup({ passphrase }))
    return await restoreBackup(file, { dir: freshDir(t), passphrase, skipCompletedJobs })
  }
  const task = { driver: 'inline', command: ['seed'] }
  await old.services.create({ name: 'nightly', task, mode: { job: {}, schedule: { cron: '@yearly' } } })
  await pass(1_000)
  t.equal((await restore()).warnings, undefined)

  await old.services.create({ name: 'seed', task, mode: { job: {} } }, { wait: true })
  await old.access.create({ name: 'ci', role: 'viewer' })
  await pass(1_000)
  const again = await restore()
  t.match(again.warnings, [/finished work runs again.*: seed$/, /access keys work again.*: ci; .*access revoke/])
  await startPeer(t, { dir: again.dir, drivers: drivers() })
  await eventually('it runs again', async () => runs === 2)

  const retained = await restore(true)
  t.match(retained.warnings, [/do not run again: seed; .*--no-skip-completed-jobs/, /access keys/])
  const peer = await startPeer(t, { dir: retained.dir, drivers: drivers() })
  const dependsOn = [{ service: 'seed', condition: 'service_completed_successfully' } as const]
  await pass(10_000)
  t.same([runs, (await peer.services.get('seed')).job?.state], [2, 'succeeded'])
  await peer.services.create({ name: 'after', task, mode: { job: {} }, dependsOn }, { wait: true })
  await peer.services.restart('seed', { wait: true })
  t.equal(runs, 4, 'its dependants start, and it can be run by hand')

  const source = { url: pathToFileURL(freshDir(t)).href, passphrase, dir: freshDir(t) }
  await old.backups.run({ url: source.url, passphrase })
  const messages: string[] = []
  await restoreRun({ ...source, onWarning: (text) => messages.push(text) })
  t.match(messages, [/: seed;/, /: ci;/])
  await t.rejects(restoreRun({ ...source, skipCompletedJobs: false }), { message: /restored without --no-skip-completed-jobs/ })
  t.match((await restoreRun({ ...source, dir: freshDir(t), skipCompletedJobs: false }))?.warnings, [
    /runs again.*: seed/,
    /: ci;/,
  ])
})

t.test('a test restore counts the waiting queue jobs before a service starts', async (t) => {
  const [old, source, dir] = [await startPeer(t, {}), { url: pathToFileURL(freshDir(t)).href, passphrase }, freshDir(t)]
  await old.services.create({ name: 'app', task: { driver: 'process', command: ['sleep'] } })
  await createQueue(old, 'mail').addMany([{ data: 1 }, { data: 2, delayMs: 3_600_000 }])
  await old.backups.run(source)
  t.equal((await restoreRun({ ...source, dir: freshDir(t) }))?.warnings, undefined, 'a real restore is meant to run them')
  t.match((await restoreRun({ ...source, dir, rehearse: true }))?.warnings, [/\(2 in mail\).*skein queue pause/])
  const peer = await startPeer(t, { dir, listen: '127.0.0.1:0' })
  const skein = await cliFor(t, peer)
  t.match(await skein('rehearsal start --detach app app'), { code: 0, err: /^warning: [^\n]*2 in mail[^\n]*\n$/ })
  await skein('queue pause mail')
  t.match(await skein('rehearsal start --detach app'), { code: 0, err: /^$/ })
})

t.test('a test restore waits for the services that it starts, and lists no failure of the old cluster', async (t) => {
  const functions = {
    serve: async ({ signal }: { signal: AbortSignal }) => void (await once(signal, 'abort')),
    crash: () => Promise.reject(new Error()),
  }
  const drivers = () => [inlineDriver({ functions })]
  const [source, dir] = [{ url: pathToFileURL(freshDir(t)).href, passphrase }, freshDir(t)]
  const [old, task] = [await startPeer(t, { drivers: drivers() }), { driver: 'inline', command: ['serve'] }]
  await old.services.create({ name: 'db', task }, { wait: true })
  await old.services.create({ name: 'web', task, dependsOn: ['db'] }, { wait: true })
  await t.rejects(old.services.update('db', (spec) => ({ ...spec, task: { ...task, command: ['crash'] } }), { wait: true }))
  const titles = async (peer: typeof old) => (await peer.problems()).items.map(({ title }) => title).join()
  await eventually('the failure is listed', async () => (await titles(old)).includes('rolled back'))
  await old.backups.run(source)
  await restoreRun({ ...source, dir, rehearse: true })
  const peer = await startPeer(t, { dir, listen: '127.0.0.1:0', drivers: drivers() })
  const skein = await cliFor(t, peer)
  t.match(await skein('rehearsal start web'), { code: 0, err: /not waiting.*skein rehearsal start db/ })
  t.match(await skein('rehearsal start db web'), { code: 0 })
  t.match((await peer.services.list()).items, [{ running: 1 }, { running: 1 }])
  await pass(60_000)
  t.notMatch(await titles(peer), 'rolled back')
})

t.test("a backup through a namespace's handle says that it holds all namespaces", async (t) => {
  const [peer, target] = [await startPeer(t, {}), { url: pathToFileURL(freshDir(t)).href, passphrase }]
  await peer.namespaces.create({ name: 'shop' })
  t.match((await peer.namespace('shop').backups.run(target)).warnings, [/all namespaces, not only those of shop/])
  t.strictSame((await peer.backups.run(target)).warnings, [])
})

t.test('a restored cluster remembers expect, so that a replaced manager loses its vote', async (t) => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  // `expect` is the number of managers that bootstrap the cluster, and so the number of voters to keep.
  const founding = { join: `skein://${newToken()}@${addresses.join()}`, expect: 3 }
  const old = await Promise.all(addresses.map((listen) => startPeer(t, { ...founding, listen, dir: freshDir(t) })))
  const file = join(freshDir(t), 'a.backup')
  await writeBackup(file, (old[0] as Peer).backup({ passphrase }))
  await Promise.all(old.map((peer) => peer.stop()))
  const first = await startPeer(t, {
    dir: (await restoreBackup(file, { dir: freshDir(t), passphrase })).dir,
    listen: '127.0.0.1:0',
  })
  const enter = async () => await startPeer(t, { join: await first.invite('manager'), listen: '127.0.0.1:0', dir: freshDir(t) })
  const [replaced] = [await enter(), await enter()]
  await replaced.stop()
  await enter()
  await pass(20_000)
  t.match((await first.clusterStatus()).quorum, { voters: 3, reachable: 3 })
})

for (const end of ['cancelled', 'timed out', 'failed', 'completed'])
  t.test(`after a restore, a service waits only for a migration that had succeeded: ${end}`, async (t) => {
    const runs: string[] = []
    const drivers = () => [
      inlineDriver({
        functions: {
          async work({ args: [name = '', ms], signal }) {
            if (end === 'failed' && ms === '60000') throw new Error('broken')
            await pause(clock, Number(ms), signal)
            runs.push(name)
          },
        },
      }),
    ]
    const [old, file] = [await startPeer(t, { drivers: drivers() }), join(freshDir(t), 'a.backup')]
    const job = (name: string, ms: number) => ({
      name,
      task: { driver: 'inline', command: ['work', name, String(ms)] },
      mode: { job: {}, deadlineMs: 5_000 },
      restart: { when: 'none' } as const,
    })
    const dependsOn = [{ service: 'migrate', condition: 'service_completed_successfully' } as const]
    await old.services.create(job('migrate', 1), { wait: true })
    await old.services.create({ ...job('app', 1), dependsOn }, { wait: true })
    await old.services.ensure(job('migrate', end === 'completed' ? 2_000 : 60_000))
    await pass(1_000)
    if (end === 'cancelled') {
      await old.services.stop('migrate', { wait: true })
      await old.services.start('migrate')
    }
    await pass(10_000)
    await writeBackup(file, old.backup({ passphrase }))
    runs.length = 0
    const { dir } = await restoreBackup(file, { dir: freshDir(t), passphrase, skipCompletedJobs: false })
    await startPeer(t, { dir, drivers: drivers() })
    await eventually('the app runs', async () => runs.includes('app'))
    t.strictSame(runs, end === 'completed' ? ['migrate', 'app'] : ['app'])
  })

t.test('a move that makes no progress is listed until it has finished', async (t) => {
  const { peer, h2 } = await startShop(t)
  const listed = async () => (await peer.problems()).items.filter(({ kind }) => kind === 'volume')
  h2.isHung = true
  await peer.volumes.move('shop_db', 'h2', { wait: false })
  await pass(240_000)
  t.same(await listed(), [])
  await pass(120_000)
  t.match(await listed(), [{ title: 'The move of the volume shop_db to h2 makes no progress', detail: /5 min|6 min/ }])
  h2.isHung = false
  await pass(60_000)
  t.same([await listed(), h2.read('shop_db/rows')], [[], 'order'])
})
