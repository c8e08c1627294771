/**
 * Tests heartbeat timing and `WorkerSessions`, the leader's record of each worker's registration, last heartbeat (`beat`) and
 * broken connection (link). An "expected" node is in the cluster but has not registered with this leader. Numeric arguments are
 * times in milliseconds.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { beatPeriodMs, graceMs, provenDeadMs } from '../../../../lib/control/dispatcher/heartbeat.js'
import { WorkerSessions } from '../../../../lib/control/dispatcher/sessions.js'

const settings = { heartbeatMs: 1000, graceFactor: 3, pauseToleranceMs: 30_000 }
const make = (): WorkerSessions => new WorkerSessions(seededRandom(1))

t.test('heartbeat intervals are jittered, and never exceed heartbeatMs', async (t) => {
  await fc.assert(
    fc.property(fc.integer(), fc.integer({ min: 10, max: 60_000 }), (seed, heartbeatMs) => {
      const period = beatPeriodMs({ heartbeatMs }, seededRandom(seed))
      return period >= Math.floor(heartbeatMs * 0.75) && period <= heartbeatMs
    }),
  )
  const random = seededRandom(3)
  t.ok(new Set(Array.from({ length: 20 }, () => beatPeriodMs(settings, random))).size > 10)
})

t.test('the time until a process counts as dead depends on how its link ended', async (t) => {
  // A refused or reset connection allows 1 s to reconnect, or one heartbeat interval if that is shorter. A clean close allows one
  // interval. A connection that timed out (`silent`) or that this side ended (`local`) proves nothing.
  t.equal(provenDeadMs('refused', settings), 1000)
  t.equal(provenDeadMs('reset', { heartbeatMs: 5000 }), 1000)
  t.equal(provenDeadMs('reset', { heartbeatMs: 200 }), 200)
  t.equal(provenDeadMs('closed', { heartbeatMs: 5000 }), 5000)
  t.equal(provenDeadMs('silent', settings), undefined)
  t.equal(provenDeadMs('local', settings), undefined)
  t.equal(graceMs(settings), 3000)
})

t.test('a new session makes the former one invalid', async (t) => {
  const sessions = make()
  const first = sessions.register('a', 0)
  const second = sessions.register('a', 10)
  t.not(first, second)
  t.equal(sessions.holds('a', first), false)
  t.equal(sessions.beat('a', first, 20), false)
  t.equal(sessions.beat('a', second, 20), true)
  t.equal(sessions.beat('b', second, 20), false, 'a session belongs to one node')
})

t.test('a node is expected until it registers, and expecting a registered node changes nothing', async (t) => {
  const sessions = make()
  sessions.expect('a', 0)
  sessions.register('b', 1000)
  sessions.expect('b', 2000)
  t.match(sessions.liveness('a'), { session: 'expected', heardMs: 0 })
  t.match(sessions.liveness('b'), { session: 'registered', heardMs: 1000 })
  sessions.forget('b')
  t.equal(sessions.liveness('b'), undefined)
})

t.test('the earliest of the strongest link failures counts, until the node makes contact', async (t) => {
  const sessions = make()
  const session = sessions.register('a', 0)
  const ended = () => sessions.liveness('a')?.ended
  // From weakest to strongest evidence of a crash: `silent` (timed out), `closed`, `reset`, `refused`. `confirm` records that the
  // node's host then refused a new connection.
  sessions.linkDown('a', 'closed', 10)
  sessions.linkDown('a', 'reset', 20)
  sessions.linkDown('a', 'reset', 30)
  sessions.linkDown('a', 'silent', 40)
  t.same(ended(), { evidence: 'reset', atMs: 20, isConfirmed: false })
  sessions.beat('a', session, 50)
  t.equal(ended(), undefined, 'a heartbeat over another connection clears the failure')
  sessions.linkDown('a', 'reset', 60)
  sessions.linkUp('a')
  t.equal(ended(), undefined)
  t.equal(sessions.liveness('a')?.heardMs, 50, 'reconnecting is not a heartbeat')
  sessions.linkDown('stranger', 'reset', 900)
  sessions.confirm('stranger')
  sessions.linkDown('a', 'reset', 70)
  sessions.confirm('a')
  t.match(ended(), { atMs: 70, isConfirmed: true })
  sessions.linkDown('a', 'refused', 80)
  t.match(ended(), { atMs: 80, isConfirmed: true }, 'a refusal needs no confirmation')
})

t.test('a closed link is no evidence against a worker that is looking for the leader', async (t) => {
  const sessions = make()
  sessions.expect('a', 0)
  sessions.linkDown('a', 'closed', 10)
  t.equal(sessions.liveness('a')?.ended, undefined)
  sessions.linkDown('a', 'reset', 10)
  t.same(
    sessions.liveness('a')?.ended,
    { evidence: 'reset', atMs: 10, isConfirmed: false },
    'a reset connection still counts as evidence',
  )
})

t.test('a failed registration leaves the node expected', async (t) => {
  const sessions = make()
  const session = sessions.register('a', 0)
  sessions.withdraw('a', session, 100)
  t.match(sessions.liveness('a'), { session: 'expected', heardMs: 100 })
  const next = sessions.register('a', 200)
  sessions.withdraw('a', session, 300)
  t.equal(sessions.holds('a', next), true, 'a late withdrawal does not touch the next session')
})

t.test('a delayed heartbeat from before the link ended does not clear the link failure', async (t) => {
  const sessions = new WorkerSessions(seededRandom(1))
  const session = sessions.register('a', 0)
  sessions.linkDown('a', 'reset', 1_000)
  t.equal(sessions.beat('a', session, 950), true, 'the heartbeat is still accepted')
  t.match(sessions.liveness('a'), { heardMs: 950, ended: { evidence: 'reset' } })
  sessions.beat('a', session, 1_040)
  t.same(sessions.liveness('a'), { session: 'registered', heardMs: 1_040, silentFromMs: 1_040, ended: undefined })
  sessions.beat('a', session, 1_020)
  t.equal(sessions.liveness('a')?.heardMs, 1_040, 'heartbeats on two paths may arrive in either order')
})
