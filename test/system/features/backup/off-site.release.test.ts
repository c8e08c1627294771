/**
 * Tests off-site backups of a real Docker engine's volumes to a real S3 server (rclone), in a sandbox (the lab). In the API, a
 * run is one backup, and a copy is a volume snapshot.
 */
import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { systemClock } from '../../../../lib/base/system.js'
import { openTarget } from '../../../../lib/features/backup/off-site/open-target.js'
import { openRun } from '../../../../lib/features/backup/off-site/read-run.js'
import { createPeer, dockerDriver, listBackups, type Mount, type ServiceSpec, verifyBackup } from '../../../../lib/index.js'
import { enterLab, eventually } from '../../../support/engine.js'
import { cliMain } from '../../../support/engine-cli.js'
import { startRclone, withoutRclone } from '../../../support/rclone.js'
import { S3StandIn } from '../../../support/s3-stand-in.js'

if (withoutRclone) {
  t.plan(0, withoutRclone)
  process.exit(0)
}
const lab = await enterLab()
const engine = await lab.startEngine()
await engine.importBusybox()
const [dir, host] = [`${engine.dir}/skein`, `${engine.dir}/host`]
mkdirSync(host)
const peer = await createPeer({ name: 'm', dir, drivers: [dockerDriver({ socket: engine.socket })] })
t.teardown(() => peer.stop())
const rclone = await startRclone(t)
const passphrase = 'a long passphrase'
// The signature covers the escaped path, and the listing escapes it for XML.
const target = { url: `${rclone.url}/shop's (new) a+b&c/ü`, s3: rclone.s3, passphrase }
const wait = { wait: true }
process.env.DOCKER_HOST = `unix://${engine.socket}`

const envOf = (more: object) => ({ ...process.env, ...rclone.env, SKEIN_DIR: dir, SKEIN_PASSPHRASE: passphrase, ...more })
const skein = (args: readonly string[], env = {}) =>
  new Promise<{ code: unknown; text: string }>((resolve) =>
    execFile(process.execPath, [cliMain, ...args], { env: envOf(env) }, (error, out, err) =>
      resolve({ code: error?.code ?? 0, text: err + out }),
    ),
  )
const volume = (source: string, target: string): Mount => ({ type: 'volume', source, target })

function service(name: string, script: string, mounts: readonly Mount[], more: Partial<ServiceSpec> = {}): ServiceSpec {
  const task = { image: 'busybox', command: ['sh', '-c', `${script}; exec sleep 9999`], mounts, stopGraceMs: 0 }
  return { name, task, update: { monitorMs: 0 }, ...more }
}

/** Reads a file of the volume `name` from the stored backup. */
async function fileIn(name: string, file: string): Promise<string> {
  const run = await openRun(openTarget(target, systemClock), target)
  const found = run.manifest.volumes.find((each) => each.name === name)
  const input = found && (await buffer(run.volume(found)))
  return spawnSync('tar', ['-xO', `./${file}`], { input })
    .stdout.toString()
    .trim()
}

const untilSnapshotsAreGone = () =>
  eventually('the temporary copies are gone', async () => {
    const { Volumes } = await engine.docker.listVolumes()
    return !Volumes.some(({ Name }) => Name.startsWith('skein-copy-')) && (await peer.volumes.transfers()).items.length === 0
  })

