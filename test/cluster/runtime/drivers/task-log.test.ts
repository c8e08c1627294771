/**
 * Tests `TaskLog`, the rotating log of one task's output, both in memory and in files, and `LineSplitter`, which splits that
 * output into lines of bounded length.
 */
import { appendFileSync, mkdirSync, readdirSync, rmdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import t from 'tap'
import type { LogOptions, UnitLogLine } from '../../../../lib/model/tasks/task-io.js'
import { LineSplitter, lineBytesMax } from '../../../../lib/runtime/drivers/line-splitter.js'
import { TaskLog } from '../../../../lib/runtime/drivers/task-log.js'

const bytes = (text: string): Uint8Array => Buffer.from(text)
/** A whole line as `LineSplitter` returns it. */
const lineOf = (text: string): Uint8Array => bytes(`${text}\n`)
const bytesMax = 2 * lineBytesMax

t.test('lines come out the same however the bytes are cut into chunks', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.string({ unit: 'grapheme', maxLength: 20 })),
      fc.array(fc.integer({ min: 1, max: 7 })),
      (texts, cuts) => {
        const lines = texts.map((text) => text.replaceAll('\n', ' '))
        const full = bytes(lines.map((line) => `${line}\n`).join(''))
        const splitter = new LineSplitter()
        const found: Uint8Array[] = []
        for (let from = 0, i = 0; from < full.length; i++) {
          const size = cuts[i % Math.max(1, cuts.length)] ?? full.length
          found.push(...splitter.push(full.subarray(from, from + size)))
          from += size
        }
        found.push(...splitter.end())
        return found.map((line) => Buffer.from(line).toString()).join('') === lines.map((line) => `${line}\n`).join('')
      },
    ),
  )
})

t.test('a long line is cut, without cutting a character, and without losing a byte', async (t) => {
  for (const character of ['x', 'é', '✓', '🧶']) {
    const text = character.repeat(50_000)
    const splitter = new LineSplitter()
    const lines = [...splitter.push(bytes(text)), ...splitter.end()]
    t.equal(lines.map((line) => Buffer.from(line).toString()).join(''), `${text}\n`)
    t.ok(
      lines.every((line) => line.length <= lineBytesMax + 1),
      `lines of ${character} are bounded`,
    )
  }
})

t.test('only the unfinished end of a long line is buffered', async (t) => {
  const splitter = new LineSplitter()
  for (let i = 0; i < 100; i++) t.ok(splitter.push(new Uint8Array(64 * 1024).fill(0x61)).length >= 3)
  t.ok((splitter.end()[0]?.length ?? 0) <= lineBytesMax + 1)
})

t.test('invalid UTF-8 is kept as raw bytes, together with readable text', async (t) => {
  const bad = Uint8Array.from([0x61, 0xff, 0xfe, 0x80])
  const many = new Uint8Array(50_000).fill(0x80)
  const splitter = new LineSplitter()
  const taskLog = new TaskLog({ bytesMax: 4 * bytesMax, filesMax: 2 })
  taskLog.append('stdout', splitter.push(Buffer.concat([bad, bytes('\nnext\n'), many])))
  taskLog.append('stdout', splitter.end())
  const lines: UnitLogLine[] = []
  for await (const line of taskLog.read()) lines.push(line)
  t.match(lines[0], { text: 'a\ufffd\ufffd\ufffd', bytes: bad })
  t.equal(lines[0]?.continues, undefined)
  t.equal(lines[1]?.text, 'next')
  t.equal(lines[1]?.bytes, undefined, 'absent unless needed')
  const pieces = lines.slice(2)
  t.same(Buffer.concat(pieces.map(({ bytes }) => bytes ?? new Uint8Array())), Buffer.from(many))
  t.same(
    pieces.map(({ continues }) => continues),
    [true, true, true, undefined],
    'all pieces of a long line but the last have the continues flag',
  )
})

