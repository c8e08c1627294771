import t from 'tap'
import { legacyServiceText, serviceReasonOf } from '../../../../lib/model/legacy-text/service.js'
import { isAlreadyRebalancing } from '../../../../lib/model/tasks/rebalance.js'

t.test('the texts of 0.6.0 translate in both directions', async (t) => {
  for (const [code, text] of [
    ['rollout-untried', 'waits until the service has a task that can try this version'],
    ['schedule-suspended', 'the schedule is suspended, so later times are skipped too'],
    ['already-rebalancing', 'a rebalance is under way'],
  ] as const) {
    t.strictSame(serviceReasonOf(text), { code })
    t.equal(legacyServiceText({ code }), text)
  }
  for (const text of [undefined, '', 'no node is ready']) t.equal(serviceReasonOf(text), undefined)
})

t.test('a running rebalance is recognised by its code, or by the text of an older manager', async (t) => {
  const plan = { name: 'web', count: 0, moves: [], order: 'start-first' } as const
  t.ok(isAlreadyRebalancing({ ...plan, why: 'reworded', reason: { code: 'already-rebalancing' } }))
  t.ok(isAlreadyRebalancing({ ...plan, why: 'a rebalance is under way' }))
  t.notOk(isAlreadyRebalancing(plan))
})