t.test('a backup holds every volume that is bound to a node, and those of one service are from the same moment', async (t) => {
  const counting =
    'head -c 20000000 /dev/urandom > /a/big; while :; do n=$((n+1)); echo $n >> /a/n; echo $n >> /b/n; usleep 2000; done'
  const backup = { cron: '0 0 1 1 *', before: ['sh', '-c', 'test ! -e /b/refuse && echo dumped > /b/dump'] }
  await peer.namespaces.create({ name: 'team', quota: { volumeCopies: 0 } })
  const team = peer.namespace('team')
  await team.images.push('busybox')
  await Promise.all([
    peer.services.create(service('db', counting, [volume('rows', '/a'), volume('wal', '/b')], { backup }), wait),
    team.services.create(service('blog', 'echo posts > /p/f', [volume('posts', '/p')]), wait),
    peer.services.create(
      service('files', 'echo inner > /in/f', [
        { type: 'bind', source: `${host}/outer`, target: '/out', createSource: true },
        { type: 'bind', source: `${host}/outer/inner`, target: '/in', createSource: true },
        { type: 'bind', source: host, target: '/host' },
      ]),
      wait,
    ),
    peer.services.create(service('agent', 'true', [volume('spool', '/spool')], { mode: 'global' }), wait),
  ])
  await eventually('the tasks have written', async () =>
    [`${host}/outer/inner/f`, `${engine.dir}/data/volumes/wal/_data/n`].every((file) => existsSync(file)),
  )
  await peer.services.scale('files', 0, wait)
  const backupFinding = async () => (await peer.doctor()).findings.find(({ check }) => check === 'backups')?.text
  t.match(await backupFinding(), /no off-site backup holds .*rows/)

  const { code, text } = await skein(['backup', '--to', target.url])
  t.equal(code, 0, text)
  t.match(text, /^these tasks are paused while their snapshots are taken: db\.1, team\/blog\.1\n/)
  for (const { text: output } of [{ text }, await skein(['backups', 'verify', target.url])]) {
    t.match(output, /left out: \/spool of agent, because a global service/)
    t.match(output, /left out: \/host of files, because .* is a path of the host; mount a named volume/)
    t.match(output, /✔ backup .*: the state and 5 volumes/)
  }
  const [rows = 0, wal = 0] = [await fileIn('rows', 'n'), await fileIn('wal', 'n')].map((lines) => lines.split('\n').length)
  // The task appends to `rows` and then to `wal`, so at any one moment they differ by at most one line.
  t.ok(wal > 1 && (rows === wal || rows === wal + 1), `${rows} rows, and ${wal} in the log`)
  t.match(text, /saved rows: .*; its tasks were paused for [\d.]+ m?s\n/)
  t.match(await peer.volumes.get('rows'), { backedUpAt: Date, restorePoints: [{ kind: 'backup', pausedMs: Number }] })
  await t.rejects(peer.volumes.restore('rows'), {
    code: 'ERR_SKEIN_NOT_FOUND',
    message: /an off-site backup .* --from URL --run /,
  })
  t.equal(await fileIn('wal', 'dump'), 'dumped')
  t.equal(await fileIn('posts', 'f'), 'posts')
  t.equal(await fileIn(`${host}/outer@files.1`, 'inner/f'), 'inner')
  t.match(await backupFinding(), /^no off-site backup holds (\/spool of agent|\/host of files|, ){3}$/)
  await untilSnapshotsAreGone()
})

t.test('a backup whose hook fails names the missing volumes, and does not become the last good backup', async (t) => {
  const { lastGood } = await peer.backups.status()
  await peer.services.run('db', ['touch', '/b/refuse'])
  await t.rejects(peer.backups.run(target), /is incomplete: it lacks rows \(.*backup\.before exited with code 1\), wal /)
  await peer.services.run('db', ['rm', '/b/refuse'])
  t.match(await listBackups(target), [{ state: 'incomplete' }, { state: 'complete', name: lastGood?.name }])
  t.equal((await verifyBackup(target)).name, lastGood?.name)
  t.same((await peer.backups.status()).lastGood, lastGood)
  t.equal((await peer.volumes.get('rows')).restorePoints?.length, 1)
  t.equal((await peer.namespace('team').volumes.get('posts')).restorePoints?.length, 2, 'it counts for the volumes that it holds')
  await untilSnapshotsAreGone()
})

t.test('the temporary snapshot of a killed backup command is discarded', async (t) => {
  const standIn = await S3StandIn.start(t)
  const child = spawn(process.execPath, [cliMain, 'backup', '--to', 's3://vault'], { env: envOf(standIn.env), stdio: 'ignore' })
  await eventually('it copies', async () => (await peer.volumes.transfers()).items.length > 0)
  child.kill('SIGKILL')
  await once(child, 'exit')
  await untilSnapshotsAreGone()
  t.match(await listBackups({ url: 's3://vault', s3: standIn.s3 }), [{ state: 'unfinished' }])
})

t.test('the leader writes, verifies and removes scheduled backups on the real server', async (t) => {
  for (const name of ['files', 'agent']) await peer.services.remove(name)
  await peer.backups.schedule({ ...target, cron: '* * * * * *', keep: { last: 1, daily: 0, weekly: 0 } })
  const first = (await listBackups(target)).map(({ name }) => name)
  await eventually('the earlier runs are gone', async () =>
    (await listBackups(target)).every(({ name }) => !first.includes(name)),
  )
  t.type((await peer.backups.status()).schedule?.verifiedAt, Date)
  await peer.backups.unschedule()
  await untilSnapshotsAreGone()
  t.match(readFileSync(`${rclone.dir}/shop's (new) a+b&c/ü/skein-marker`, 'utf8'), /^[-0-9a-f]{36}\n$/)
})

t.test('errors from the real server are explained', async (t) => {
  const wrong = await skein(['backup', '--to', target.url], { AWS_SECRET_ACCESS_KEY: 'another' })
  t.match(wrong, { code: 1, text: /the key is wrong; check AWS_ACCESS_KEY_ID/ })
  await t.rejects(listBackups({ url: 's3://absent/shop', s3: rclone.s3 }), /the bucket does not exist/)
})
