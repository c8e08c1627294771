/**
 * Tests `ownRecordGone`, with which a manager that is waiting for a leader asks other managers whether the cluster still has its
 * node record.
 */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import type { LinkPool } from '../../../../lib/overlay/transport/index.js'
import { ownRecordGone } from '../../../../lib/peer/joining/check-own-record.js'

t.test('a manager that waits for a leader asks only managers whether its node record is gone', async (t) => {
  const clock = new ManualClock()
  const roles = new Map([['ma', 'worker']])
  const requests: string[] = []
  const gone = ownRecordGone({
    node: 'me',
    clock,
    random: seededRandom(1),
    signal: new AbortController().signal,
    pool: {
      get links() {
        return [...roles].map(([node, role]) => ({ identity: { node, role } }))
      },
    } as unknown as LinkPool,
    forward: async (manager) => {
      requests.push(manager)
      throw new SkeinError('ERR_SKEIN_NOT_FOUND', 'there is no such node', { kind: 'node', ref: 'me' })
    },
    known: () => undefined,
  })
  clock.advance(5_000)
  await new Promise((resolve) => setImmediate(resolve))
  t.same(requests, [], 'a former manager is not asked')
  roles.set('mb', 'manager')
  clock.advance(5_000)
  t.match(await gone, { code: 'ERR_SKEIN_NOT_FOUND', message: /has no record of it/ })
  t.same(requests, ['mb'])
})
