/**
 * Tests the CLI commands and API calls for off-site backups, on a real peer without containers. A run is one backup, and the
 * target is the bucket or directory that stores it. `S3StandIn` is a fake S3 server whose `fault` hook can intercept requests.
 */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { fileURLToPath, pathToFileURL } from 'node:url'
import t from 'tap'
import { systemClock } from '../../../../../lib/base/system.js'
import { openTarget } from '../../../../../lib/features/backup/off-site/open-target.js'
import { openRun } from '../../../../../lib/features/backup/off-site/read-run.js'
import { type AuditEntry, connect, listBackups, restoreBackup, verifyBackup, writeBackup } from '../../../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../../../support/cluster.js'
import { cliMain } from '../../../../support/engine-cli.js'
import { S3StandIn, sendS3Error } from '../../../../support/s3-stand-in.js'

const [passphrase, url, cwd, dir] = ['correct horse', 's3://vault/hidden-place', freshDir(t), freshDir(t)]
const server = await S3StandIn.start(t)
const peer = await startPeer(t, { name: 'm1', dir, monitoring: { listen: '127.0.0.1:0' } })
await peer.kv.put('order', 'a plain order')
const metrics = async () => await (await fetch(`http://${peer.monitoring?.address}/metrics`)).text()

function skein(line: string, more = {}): Promise<{ code: unknown; out: string; err: string }> {
  const env = { PATH: process.env.PATH, SKEIN_DIR: dir, SKEIN_PASSPHRASE: passphrase, ...server.env, ...more }
  return new Promise((resolve) =>
    execFile(process.execPath, [cliMain, ...line.split(' ')], { cwd, env }, (error, out, err) =>
      resolve({ code: error?.code ?? 0, out, err }),
    ),
  )
}

t.test('a backup is written, listed and verified, and then counts as the last good one', async (t) => {
  const backupFinding = async () => (await peer.doctor()).findings.find(({ check }) => check === 'backups')
  t.match(await backupFinding(), { state: 'watch', text: "no off-site backup holds the cluster's keys" })
  const { code, out, err } = await skein(`backup --to ${url} --format json`)
  t.equal(code, 0, err)
  const { name } = JSON.parse(out) as { name: string }
  // Listing and verifying need no running cluster.
  const alone = { SKEIN_DIR: join(cwd, 'none') }
  t.match((await skein(`backups ls ${url}`, alone)).out, new RegExp(`${name} .* complete`))
  t.match(await skein(`backups verify ${url}`, alone), { code: 0, out: `✔ backup ${name}` })
  t.match((await skein('status')).out, /^backup +○ the last good backup is \d+ \w+ old; none is scheduled$/m)
  t.match(await metrics(), /^skein_backup_age_seconds \d/m)
  t.equal(await backupFinding(), undefined)
})

t.test('a file may have any name, and bad usage exits with 2', async (t) => {
  for (const file of ['ls', 's3:x']) t.ok((await skein(`backup ${file}`)).code === 0 && existsSync(join(cwd, file)), file)
  for (const line of ['backup', `backup file --to ${url}`, 'backups schedule --keep-last 2'])
    t.equal((await skein(line)).code, 2, line)
})

