/**
 * Tests the in-memory and LevelDB implementations of the key-value `Storage` interface, including crashes and damaged files.
 * `testStorage` is the conformance suite that both must pass.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import * as fc from 'fast-check'
import t from 'tap'
import { diskFull } from '../../../../lib/base/storage/disk-full.js'
import { emptiedKey } from '../../../../lib/base/storage/emptied.js'
import { LevelStorage } from '../../../../lib/base/storage/level-storage.js'
import { MemoryStorage } from '../../../../lib/base/storage/memory-storage.js'
import type { Storage, Write } from '../../../../lib/base/storage/storage.js'
import { testStorage } from '../../../../lib/lab/testing/storage-suite.js'

let made = 0
const freshDir = (dir: string): string => join(dir, `level-${made++}`)

t.test('both implementations pass the conformance suite', async (t) => {
  const dir = t.testdir()
  await testStorage(t, { name: 'memory', open: async () => new MemoryStorage() })
  await testStorage(t, { name: 'level', open: () => LevelStorage.open(freshDir(dir)) })
})

t.test('LevelDB and memory storage hold the same data after any batches', async (t) => {
  const level = await LevelStorage.open(join(t.testdir(), 'db'))
  const key = fc.uint8Array({ maxLength: 3 })
  const write: fc.Arbitrary<Write> = fc.oneof(
    fc.record({
      type: fc.constant('put' as const),
      key: key.filter(({ length }) => length > 0),
      value: fc.uint8Array({ maxLength: 3 }),
    }),
    fc.record({ type: fc.constant('delete' as const), key: key.filter(({ length }) => length > 0) }),
  )
  const memory = new MemoryStorage()
  await fc.assert(
    fc.property(fc.array(write, { maxLength: 20 }), key, key, async (writes, gte, lt) => {
      await level.batch(writes, { sync: false })
      await memory.batch(writes, { sync: false })
      t.equal(await dump(level, gte, lt), await dump(memory, gte, lt))
    }),
    { numRuns: 100 },
  )
  await level.close()
})

t.test('what was written is there after opening again', async (t) => {
  const dir = join(t.testdir(), 'a', 'b')
  const before = await LevelStorage.open(dir)
  await before.batch([{ type: 'put', key: Uint8Array.of(1), value: Uint8Array.of(2) }], { sync: true })
  await before.close()
  const after = await LevelStorage.open(dir)
  t.strictSame(await after.get(Uint8Array.of(1)), Uint8Array.of(2))
  await after.close()
})

t.test('every acknowledged batch survives kill -9 of the writer, synced or not', async (t) => {
  const dir = join(t.testdir(), 'db')
  const writer = spawn(process.execPath, [fileURLToPath(new URL('./writer.js', import.meta.url)), dir], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(() => writer.kill('SIGKILL'))
  let reported = ''
  for await (const chunk of writer.stdout) {
    reported += String(chunk)
    if (reported.split('\n').length > 200) writer.kill('SIGKILL')
  }
  const acknowledged = reported.split('\n').slice(0, -1).map(Number)
  const storage = await LevelStorage.open(dir)
  const found = new Set<number>()
  for await (const { key } of storage.range({})) found.add(Buffer.from(key).readUInt32BE())
  await storage.close()
  t.ok(acknowledged.length >= 200)
  t.strictSame(
    acknowledged.filter((number) => !found.has(number)),
    [],
    'nothing acknowledged is missing',
  )
})

t.test('a directory held by another process is ERR_SKEIN_DIR_IN_USE', async (t) => {
  const dir = join(t.testdir(), 'db')
  const holder = spawn(process.execPath, [fileURLToPath(new URL('./writer.js', import.meta.url)), dir], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(() => holder.kill('SIGKILL'))
  await once(holder.stdout, 'data')
  await t.rejects(LevelStorage.open(dir), { code: 'ERR_SKEIN_DIR_IN_USE', detail: { dir }, message: dir })
  holder.kill('SIGKILL')
  await once(holder, 'exit')
  await (await LevelStorage.open(dir)).close()
})

t.test('a path that cannot be a directory fails with ERR_SKEIN_DIR_UNUSABLE and is named in the error', async (t) => {
  const dir = t.testdir({ file: 'not a directory' })
  for (const unusable of [join(dir, 'file'), join(dir, 'file', 'below'), '/proc/skein-test/db']) {
    await t.rejects(LevelStorage.open(unusable), { code: 'ERR_SKEIN_DIR_UNUSABLE', detail: { dir: unusable } })
  }
})

t.test('a damaged database is refused, not emptied', async (t) => {
  const dir = join(t.testdir(), 'db')
  await (await LevelStorage.open(dir)).close()
  writeFileSync(join(dir, 'CURRENT'), 'no such manifest\n')
  await t.rejects(LevelStorage.open(dir), { code: /ERR_SKEIN_(CORRUPT|DIR_UNUSABLE)/ })
})

t.test('with whenDamaged: empty, a damaged database is emptied and stays marked until its owner clears the mark', async (t) => {
  const dir = join(t.testdir(), 'db')
  const key = Uint8Array.of(1)
  await (await LevelStorage.open(dir, { whenDamaged: 'empty' })).close()
  const before = await LevelStorage.open(dir, { whenDamaged: 'empty' })
  t.equal(await before.get(emptiedKey), undefined, 'one that was never written has lost nothing')
  await before.batch([{ type: 'put', key, value: key }], { sync: true })
  await before.close()
  for (const damage of [
    () => writeFileSync(join(dir, 'CURRENT'), 'no such manifest\n'),
    () => rmSync(join(dir, 'CURRENT')),
    () => {
      for (const name of readdirSync(dir)) if (/ldb|log$/.test(name)) truncateSync(join(dir, name), 0)
    },
  ]) {
    damage()
    const storage = await LevelStorage.open(dir, { whenDamaged: 'empty' })
    t.same([await storage.get(key), (await storage.get(emptiedKey))?.length], [undefined, 0])
    await t.rejects(
      LevelStorage.open(dir, { whenDamaged: 'empty' }),
      { code: 'ERR_SKEIN_DIR_IN_USE' },
      'a database that is in use is not emptied',
    )
    await storage.batch(
      [
        { type: 'delete', key: emptiedKey },
        { type: 'put', key, value: key },
      ],
      { sync: true },
    )
    await storage.close()
    const again = await LevelStorage.open(dir, { whenDamaged: 'empty' })
    t.same([(await again.get(key))?.length, await again.get(emptiedKey)], [1, undefined])
    await again.close()
  }
})

t.test('a full disk is recognized from both Node and LevelDB errors', (t) => {
  const rejected = Object.assign(new Error('ENOSPC: no space left on device, mkdir'), { code: 'ENOSPC' })
  const level = new Error('IO error: /data/db/000005.log: No space left on device')
  for (const error of [rejected, level])
    t.match(diskFull('/data/db', error), {
      code: 'ERR_SKEIN_STORAGE',
      message: '/data/db: the disk is full (ENOSPC): free some space',
    })
  t.equal(diskFull('/data/db', Object.assign(new Error('EACCES: permission denied'), { code: 'EACCES' })), undefined)
  t.end()
})

t.test('a truncated table file is reported as corruption, with the remedy', async (t) => {
  for (const left of [0, 0.5]) {
    const dir = freshDir(t.testdir())
    const key = Uint8Array.of(1)
    const before = await LevelStorage.open(dir)
    await before.batch([{ type: 'put', key, value: new Uint8Array(1_000) }], { sync: true })
    await before.close()
    await (await LevelStorage.open(dir)).close() // makes a table of the log
    const tables = readdirSync(dir).filter((name) => name.endsWith('.ldb'))
    t.equal(tables.length, 1)
    for (const name of tables) truncateSync(join(dir, name), Math.floor(statSync(join(dir, name)).size * left))
    const storage = await LevelStorage.open(dir)
    const damage = { code: 'ERR_SKEIN_CORRUPT', detail: { file: dir }, message: /is damaged: .*remove only this directory/ }
    await t.rejects(storage.get(key), damage)
    await t.rejects(dump(storage, key, Uint8Array.of(2)), damage)
    await storage.close()
  }
})

async function dump(storage: Storage, gte: Uint8Array, lt: Uint8Array): Promise<string> {
  const lines: string[] = []
  for await (const { key, value } of storage.range({ gte, lt }))
    lines.push(`${Buffer.from(key).toString('hex')}=${Buffer.from(value).toString('hex')}`)
  return lines.join(' ')
}
