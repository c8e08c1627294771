/** Tests a process driver that is used after its `close`, after its files were deleted, or on another driver's directory. */
import { existsSync, rmSync } from 'node:fs'
import t, { type Test } from 'tap'
import type { RuntimeDriver } from '../../../../../lib/runtime/drivers/driver.js'
import { processDriver } from '../../../../../lib/runtime/drivers/index.js'
import { isTmpfs, sharedMemory } from '../../../../../lib/runtime/drivers/process/task-files.js'
import { assigned } from '../task.js'

const { signal } = new AbortController()
const needsTmpfs = { skip: !isTmpfs(sharedMemory) && 'needs /dev/shm' }

/** Starts a task that prints its driver's mark through /dev/stdout, and keeps running. */
async function startTask(t: Test, driver: RuntimeDriver, id: string) {
  const command = ['sh', '-c', 'echo $SKEIN_GUARD > /dev/stdout; exec sleep 600']
  const unit = await driver.prepare(assigned({ command }, { id }), signal)
  t.teardown(() => unit.stop(0))
  await unit.start(signal)
  for await (const { text } of unit.logs({ follow: true })) return { unit, text }
  throw new Error('the task printed nothing')
}

t.test('a driver that is used again has a guardian again', needsTmpfs, async (t) => {
  const driver = processDriver()
  await driver.close?.()
  const { unit, text } = await startTask(t, driver, 'web.1')
  await driver.close?.()
  t.equal((await unit.wait()).code, 137)
  t.notOk(existsSync(`${sharedMemory}/skein-${text}`))
})

t.test("a task can open /dev/stdout after a logout has deleted the driver's directory", needsTmpfs, async (t) => {
  const driver = processDriver()
  t.teardown(() => driver.close?.())
  const { text: mark } = await startTask(t, driver, 'web.1')
  rmSync(`${sharedMemory}/skein-${mark}`, { recursive: true })
  t.equal((await startTask(t, driver, 'web.2')).text, mark)
})

t.test('a directory is refused while the tasks of another driver run in it', needsTmpfs, async (t) => {
  const dir = t.testdir()
  const [first, second] = [processDriver({ dir }), processDriver({ dir })]
  t.teardown(() => Promise.all([first.close?.(), second.close?.()]))
  await first.recover?.([])
  await second.recover?.([])
  const { unit } = await startTask(t, first, 'web.1')
  await second.close?.()
  await t.rejects(async () => second.recover?.([]), { code: 'ERR_SKEIN_DIR_IN_USE', message: /own dir/, detail: { dir } })
  await unit.stop(5_000)
  t.equal((await unit.wait()).code, 143, 'the task was not killed')
  await t.resolves(async () => second.recover?.([]))
})
