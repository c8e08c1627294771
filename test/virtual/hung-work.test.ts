/** Scheduled work that hangs is listed, although no run has failed. */
import { once } from 'node:events'
import t from 'tap'
import { pass, startPeer } from './support.js'

t.test('a cron run that blocks its schedule, and a job whose runs are all replaced', async (t) => {
  const peer = await startPeer(t, {})
  peer.cron('report', '* * * * *', async ({ signal }) => void (await once(signal, 'abort')))
  const mode = { job: {}, schedule: { cron: '* * * * *', overlap: 'replace' } } as const
  await peer.services.create({ name: 'sync', task: { command: ['sleep'] }, mode })
  await pass(200_000)
  await peer.problems()
  await pass(100_000)
  t.same(
    (await peer.problems()).items.map(({ title }) => title),
    ['Job sync never finishes', 'Schedule report misses its times'],
  )
})
