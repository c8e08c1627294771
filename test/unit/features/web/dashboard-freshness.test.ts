/** Tests what the dashboard says when its data may be out of date. */
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { type Connection, freshnessOf } from '../../../../lib/features/web/dashboard/freshness.js'
import { readFailureText } from '../../../../lib/features/web/dashboard/read-failure.js'

const led = { id: 'c', via: 'a', leader: 'a', term: 1, voters: 3, reachable: 3, mayLose: 1 }
const electing = { ...led, leader: undefined, reachable: 2 }
const alone = { ...electing, reachable: 1 }
const fault = (id: string) => ({ id, why: 'no manager responds' })

t.test('the page is live only with a connection, a leader and every table', async (t) => {
  const rows: readonly (readonly [Partial<Connection>, state: string, isStatusCurrent: boolean, why?: string])[] = [
    [{}, 'live', true],
    [{ status: undefined }, 'connecting', false],
    [{ isCatchingUp: true }, 'connecting', false],
    [{ status: electing }, 'out of date', true, 'No leader: an election is in progress.'],
    [{ status: alone, faults: [fault('queues')] }, 'out of date', true, 'No leader.'],
    [{ faults: [fault('queues')] }, 'out of date', true, 'Cannot read the queues: no manager responds.'],
    [
      { status: electing, faults: [fault('nodes'), fault('status')] },
      'out of date',
      false,
      'Cannot read the cluster’s state: no manager responds.',
    ],
    [{ status: electing, isLost: true }, 'out of date', false, 'The dashboard’s server is not responding. Reconnecting.'],
  ]
  for (const [change, state, isStatusCurrent, why] of rows)
    t.strictSame(freshnessOf({ isLost: false, isCatchingUp: false, faults: [], status: led, ...change }), {
      state,
      why,
      isStatusCurrent,
    })
})

t.test('an outage is described without the client’s methods and deadlines', async (t) => {
  for (const [error, text] of [
    [new SkeinError('ERR_SKEIN_NO_QUORUM', 'queues.jobs refused', { voters: 3, reachable: 1 }), 'no leader responds'],
    [new SkeinError('ERR_SKEIN_UNREACHABLE', 'no peer responded within 1 ms', { address: 'a' }), 'no manager responds'],
    [new SkeinError('ERR_SKEIN_TIMEOUT', 'within 1 ms', { what: 'status', timeoutMs: 1 }), 'the cluster did not respond in time'],
    [new Error('something else'), 'something else'],
  ] as const)
    t.equal(readFailureText(error), text)
})
