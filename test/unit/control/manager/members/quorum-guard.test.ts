/** Tests the checks that refuse to promote, demote or remove a node when that cannot work or would lose the quorum. */
import t from 'tap'
import { checkDemotable, checkPromotable, checkRemovable } from '../../../../../lib/control/manager/members/quorum-guard.js'
import type { Node } from '../../../../../lib/model/nodes/node.js'

const node = (more: Partial<Node>): Node =>
  ({ id: 'x', name: 'x', role: 'manager', state: 'ready', address: 'a:1', ...more }) as Node
/** Takes the voters' Raft ids, followed by the ids of those that are reachable. The leader's node id is `leads`. */
const view = (voters: readonly number[], ...reachable: number[]) => ({
  leader: 'leads',
  conf: { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
  reachable: new Set(reachable),
  hasStandby: false,
})
const rejection = (action: () => void): unknown => {
  try {
    action()
    return undefined
  } catch (error) {
    return error
  }
}

t.test('a refused demotion reports the remaining, reachable and required voters', async (t) => {
  t.equal(
    rejection(() => checkDemotable(node({ raftId: 3 }), view([1, 2, 3], 1, 2))),
    undefined,
    'an unreachable voter may be demoted',
  )
  t.match(
    rejection(() => checkDemotable(node({ raftId: 2 }), view([1, 2, 3], 1, 2))),
    {
      code: 'ERR_SKEIN_PRECONDITION',
      message: /of the 2 voters that stay only 1 respond, and 2 are needed; bring a manager back/,
    },
  )
  t.match(
    rejection(() => checkDemotable(node({ raftId: 1 }), view([1], 1))),
    { message: /only voter; promote another/ },
  )
  t.equal(
    rejection(() => checkDemotable(node({ raftId: 1 }), { ...view([1], 1), hasStandby: true })),
    undefined,
    'a standby takes the only vote',
  )
  t.equal(
    rejection(() => checkDemotable(node({ raftId: 9 }), view([1], 1))),
    undefined,
    'a non-voter does not affect the quorum',
  )
  t.equal(
    rejection(() => checkDemotable(node({ role: 'worker', raftId: undefined }), view([1], 1))),
    undefined,
    'nor does a worker',
  )
})

t.test('a node that is down or outbound-only cannot be promoted', async (t) => {
  const worker = node({ role: 'worker' })
  // The second argument is the cluster's feature level, which the node's release must support. An outbound-only node has no
  // address.
  t.equal(
    rejection(() => checkPromotable(worker, 4)),
    undefined,
  )
  t.match(
    rejection(() => checkPromotable({ ...worker, state: 'down' }, 4)),
    { code: 'ERR_SKEIN_PRECONDITION', message: /down/ },
  )
  t.match(
    rejection(() => checkPromotable({ ...worker, address: '' }, 4)),
    {
      code: 'ERR_SKEIN_PRECONDITION',
      message: /listen/,
    },
  )
})

t.test("a worker whose release is below the cluster's level cannot be promoted", async (t) => {
  const old = node({ role: 'worker', description: { software: { version: '0.10.0', level: 10 } } as Node['description'] })
  t.doesNotThrow(() => checkPromotable(old, 3))
  t.throws(() => checkPromotable(old, 11), { code: 'ERR_SKEIN_PRECONDITION', message: /release 0.10.0.*upgrade it first/ })
})

t.test('removal is refused for the leader and if it would lose the quorum', async (t) => {
  t.match(
    rejection(() => checkRemovable(node({ id: 'leads', raftId: 1 }), view([1, 2, 3], 1, 2, 3))),
    { message: /is the leader/ },
  )
  t.match(
    rejection(() => checkRemovable(node({ raftId: 2 }), view([1, 2, 3], 1, 2))),
    { message: /quorum/ },
  )
  t.equal(
    rejection(() => checkRemovable(node({ raftId: 2 }), view([1, 2, 3], 1, 3))),
    undefined,
  )
})