t.test('a directory target gets owner-only files, and only its last path segment is created', async (t) => {
  const target = { url: `${pathToFileURL(cwd).href}/with space`, passphrase }
  await t.rejects(listBackups(target), /there is no such directory/)
  await t.rejects(peer.backups.run({ ...target, url: `${target.url}/unmounted` }), /there is no such directory/)
  const { name } = await peer.backups.run(target)
  const folder = join(cwd, 'with space/runs', name)
  t.same(
    readdirSync(folder).map((file) => [file, statSync(join(folder, file)).mode & 0o777]),
    ['00000001', 'head', 'manifest-1'].map((file) => [file, 0o600]),
  )
  await t.rejects(verifyBackup({ ...target, passphrase: 'another' }), { code: 'ERR_SKEIN_LOCKED' })
  t.match((await peer.backups.run({ ...target, passphrase: 'another' })).warnings, [/does not decrypt the cluster's last backup/])
})

t.test('only an admin sets or reads the target, and nothing shows its credentials', async (t) => {
  await t.rejects(peer.backups.schedule({ url: 's3://absent', s3: server.s3, passphrase }), /the bucket does not exist/)
  t.equal((await peer.backups.status()).schedule, undefined)
  const set = await skein(`backups schedule ${url} --cron @yearly --keep-daily 2`)
  t.match(set, { code: 0, out: /target +s3:\/\/vault\/hidden-place\nruns +at @yearly \(UTC\); keeps 3 last, 2 daily, 4 weekly/ })
  const again = await skein(`backups schedule ${url} --keep-weekly 0`)
  t.match(again.out, 'at @yearly (UTC); keeps 3 last, 2 daily, 0 weekly', 'settings that are not named stay')
  server.fault = ({ key }, response) =>
    key.includes('/runs/') && sendS3Error(response, 403, 'AccessDenied', `<Message>${url}</Message>`)
  server.sessionToken = 'the-secret-token'
  const s3 = { ...server.s3, sessionToken: server.sessionToken }
  t.match(await peer.backups.schedule({ url, s3, passphrase, cron: '* * * * * *' }), { warnings: [/a session token expires/] })
  await using viewer = await connect((await peer.access.create({ name: 'v', role: 'viewer' })).key)
  const problem = await eventually('the run fails', async () =>
    (await peer.problems()).items.find(({ kind }) => kind === 'backup'),
  )
  t.match(problem, {
    title: 'The scheduled backup has failed',
    detail: /^the target: access is denied.*the last successful backup is/,
  })
  t.match(await metrics(), /^skein_backup_failing 1/m)
  await t.rejects(viewer.backups.list(), { code: 'ERR_SKEIN_FORBIDDEN' })
  const [trail, status] = [[] as AuditEntry[], await viewer.backups.status()]
  for await (const entry of peer.audit()) trail.push(entry)
  t.ok(trail.some(({ action }) => action === 'backups.schedule'))
  t.notMatch(JSON.stringify([trail, status, problem]), /hidden-place|the-key-id|the-secret/)
  t.notMatch(JSON.stringify(await peer.backups.status()), /the-key-id|the-secret/)
  server.fault = undefined
  await eventually('a run succeeds', async () => (await peer.problems()).items.every(({ kind }) => kind !== 'backup'))
  t.match(await skein('backups unschedule'), { code: 0 })
})

const withoutProc = !existsSync('/proc/self/cwd') && 'needs /proc'

t.test(
  'a schedule is rejected if its path leads to a different directory on another manager',
  { skip: withoutProc },
  async (t) => {
    const [first, other] = [await startPeer(t, { name: 'm1' }), freshDir(t)]
    const flags = ['up', '--name', 'm2', '--listen', '127.0.0.1:0', '--join', await first.invite('manager')]
    const child = spawn(process.execPath, [cliMain, ...flags], { cwd: other, env: {}, stdio: 'ignore' })
    const ended = once(child, 'exit')
    await eventually('m2 votes', async () => first.status().quorum.voters === 2).finally(() =>
      t.teardown(() => child.kill('SIGKILL')),
    )
    // The path leads to the working directory of each process.
    const before = process.cwd()
    process.chdir(freshDir(t))
    const rejected = await first.backups
      .schedule({ url: 'file:///proc/self/cwd/mount', passphrase })
      .catch((error: unknown) => error)
    process.chdir(before)
    child.kill('SIGKILL')
    await ended
    t.match(rejected, { code: 'ERR_SKEIN_PRECONDITION', message: /m\d does not see the same directory/ })
  },
)

t.test('a checked-in backup of format 1 verifies and restores', async (t) => {
  const copy = join(freshDir(t), 'kept')
  cpSync(fileURLToPath(new URL('../../../../../../test/data/run-1', import.meta.url)), copy, { recursive: true })
  const source = { url: pathToFileURL(copy).href, passphrase }
  t.match(await verifyBackup(source), { volumes: ['notes'], leftOut: [{ service: 'notes', mount: '/host' }] })
  const run = await openRun(openTarget(source, systemClock), source)
  for (const volume of run.manifest.volumes) t.ok((await buffer(run.volume(volume))).includes('a kept note'))
  await writeBackup(join(copy, 'state'), run.state())
  t.match(await restoreBackup(join(copy, 'state'), { dir: freshDir(t), passphrase }), { services: 1, keys: 1, secrets: 1 })
})
