/** Tests that the error for a wrong option leads to a call that does what was meant, as when an app is ported from BullMQ. */
import t from 'tap'
import { open } from './support.js'

const refusal = (message: RegExp) => ({ code: 'ERR_SKEIN_INVALID_OPTION', message })

t.test("a job's option in the options of the call is not mistaken for deadlineMs", async (t) => {
  const { queue } = await open()
  for (const option of ['timeoutMs', 'group']) {
    const options = { [option]: 1 }
    await t.rejects(queue.schedule('a', 'x', { everyMs: 1_000, ...options }), refusal(new RegExp(`{ job: { ${option} } }$`)))
    await t.rejects(queue.addMany([{ data: 'x' }], options), refusal(new RegExp(`{ data, ${option} }$`)))
  }
})

t.test("BullMQ's options are answered with skein's", async (t) => {
  const { queue } = await open()
  for (const [given, meant] of Object.entries({ jobId: 'id', attempts: 'attemptsMax', delay: 'delayMs', backoff: 'backoffMs' }))
    await t.rejects(queue.add('x', { [given]: 1 }), refusal(new RegExp(`did you mean ${meant}\\?`)))
  for (const [given, meant] of Object.entries({ pattern: 'cron', tz: 'timezone', limit: 'runsMax', every: 'everyMs' }))
    await t.rejects(queue.schedule('a', 'x', { [given]: 1 } as never), refusal(new RegExp(`did you mean ${meant}\\?`)))
})

t.test("BullMQ's add(name, data) is told that a job has no name", async (t) => {
  const { queue } = await open()
  await t.rejects(queue.add('welcome', { to: 'ada' } as object), refusal(/a job has no name/))
  await t.rejects(queue.add('text', { id: 'a', dealyMs: 1 } as object), refusal(/did you mean delayMs/))
})
