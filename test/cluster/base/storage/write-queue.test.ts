/** Tests the bound on pending writes with writes that hang on purpose. test/system/peer/frozen-disk.release.test.ts uses a real disk. */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t from 'tap'
import { deviceIn, parseMounts } from '../../../../lib/base/storage/mounts.js'
import { appendToLog, openForWriting, rm, writeFile } from '../../../../lib/base/storage/queued-files.js'
import { openWriteQueue, WriteQueue, writeQueueOf } from '../../../../lib/base/storage/write-queue.js'
import { FileSegment } from '../../../../lib/runtime/drivers/log-segment.js'

t.test('writes wait behind two that hang, and those of another data directory do not', async (t) => {
  const root = t.testdir({ hung: {}, 'hung-not': {} })
  const [hung, other, repaired] = [
    await openWriteQueue(`${root}/hung`),
    await openWriteQueue(`${root}/hung-not`),
    Promise.withResolvers<void>(),
  ]
  t.teardown(() => [hung, other].forEach((each) => void each.close()))
  const handle = await openForWriting(`${root}/hung/opened`, 'w', 0o600)
  for (let count = 0; count < 2; count++) void hung.queue.run(() => repaired.promise)
  const waiting = Promise.all([writeFile(`${root}/hung/file`, 'text'), handle.writeFile('text')])
  for (const name of ['one', 'two']) await writeFile(`${root}/hung-not/${name}`, 'text')
  t.same([existsSync(`${root}/hung/file`), readFileSync(`${root}/hung/opened`, 'utf8')], [false, ''])
  repaired.resolve()
  await waiting.finally(() => handle.close())
  for (const name of ['file', 'opened']) t.equal(readFileSync(`${root}/hung/${name}`, 'utf8'), 'text')
})

t.test('long writes neither hold up the others nor count as a stall', async (t) => {
  const [queue, ended] = [new WriteQueue(), Promise.withResolvers<void>()]
  for (let count = 0; count < 3; count++) void queue.runLong(() => ended.promise)
  await nextTurn()
  t.equal(queue.currentWrite, undefined)
  t.not(await queue.run(async () => queue.currentWrite), undefined)
  ended.resolve()
})

t.test('a write to the database does not wait behind the logs of all tasks', async (t) => {
  const root = t.testdir()
  const directory = await openWriteQueue(root)
  t.teardown(directory.close)
  const line = Buffer.from('line\n')
  const logs = Array.from({ length: 50 }, (_, task) => new FileSegment(`${root}/${task}.log`))
  await Promise.all(logs.map((log) => log.append(line)))
  let written = 0
  const logWrites = logs.flatMap((log) => [log.append(line), appendToLog(`${root}/retained`, line, 0o600)])
  for (const each of logWrites) void each.then(() => written++)
  await nextTurn()
  const earlier = written
  const waitedFor = await directory.queue.run(async () => written - earlier)
  await Promise.all([...logWrites, ...logs.map((log) => log.seal())])
  t.ok(waitedFor <= 4, `it has waited for ${waitedFor} log writes`)
})

t.test('rm deletes a tree without following its links, and reports what Node reports', async (t) => {
  const root = t.testdir({ kept: { file: '' }, tree: { file: '', inner: { link: t.fixture('symlink', '../../kept') } } })
  await t.rejects(rm(join(root, 'tree')), { code: 'ERR_FS_EISDIR' })
  await rm(join(root, 'tree'), { recursive: true })
  t.same([existsSync(join(root, 'tree')), existsSync(join(root, 'kept', 'file'))], [false, true])
  await t.rejects(rm(join(root, 'tree'), { recursive: true }), { code: 'ENOENT' })
  await t.resolves(rm(join(root, 'tree'), { recursive: true, force: true }))
})

t.test('a mount inside a data directory has its own queue', { skip: process.platform !== 'linux' }, async (t) => {
  const directory = await openWriteQueue('/dev')
  t.teardown(directory.close)
  t.equal(writeQueueOf('/dev/db'), directory.queue)
  t.not(writeQueueOf('/dev/shm/backups'), directory.queue)
})

t.test('a path belongs to the innermost and latest mount', async (t) => {
  const mounts = ['8:1 / /', '0:40 / /mnt/nfs', '8:2 / /mnt/my\\040disk', '0:41 / /mnt/nfs']
  const table = mounts.map((mount, at) => `${at} 1 ${mount} rw - ext4 source rw\n`).join('')
  const devices = { '/tmp/x': '8:1', '/mnt/nfs': '0:41', '/mnt/nfs/x': '0:41', '/mnt/nfs2': '8:1', '/mnt/my disk/x': '8:2' }
  for (const [path, device] of Object.entries(devices)) t.equal(deviceIn(parseMounts(table), path), device, path)
  t.equal(deviceIn(parseMounts(''), '/tmp'), undefined)
})

t.test('without a mount table, each volume of macOS counts as a disk', async (t) => {
  t.equal(deviceIn([], '/Volumes/nas/backups/one'), deviceIn([], '/Volumes/nas'))
  for (const other of ['/Volumes/usb/one', '/Users/me/.cache']) t.not(deviceIn([], '/Volumes/nas/one'), deviceIn([], other))
})
