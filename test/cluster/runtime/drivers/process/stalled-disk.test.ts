/**
 * Tests that the process driver can stop a task while disk operations hang. Once the disk is marked as stalled, `DiskWaits` stops
 * waiting for them.
 */
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import t from 'tap'
import { DiskWaits } from '../../../../../lib/runtime/drivers/disk-waits.js'
import { processDriver } from '../../../../../lib/runtime/drivers/index.js'
import { assigned } from '../task.js'

t.test('a process reports its exit although its cleanup waits for the disk', async (t) => {
  const { signal } = new AbortController()
  const driver = processDriver({ dir: t.testdir() })
  const unit = await driver.prepare(assigned({ command: ['sleep', '60'] }), signal)
  await unit.start(signal, () => {})
  const [{ rm }, repaired] = [fs, Promise.withResolvers<void>()]
  fs.rm = (...args) => repaired.promise.then(() => rm(...args))
  syncBuiltinESMExports()
  const stopped = unit.stop(1_000)
  await unit.programExited
  unit.setDiskStalled?.(true)
  await stopped
  t.match(await unit.wait(), { code: 143 })
  repaired.resolve()
  await unit.remove()
  await driver.close?.()
})

t.test('a process can be stopped while its start waits for the disk', async (t) => {
  const { signal } = new AbortController()
  const driver = processDriver({ dir: t.testdir() })
  const unit = await driver.prepare(assigned({ command: ['sleep', '60'] }), signal)
  const [{ writeFile }, hangs, repaired] = [fs, Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  fs.writeFile = (...args) => {
    hangs.resolve()
    return repaired.promise.then(() => writeFile(...args))
  }
  syncBuiltinESMExports()
  const started = unit.start(signal, () => {})
  await hangs.promise
  fs.writeFile = writeFile
  syncBuiltinESMExports()
  const stopped = unit.stop(1_000)
  await unit.programExited
  repaired.resolve()
  await Promise.all([started, stopped])
  t.match(await unit.wait(), { code: 143 })
  await unit.remove()
  await driver.close?.()
})

t.test('disk operations are awaited again once the disk recovers', async (t) => {
  const [disk, work] = [new DiskWaits(), Promise.withResolvers<string>()]
  disk.setStalled(true)
  t.equal(await disk.unlessStalled(work.promise), undefined)
  t.equal(await disk.unlessStalled(Promise.resolve('ready')), 'ready')
  disk.setStalled(false)
  setImmediate(() => work.resolve('done'))
  t.equal(await disk.unlessStalled(work.promise), 'done')
})
