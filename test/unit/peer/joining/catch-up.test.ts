import t from 'tap'
import { describeCatchUp } from '../../../../lib/peer/joining/catch-up.js'

t.test('a starting manager says how far the snapshot has come', async (t) => {
  const transfer = { peer: 1, direction: 'in', index: 9, sizeBytes: 80 * 2 ** 20, doneBytes: 20 * 2 ** 20 } as const
  t.equal(describeCatchUp([transfer], false), "it is receiving the cluster's state from the leader: 20 MiB of 80 MiB")
  t.match(describeCatchUp([], true), /loading/)
  t.equal(describeCatchUp([], false), undefined)
})
