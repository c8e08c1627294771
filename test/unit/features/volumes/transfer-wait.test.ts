/** Tests how a client that waits for a volume move detects that the task has failed on the new node. */
import t from 'tap'
import { transfersOver } from '../../../../lib/features/volumes/transfers.js'

/** Waits for a move whose deadline has passed after the manager's first response. */
function waitFor(response: object) {
  const transfer = { kind: 'move', volumes: ['data'], from: 'a', to: 'b', phase: 'starting', failedTask: 'x.1.1', ...response }
  let nowMs = 0
  const calls = { call: async () => transfer, clock: { now: () => 1_000 * nowMs++ } }
  return transfersOver(calls as never).move('data', 'b', { wait: true, deadlineMs: 1_000 })
}

t.test('a failed task ends the wait by its code', async (t) => {
  await t.rejects(waitFor({ reason: 'reworded', cause: { code: 'task-failed' } }), /is on b now, but reworded/)
})

t.test('an unknown cause code does not count as success', async (t) => {
  await t.rejects(waitFor({ reason: 'something new', cause: { code: 'newer' } }), { code: 'ERR_SKEIN_TIMEOUT' })
})
