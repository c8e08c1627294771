/**
 * Tests volume backups in `command` mode, where a command in the container prints a tar archive or a single dump file. Covers how
 * that output is validated, stored and restored, and the command's size and time limits.
 */
import { Readable } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import {
  restoredArchive,
  storedArchive,
  storedFile,
  type VolumeDirectory,
} from '../../../../lib/features/backup/command-archive.js'
import { atMost, commandOutput } from '../../../../lib/features/backup/leader/command-output.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { TaskResponse } from '../../../../lib/protocol/contract/peers/task-access.js'
import { archiveEnd, headerOf, paddingOf } from '../../../../lib/runtime/files/tar.js'
import { readTar } from '../../../../lib/runtime/files/tar-reader.js'

const volumeRoot: VolumeDirectory = { path: '', holds: 'files', mode: 0o750, uid: 70, gid: 70 }
const plain = { mode: 0o600, sizeBytes: 0, modifiedMs: 0 }
const file = (path: string) => [headerOf({ ...plain, path, type: 'file', sizeBytes: 4 }), Buffer.from('rows'), paddingOf(4)]
const rootHeader = headerOf({ ...plain, path: './', type: 'directory' })
/**
 * Converts a command's tar output to the stored form. Its entries go into the last of `directories`, which lead down from the
 * volume's root. The 0 is the current time.
 */
const stored = (parts: readonly Buffer[], directories = [volumeRoot]) =>
  buffer(storedArchive(Readable.from(parts), directories, 0, { onWarning() {}, onMarker() {} }))
const output = (stream: 'stdout' | 'stderr', text: string): TaskResponse => ({ type: 'output', stream, data: Buffer.from(text) })
const exit = (code: number): TaskResponse => ({ type: 'exit', code })

/** Lists the restored entries, each as its path, uid, octal mode, and link target or content. */
async function restored(bytes: Buffer): Promise<readonly string[]> {
  const [lines, chunks] = [[] as string[], Readable.from([bytes.subarray(0, 3), bytes.subarray(3, 20), bytes.subarray(20)])]
  for await (const { path, uid, mode, link, content } of readTar(restoredArchive(chunks, bytes.length)))
    lines.push(`${path} ${uid} ${mode.toString(8)} ${link}${await text(content)}`.trim())
  return lines
}

t.test("an archive or a dump file is restored below the volume's own directories", async (t) => {
  for (const start of [[], [rootHeader]])
    t.same(await restored(await stored([...start, ...file('a'), archiveEnd])), ['. 70 750', './a 0 600 rows'])
  const parts = [...file('a'), headerOf({ ...plain, path: 'b', type: 'hard-link', link: 'a' }), archiveEnd]
  t.same(await restored(await stored(parts, [volumeRoot, { ...volumeRoot, path: 'pg', uid: 71 }])), [
    '. 70 750',
    './pg 71 750',
    './pg/a 0 600 rows',
    './pg/b 0 600 ./pg/a',
  ])
  const dump = await buffer(storedFile(Readable.from([Buffer.from('one\ntwo')]), 'in/dump.sql', volumeRoot, 0))
  t.same(await restored(dump), ['. 70 750', './in 70 750', './in/dump.sql 70 640 one\ntwo'])
})

t.test('a restore reports a dump file before the first byte is read', async (t) => {
  const dump = await buffer(storedFile(Readable.from([Buffer.from('rows')]), 'dump.sql', volumeRoot, 0))
  const files: string[] = []
  for (const bytes of [dump, await stored([...file('a'), archiveEnd])])
    await restoredArchive(Readable.from([bytes]), bytes.length, (name) => files.push(name)).next()
  t.same(files, ['dump.sql'])
})

