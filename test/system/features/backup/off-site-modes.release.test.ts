/**
 * Tests the per-mount modes of off-site backups, on a real Docker engine in a sandbox (the lab). `pause` pauses the tasks for a
 * snapshot, `live` reads the files while they run, `command` stores a command's output, and `skip` leaves the mount out.
 */
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { createPeer, dockerDriver, listBackups, type MountBackup } from '../../../../lib/index.js'
import { execBackup } from '../../../../lib/runtime/drivers/docker/backup-exec.js'
import { shellIn } from '../../../support/databases.js'
import { enterLab, eventually } from '../../../support/engine.js'

const lab = await enterLab()
t.setTimeout(600_000)
const engine = await lab.startEngine()
await engine.importBusybox()
const peer = await createPeer({ name: 'm', dir: `${engine.dir}/skein`, drivers: [dockerDriver({ socket: engine.socket })] })
t.teardown(() => peer.stop())
const target = { url: `file://${lab.dir()}`, passphrase: 'a long passphrase' }
const host = `${lab.dir()}/host`
const mounts = [
  ...['one', 'two'].map((source) => ({ type: 'volume', source, target: `/${source}` }) as const),
  { type: 'bind', source: host, target: '/host', createSource: true } as const,
]
await peer.services.create(
  {
    name: 'app',
    task: { image: 'busybox', command: ['sleep', '9999'], mounts, stopGraceMs: 0 },
    backup: { cron: '0 0 1 1 *', before: ['sh', '-c', 'echo ran >> /tmp/before'] },
    update: { monitorMs: 0 },
  },
  { wait: true },
)
const sh = (lines: string) => shellIn(peer, 'app', lines)
/**
 * The script prints a tar archive of the mount, or of its subdirectory `path`. With `file`, it prints the content of that one
 * file.
 */
const commandMode = (lines: string, more = {}) => ({ mode: 'command', command: ['sh', '-c', lines], ...more }) as const
const restore = (name: string) => peer.rebuild.restoreVolume(name, target, { force: true })

/** Runs a backup with these modes, by mount target. The other mounts are skipped. */
async function backUp(modes: Readonly<Record<string, Omit<MountBackup, 'target'>>>) {
  const backupModes = mounts.map(({ target }): MountBackup => ({ target, mode: 'skip', ...modes[target] }))
  await peer.services.update('app', (spec) => ({ ...spec, backupModes }))
  return await peer.backups.run(target)
}

t.test('one service mixes modes, and its hook runs for the paused and the live volume', async (t) => {
  await sh('echo upload > /two/a')
  t.match(await backUp({ '/one': { mode: 'pause' }, '/two': { mode: 'live' } }), { volumes: ['one', 'two'], skipped: [host] })
  t.equal(await sh('rm /two/a; cat /tmp/before'), 'ran\nran')
  await restore('two')
  t.equal(await sh('cat /two/a'), 'upload')
})

t.test('a file and a subdirectory are restored with the owners of their directories', async (t) => {
  await sh('mkdir -m 750 /host/sub; echo rows > /host/sub/a; chown 70 /host/sub; chown 71 /one')
  await backUp({
    '/one': commandMode('echo dump', { file: 'dump.sql' }),
    '/host': commandMode('tar -cC /host/sub a', { path: 'sub' }),
  })
  await sh('rm -r /host/sub')
  await restore('one')
  await restore(host)
  t.equal(await sh('cat /one/dump.sql /host/sub/a; stat -c %u:%a /one/dump.sql /host/sub'), 'dump\nrows\n71:644\n70:750')
})

t.test('two backups run their commands in turn', async (t) => {
  await backUp({ '/one': commandMode('mkdir /tmp/lock && sleep 2 && rmdir /tmp/lock && tar -cC /one .') })
  await t.resolves(Promise.all([peer.backups.run(target), peer.backups.run(target)]))
})

t.test('a bad command makes the backup incomplete, and leaves no process', async (t) => {
  const cases = [
    [commandMode('tar -cC /one .; echo no access >&2; exit 3'), /exited with code 3: no access/],
    [commandMode('true'), /printed nothing/],
    [commandMode('yes'), /cannot be restored/],
    [commandMode('tar -cC /one .', { path: 'typo' }), /\/one\/typo is not a directory/],
    [commandMode('sleep 777 | cat; sleep 777', { timeoutMs: 4_000 }), /did not finish within/],
  ] as const
  for (const [mode, message] of cases)
    await t.rejects(backUp({ '/one': mode }), { message, detail: { reason: 'backup-incomplete' } })
  t.equal((await listBackups({ url: target.url })).filter(({ state }) => state === 'incomplete').length, cases.length)
  await eventually('the commands are gone', async () => !/sleep 777|yes/.test(await sh('ps')))
  t.notMatch(await sh('ps -o stat'), 'Z', 'no zombie is left under PID 1')
})

