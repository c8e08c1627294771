/** Tests which dead job retention deletes next. Logs from before the feature level must replay with the earlier default. */
import t from 'tap'
import { levelFor } from '../../../../lib/model/capabilities.js'
import { nextToDrop } from '../../../../lib/protocol/store/resources/queue/queries.js'

function drops(level: number, dead: number, settings = {}): boolean {
  const queues = { record: () => ({ settings }), index: () => ({ first: () => ({ id: 'oldest' }), count: () => dead }) }
  return nextToDrop({ cluster: { level }, queues } as never, 'mail') !== undefined
}

t.test('dead jobs are deleted only beyond keepDead, or beyond 10,000 below the feature level', async (t) => {
  const level = levelFor('lastingDeadJobs')
  t.same([drops(level, 900_000), drops(level, 6, { keepDead: 5 })], [false, true])
  t.same([drops(level - 1, 10_000), drops(level - 1, 10_001)], [false, true])
})
