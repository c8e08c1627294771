/**
 * Tests that scheduled work which hangs raises an alert ("problem"), although no execution has failed. `pass(ms)` advances
 * virtual time, and the fake `sleep` command never exits by itself.
 */
import { once } from 'node:events'
import t from 'tap'
import { pass, startPeer } from '../../support.js'

t.test(
  'a cron callback that blocks its schedule, and a job that is always replaced before it finishes, are reported',
  async (t) => {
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
  },
)
