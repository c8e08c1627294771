/**
 * Tests the `elections` problem, the built-in alert for six leader failovers within an hour. A fake Raft node reports its roles
 * to `recordFailovers`, which writes to an in-memory store. A planned handover skips the pre-vote, so a win counts as a failover
 * only if the node had a leader and then became a `pre-candidate`. In an event, `leader: 0` means that none is known.
 */
import t from 'tap'
import { recordFailovers } from '../../../../lib/features/problems/failovers.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { BenchCluster } from '../../control/orchestrator/bench-cluster.js'
import { findAll, problemContextOf } from './problem-context.js'

/** Starts a manager six times, and takes it through these roles to the leadership. */
function afterSixElections(roles: string): BenchCluster {
  const cluster = new BenchCluster()
  for (let count = 0; count < 6; count++)
    recordFailovers({
      node: 'm1',
      raft: {
        observe(listener: (event: object) => void) {
          for (const role of roles.split(' ')) listener({ type: 'role', role, leader: role.endsWith('candidate') ? 0 : 1 })
        },
      },
      observeLeader: (listener: (leader: string) => void) => listener('m1'),
      store: { view: () => cluster.tables, submit: async (ops: readonly Op[]) => cluster.apply(...ops) },
    } as never)
  return cluster
}

const isListed = (cluster: BenchCluster, laterMs = 0) =>
  findAll(problemContextOf(cluster, { nowMs: cluster.nowMs + laterMs })).some(({ id }) => id === 'elections')

t.test('only elections after the loss of a leader count, for an hour', async (t) => {
  const failover = 'follower pre-candidate candidate leader'
  t.same(
    [0, 3_599_000, 3_600_000].map((ms) => isListed(afterSixElections(failover), ms)),
    [true, true, false],
  )
  t.notOk(isListed(afterSixElections('follower candidate leader')), 'a handover')
  t.notOk(isListed(afterSixElections('follower pre-candidate follower candidate leader')), 'a handover after a lost pre-vote')
  t.notOk(isListed(afterSixElections('pre-candidate candidate leader')), 'a start')
})