t.test(
  'an archive that would restore a database to the wrong path fails the backup, which is then restored only by name',
  async (t) => {
    await sh('mkdir /one/pg; echo 17 > /one/pg/PG_VERSION')
    t.match(await backUp({ '/one': commandMode('tar -cC "$SKEIN_BACKUP_DIR" .', { path: 'pg' }) }), { volumes: ['one'] })
    await sh('echo 18 > /one/pg/PG_VERSION')
    // Without `path: 'pg'`, the files of /one/pg would be restored into /one.
    await t.rejects(backUp({ '/one': commandMode('tar -cC /one/pg .') }), {
      message: /restored as \/one\/PG_VERSION.*set path/,
      detail: { reason: 'backup-incomplete' },
    })
    await restore('one')
    t.equal(await sh('cat /one/pg/PG_VERSION'), '17')
    // The name of the newest backup, which is the incomplete one.
    const [{ name: run = '' } = {}] = await listBackups({ url: target.url })
    const warnings: string[] = []
    await peer.rebuild.restoreVolume('one', { ...target, run }, { force: true, onWarning: (text) => void warnings.push(text) })
    t.equal(await sh('cat /one/PG_VERSION; rm /one/PG_VERSION'), '18')
    t.match(warnings.join(), /keeps its database elsewhere/)
  },
)

t.test('a renamed service is refused the volume of its running predecessor only if that holds database files', async (t) => {
  const named = (name: string, seconds: number) => ({
    name: 'shop',
    text: `{services: {${name}: {image: busybox, command: sleep ${seconds}, stop_grace_period: 0s, volumes: ['rows:/srv']}}, volumes: {rows: {}}}`,
  })
  await peer.stacks.deploy(named('db', 9998))
  t.match(await peer.stacks.plan(named('pg', 9997)), { create: [{ name: 'shop_pg' }] })
  await shellIn(peer, 'shop_db', 'mkdir /srv/pgdata; echo 17 > /srv/pgdata/PG_VERSION')
  await t.rejects(peer.stacks.plan(named('pg', 9997)), /would both write to shop_rows.*--share-volumes/)
  t.match(await peer.stacks.plan(named('pg', 9997), { shareVolumes: true }), { create: [{ name: 'shop_pg' }] })
  await peer.stacks.remove('shop')
  await peer.volumes.remove('shop_rows')
})

t.test('a stalled reader gets all output, and a command left by an earlier backup is killed first', async (t) => {
  // `execBackup` marks its processes with SKEIN_BACKUP=KEY-ID, and first kills those with the same key, here `abc`.
  const survivor = peer.tasks.exec('app', ['sleep', '888'], { env: { SKEIN_BACKUP: 'abc-earlier' } })
  await eventually('it runs', async () => (await sh('ps')).includes('sleep 888'))
  const exec: Parameters<typeof execBackup>[0] = (command, options) => peer.tasks.exec('app', command, options)
  let [bytes, stall] = [0, undefined as Promise<unknown> | undefined]
  const code = await execBackup(exec, 'abc', ['head', '-c', '3000000', '/dev/zero'], {
    signal: new AbortController().signal,
    onOutput(_stream, data) {
      bytes += data.length
      // The engine closes a command's streams two seconds after it exits, so this stall could lose output.
      stall ??= sh('sleep 3')
      return stall
    },
  })
  t.same([code, bytes, await survivor], [0, 3_000_000, 137])
})

t.test('a database fails a live backup, and a live export only warns', async (t) => {
  await sh('echo 17 > /two/PG_VERSION')
  await t.rejects(backUp({ '/two': { mode: 'live' } }), /PG_VERSION" belongs to a database.*mode command or pause/)
  const warnings: string[] = []
  t.ok(
    (await buffer(peer.volumes.export('two', { live: true, onWarning: (text) => warnings.push(text) }))).includes('PG_VERSION'),
  )
  t.match(warnings, [/belongs to a database/])
})
