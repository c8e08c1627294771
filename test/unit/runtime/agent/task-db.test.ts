/**
 * Tests `TaskDb`, in which a node's agent stores its tasks and their states across restarts. `hasForgotten` means that rows were
 * lost or damaged, so a task may have started without a record. `filled()` clears it once the leader has sent the complete task
 * list.
 */
import t from 'tap'
import { makeKey } from '../../../../lib/base/storage/keyspace.js'
import { LevelStorage } from '../../../../lib/base/storage/level-storage.js'
import { MemoryStorage } from '../../../../lib/base/storage/memory-storage.js'
import { encode } from '../../../../lib/base/wire/codec.js'
import { type StoredTask, TaskDb } from '../../../../lib/runtime/agent/stored/task-db.js'
import { aTask } from './fakes.js'

const row = (id: string): StoredTask => ({ task: aTask(id), report: { id, state: 'running', message: 'started' } })

t.test('a row is read back as it was written, including undefined fields', async (t) => {
  const db = new TaskDb(new MemoryStorage())
  const full: StoredTask = {
    task: {
      ...aTask('b.1.1'),
      hasSlotVolumes: true,
      spec: {
        ...aTask('b.1.1').spec,
        workingDir: '/srv',
        limit: { cpuNanos: 5, memoryBytes: 6 },
        options: { any: ['thing', 1, null] },
      },
    },
    report: { id: 'b.1.1', state: 'failed', message: 'exited with code 3', exitCode: 3 },
  }
  await db.write({ put: [row('a.1.1'), full] })
  t.strictSame(await db.load(), [row('a.1.1'), full])
})

t.test('the last write of a row counts, and a removed one is gone', async (t) => {
  const db = new TaskDb(new MemoryStorage())
  await db.write({ put: [row('a.1.1'), row('b.1.1')] })
  await db.write({
    put: [{ ...row('a.1.1'), report: { id: 'a.1.1', state: 'complete', message: 'finished', exitCode: 0 } }],
    remove: ['b.1.1'],
  })
  t.match(await db.load(), [{ report: { state: 'complete', exitCode: 0 } }])
})

t.test('rows of others in the same storage are left alone', async (t) => {
  const storage = new MemoryStorage()
  await storage.batch([{ type: 'put', key: makeKey('agent', 'taskx'), value: encode('other') }], { sync: false })
  const db = new TaskDb(storage)
  await db.write({ put: [row('a.1.1')] })
  t.equal((await db.load()).length, 1)
})

t.test('an unreadable row is removed, and all other tasks count as started until a complete assignment arrives', async (t) => {
  const storage = new MemoryStorage()
  const assigned: StoredTask = { task: aTask('b.1.1'), report: { id: 'b.1.1', state: 'assigned', message: 'assigned' } }
  const ended: StoredTask = { task: aTask('c.1.1'), report: { id: 'c.1.1', state: 'complete', message: 'finished' } }
  for (const value of [
    encode({ task: aTask('a.1.1') }),
    encode({ task: { ...aTask('a.1.1'), desired: 'sideways' } }),
    Uint8Array.of(0xc1),
  ]) {
    await new TaskDb(storage).write({ put: [row('a.1.1'), assigned, ended] })
    await storage.batch([{ type: 'put', key: makeKey('agent', 'task', 'a.1.1'), value }], { sync: false })
    for (const start of ['first', 'second']) {
      const db = new TaskDb(storage)
      t.match(await db.load(), [{ report: { state: 'starting' } }, { report: { state: 'complete' } }], start)
      t.ok(db.hasForgotten, start)
    }
    const db = new TaskDb(storage)
    await db.load()
    await db.write({ put: [row('d.1.1')] })
    await db.filled()
    t.notOk(db.hasForgotten)
    const again = new TaskDb(storage)
    t.equal((await again.load()).length, 3)
    t.notOk(again.hasForgotten)
    await again.write({ remove: ['d.1.1'] })
  }
})

t.test(
  'rows that were lost, or put back to an older state, are noticed by their digest, and a lost digest by the rows',
  async (t) => {
    const storage = new MemoryStorage()
    const before = new TaskDb(storage)
    await before.load()
    await before.write({ put: [row('a.1.1'), row('b.1.1')] })
    const key = makeKey('agent', 'task', 'a.1.1')
    const older = await storage.get(key)
    // A checksum over all task rows, which is stored with them.
    const digest = makeKey('agent', 'digest')
    await before.write({ put: [{ ...row('a.1.1'), report: { id: 'a.1.1', state: 'failed', message: 'x' } }] })
    const newer = await storage.get(key)
    if (older === undefined || newer === undefined) throw new Error('no row')
    const detectsLoss = async (): Promise<boolean> => {
      const copy = new MemoryStorage()
      for await (const { key, value } of storage.range({})) await copy.batch([{ type: 'put', key, value }], { sync: false })
      const db = new TaskDb(copy)
      await db.load()
      return db.hasForgotten
    }
    t.notOk(await detectsLoss())
    await storage.batch([{ type: 'put', key, value: older }], { sync: false })
    t.ok(await detectsLoss())
    await storage.batch([{ type: 'delete', key }], { sync: false })
    t.ok(await detectsLoss())
    await storage.batch([{ type: 'put', key, value: newer }], { sync: false })
    t.notOk(await detectsLoss())
    await storage.batch([{ type: 'delete', key: digest }], { sync: false })
    t.ok(await detectsLoss())
  },
)

t.test('rows from an earlier release without a digest count as intact', async (t) => {
  const storage = new MemoryStorage()
  await storage.batch([{ type: 'put', key: makeKey('agent', 'task', 'a.1.1'), value: encode(row('a.1.1')) }], { sync: false })
  const db = new TaskDb(storage)
  t.strictSame(await db.load(), [row('a.1.1')])
  t.notOk(db.hasForgotten)
})

t.test('rows survive closing and reopening LevelDB', async (t) => {
  const dir = t.testdir()
  const before = new TaskDb(await LevelStorage.open(dir))
  await before.write({ put: [row('a.1.1')] })
  await before.close()
  const after = new TaskDb(await LevelStorage.open(dir))
  t.strictSame(await after.load(), [row('a.1.1')])
  await after.close()
})
