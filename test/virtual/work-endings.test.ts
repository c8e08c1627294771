import t from 'tap'
import { pause } from '../../lib/base/pause.js'
import { createQueue } from '../../lib/features/queues/index.js'
import type { Place } from '../cluster/places.js'
import { clock, eventually, pass, startCluster } from './support.js'
import { testEndings } from './work-endings.js'

t.setTimeout(120_000)
// `work-endings-all` has the whole table.
testEndings(t, 'manager', ['stop of all'])

t.test('a manager waits only for an announced stop that needs its vote, and only for its own timeoutMs', async (t) => {
  const { managers, client } = await startCluster(t)
  const [m1, m2, m3] = managers as [Place, Place, Place]
  let isRunning = false
  createQueue(m3.peer, 'long').work(async ({ signal }) => {
    isRunning = true
    await pause(clock, 3_600_000, signal)
    isRunning = false
  })
  await createQueue(client, 'long').add(1)
  await eventually('the job runs', async () => isRunning)
  const busy = m3.stop()
  await m1.stop()
  t.ok(isRunning, 'the first manager has left at once, because a quorum remains')
  let hasLeft = false
  const second = m2.peer.stop({ timeoutMs: 10_000 }).then(() => (hasLeft = true))
  await pass(8_000)
  t.notOk(hasLeft, 'the second stays')
  await pass(8_000)
  t.ok(hasLeft, 'until its own time is over')
  await Promise.all([second, busy])

  await Promise.all(managers.map((each) => each.start()))
  const worker = createQueue(client, 'long').work(({ signal }) => pause(clock, 3_600_000, signal).then(() => (isRunning = false)))
  await eventually('the client has the job', async () => (await client.queues.jobs('long')).items[0]?.node?.startsWith('client'))
  isRunning = true
  await Promise.all(managers.map((each) => each.stop()))
  t.ok(isRunning, 'no manager waits for a worker that is not stopping')
  await worker.stop({ timeoutMs: 0 })
})