t.test('an archive that a restore would refuse fails the backup', async (t) => {
  await t.rejects(stored(file('a')), /ends too early/)
  await t.rejects(stored([Buffer.alloc(2_000, 'insert into')]), /damaged/)
  await t.rejects(stored([...file('../a'), archiveEnd]), /outside/)
  await t.rejects(stored([...file('a'), archiveEnd, ...file('b'), archiveEnd]), /goes on after/)
  await t.rejects(stored([rootHeader, archiveEnd]), /empty/)
  t.same(await restored(await stored([rootHeader, archiveEnd], [{ ...volumeRoot, holds: 'nothing' }])), ['. 70 750'])
})

t.test('a command must print something, stay within its size, and exit with 0', async (t) => {
  const run = (...responses: TaskResponse[]) =>
    text(
      atMost(
        5,
        'five bytes',
        commandOutput(new ManualClock(), 1_000, () => Readable.from(responses)),
      ),
    )
  t.equal(await run(output('stderr', 'note'), output('stdout', 'rows'), exit(0)), 'rows')
  await t.rejects(run(output('stdout', 'rows'), output('stderr', 'no\naccess\n'), exit(2)), /exited with code 2: no access$/)
  await t.rejects(run(output('stdout', ''), output('stderr', 'note'), exit(0)), /printed nothing/)
  await t.rejects(run(output('stdout', 'many rows'), exit(0)), /exceeds five bytes/)
  await t.rejects(run(output('stdout', 'rows')), { code: 'ERR_SKEIN_BUSY' })
})

t.test('an empty gzip file from a failed dump fails the backup', async (t) => {
  const run = (dump: string) => {
    const bytes = [...gzipSync(dump)].map((byte): TaskResponse => ({ type: 'output', stream: 'stdout', data: Buffer.of(byte) }))
    return buffer(
      commandOutput(new ManualClock(), 1_000, () => Readable.from([output('stderr', 'no access'), ...bytes, exit(0)])),
    )
  }
  await t.rejects(run(''), /printed an empty gzip file: no access/)
  t.same(await run('a'), gzipSync('a'))
})

t.test('only time spent waiting for the command counts towards its timeout, not time spent on a stalled target', async (t) => {
  const [clock, signals] = [new ManualClock(), [] as AbortSignal[]]
  const chunks = commandOutput(clock, 1_000, async function* (over) {
    for (signals.push(over); ; clock.advance(400)) yield output('stdout', 'rows')
  })
  for (let count = 0; count < 3; count++) {
    t.equal((await chunks.next()).done, false)
    clock.advance(600_000)
  }
  await t.rejects(chunks.next(), { code: 'ERR_SKEIN_PRECONDITION', message: /within its timeout of 1 s/ })
  t.same([signals[0]?.aborted, clock.pending], [true, 0])
})

// A marker is a file name, such as PG_VERSION, that identifies a database's directory.
t.test("an archive's topmost database marker is reported with its place in the volume", async (t) => {
  const markers: string[] = []
  const accented = Buffer.from('dätä/PG_VERSION').toString('latin1')
  const parts = ['base/1/PG_VERSION', accented, 'base/2/PG_VERSION', 'MANIFEST-1', 'PG_VERSION.old'].flatMap(file)
  const listener = { onWarning() {}, onMarker: (path: string) => void markers.push(path) }
  await buffer(storedArchive(Readable.from([...parts, archiveEnd]), [volumeRoot, { ...volumeRoot, path: 'pg' }], 0, listener))
  t.equal(markers.at(-1), 'pg/dätä/PG_VERSION')
})

t.test('a silent command is stopped before its timeout, and output on stderr keeps it going', async (t) => {
  const clock = new ManualClock()
  async function* responses(): AsyncGenerator<TaskResponse> {
    for (let count = 0; count < 5; count++, clock.advance(900)) yield output('stderr', `step ${count};`)
    clock.advance(101)
    await new Promise(() => {})
  }
  // The overall timeout is 60 s, and the limit without any output is 1 s.
  await t.rejects(text(commandOutput(clock, 60_000, responses, 1_000)), /printed nothing for 1 s, so it was stopped: .*step 4/)
})