for (const storage of ['memory', 'files'] as const) {
  const make = (t: { testdir(): string }, filesMax = 2): TaskLog =>
    new TaskLog({ dir: storage === 'files' ? t.testdir() : undefined, bytesMax, filesMax })

  t.test(`${storage}: what is kept is always the newest lines, whole and in order, within the bound`, async (t) => {
    await fc.assert(
      fc.property(
        fc.array(fc.array(fc.integer({ min: 0, max: 3000 }), { maxLength: 20 }), { maxLength: 30 }),
        async (batches) => {
          const taskLog = make(t)
          const all: string[] = []
          for (const sizes of batches) {
            const lines = sizes.map((size) => `${all.length + size}:`.padEnd(size, 'x'))
            all.push(...lines)
            await taskLog.append('stdout', lines.map(lineOf))
          }
          const retained = await texts(taskLog)
          await taskLog.remove()
          const retainedBytes = retained.reduce((sum, line) => sum + line.length, 0)
          // Lines that fit in one file must all be kept. 40 bytes allow for each line's timestamp and stream name.
          const mustKeepAll = all.reduce((sum, line) => sum + line.length + 40, 0) <= bytesMax
          return (
            retained.join('\n') === all.slice(all.length - retained.length).join('\n') &&
            retainedBytes <= 2 * bytesMax &&
            (retained.length === all.length || !mustKeepAll)
          )
        },
      ),
      { numRuns: storage === 'files' ? 30 : 100 },
    )
  })

  t.test(`${storage}: a follower sees each line once, across rotation, and ends with the log`, async (t) => {
    const taskLog = make(t, 100)
    const followed = texts(taskLog, { follow: true })
    const written: string[] = []
    for (let i = 0; i < 200; i++) {
      written.push(`${i} `.padEnd(1000, '.'))
      await taskLog.append(i % 2 === 0 ? 'stdout' : 'stderr', [lineOf(written[i] ?? '')])
      if (i % 50 === 0) await new Promise((resolve) => setImmediate(resolve))
    }
    await taskLog.close()
    t.same(await followed, written)
  })

  t.test(`${storage}: a tail goes on where it ended`, async (t) => {
    const taskLog = make(t)
    for (const text of ['1', '2', '3', '4']) await taskLog.append('stdout', [lineOf(text)])
    const lines = taskLog.read({ tail: 2, follow: true })
    t.equal((await lines.next()).value?.text, '3')
    await taskLog.append('stdout', [lineOf('5')])
    t.equal((await lines.next()).value?.text, '4')
    t.equal((await lines.next()).value?.text, '5')
    await taskLog.close()
    t.equal((await lines.next()).done, true)
  })

  t.test(`${storage}: a follower overtaken by rotation gets a notice of missing lines`, async (t) => {
    const taskLog = make(t)
    const lines = taskLog.read({ follow: true })
    await taskLog.append('stdout', [lineOf('first')])
    t.equal((await lines.next()).value?.text, 'first')
    for (let i = 0; i < 200; i++) await taskLog.append('stdout', [lineOf(`${i} `.padEnd(1000, '.'))])
    t.match((await lines.next()).value, { stream: 'stderr', text: /lines are missing here/ })
    await taskLog.close()
    const rest: string[] = []
    for await (const line of lines) rest.push(line.text)
    t.match(rest.at(-1), /^199 /)
  })

  t.test(`${storage}: after its end a log takes no more lines`, async (t) => {
    const taskLog = make(t)
    await taskLog.append('stdout', [lineOf('in time')])
    await taskLog.close()
    await taskLog.append('stdout', [lineOf('too late')])
    t.same(await texts(taskLog), ['in time'])
    await taskLog.remove()
    t.same(await texts(taskLog), [])
  })
}

t.test('files: never more files than asked for, none longer than asked for', async (t) => {
  const dir = t.testdir()
  const taskLog = new TaskLog({ dir, bytesMax, filesMax: 3 })
  for (let i = 0; i < 50; i++) await taskLog.append('stdout', Array(7).fill(lineOf('x'.repeat(1000))))
  await taskLog.close()
  await new Promise((resolve) => setImmediate(resolve))
  const files = readdirSync(dir)
  t.ok(files.length >= 3, 'rotation happened')
  for (const file of files) t.ok(statSync(join(dir, file)).size <= bytesMax, file)
  await taskLog.remove()
})

t.test('files: a line that cannot be written is counted, and the ones after it are kept', async (t) => {
  const dir = t.testdir()
  mkdirSync(join(dir, '1.log'))
  const taskLog = new TaskLog({ dir, bytesMax, filesMax: 2 })
  await taskLog.append('stdout', [lineOf('lost'), lineOf('lost too')])
  t.equal(taskLog.linesLost, 2)
  t.match(taskLog.lossReason, /EISDIR/)
  t.same(await texts(taskLog), [])
  rmdirSync(join(dir, '1.log'))
  await taskLog.append('stdout', [lineOf('kept')])
  t.same(await texts(taskLog), ['kept'])
  t.equal(taskLog.linesLost, 2)
  await taskLog.close()
})

t.test("files: a killed process's log is read up to its last whole line, and continues in a new file", async (t) => {
  const dir = t.testdir()
  const first = new TaskLog({ dir, bytesMax, filesMax: 3 })
  t.teardown(() => first.close())
  await first.append('stdout', [lineOf('x'.repeat(bytesMax - 40))])
  await first.append('stdout', [lineOf('last')])
  for (const torn of ['2030-01-31T12:00:00.000Z stdout half a li', '\0'.repeat(5_000)]) {
    appendFileSync(join(dir, '2.log'), torn)
    const next = await TaskLog.reopen({ dir, bytesMax, filesMax: 3 })
    t.equal((await texts(next)).at(-1), 'last', 'without a torn line')
  }
  const again = await TaskLog.reopen({ dir, bytesMax, filesMax: 3 })
  t.teardown(() => again.close())
  await again.append('stdout', [lineOf('new')])
  t.same((await texts(again)).slice(-2), ['last', 'new'])
  t.same(readdirSync(dir).sort(), ['1.log', '2.log', '3.log'])
  for (const name of readdirSync(dir)) t.equal(statSync(join(dir, name)).mode & 0o777, 0o600)
  writeFileSync(join(dir, '5.log'), `${'\0'.repeat(100)}\n`)
  t.same(await texts(await TaskLog.reopen({ dir, bytesMax, filesMax: 3 })), [], 'a gap, and a block that a power cut left empty')
})

async function texts(taskLog: TaskLog, options: LogOptions = {}): Promise<string[]> {
  const found: UnitLogLine[] = []
  for await (const line of taskLog.read(options)) found.push(line)
  return found.map(({ text }) => text)
}

t.test('a reader without follow stops at the initial end of the log, however fast it grows', async (t) => {
  for (const tail of [undefined, 5]) {
    const log = new TaskLog({ bytesMax, filesMax: 2 })
    const write = async (): Promise<void> =>
      void (await log.append(
        'stdout',
        Array.from({ length: 200 }, () => lineOf('x'.repeat(200))),
      ))
    await write()
    let count = 0
    for await (const _ of log.read(tail === undefined ? {} : { tail })) {
      if (count++ % 50 === 0) await write()
      if (count > 5_000) break
    }
    t.ok(count < 1_000, `${count} lines`)
    await log.close()
  }
})
