import t from 'tap'
import { mayRemoveVoter, planRoles, type RolesStep, type RolesView } from '../../../../../lib/control/manager/members/roles.js'
import type { ConfState } from '../../../../../lib/raft/core/state.js'

const conf = (voters: readonly number[], learners: readonly number[] = []): ConfState => ({
  voters,
  votersOutgoing: [],
  learners,
  learnersNext: [],
  autoLeave: false,
})
/** By default every voter is reachable. */
const view = (part: Partial<RolesView>): RolesView => ({
  self: 1,
  conf: conf([1]),
  wanted: [{ raftId: 1, node: 'a' }],
  leaving: [],
  responsive: new Set(part.conf?.voters),
  ...part,
})
/** A membership change: `v` makes the node a voter, `l` makes it a learner, and `r` removes it. */
const change = (type: 'v' | 'l' | 'r', nodeId: number): RolesStep => ({ type: 'change', changes: [{ type, nodeId }] })
const wanted = (...ids: number[]) => ids.map((raftId) => ({ raftId, node: `n${raftId}` }))

t.test('a new manager is a learner before it votes', async (t) => {
  t.same(planRoles(view({ wanted: wanted(1, 2) })), change('l', 2))
})

t.test('a member whose record is gone leaves before another joins', async (t) => {
  t.same(planRoles(view({ conf: conf([1, 2, 3]), wanted: wanted(1, 2, 4) })), change('r', 3))
})

t.test('the leader never plans its own removal', async (t) => {
  t.equal(planRoles(view({ conf: conf([1, 2]), wanted: wanted(2) })), undefined)
})

t.test('a voter may be removed only if a majority of the remaining voters is responsive', async (t) => {
  t.ok(mayRemoveVoter(conf([1, 2, 3]), new Set([1, 2]), 3), 'the dead third of three')
  t.notOk(mayRemoveVoter(conf([1, 2, 3]), new Set([1, 2]), 2), 'a live voter while another voter is dead')
  t.notOk(mayRemoveVoter(conf([1]), new Set([1]), 1), 'the last one')
})

t.test('while too few voters respond, no member is removed but a new manager is still added', async (t) => {
  const losing = { conf: conf([1, 2, 3]), wanted: wanted(1, 2), responsive: new Set([1, 3]) }
  t.equal(planRoles(view(losing)), undefined, 'of the two that stay only the leader answers')
  t.same(planRoles(view({ ...losing, wanted: wanted(1, 2, 4) })), change('l', 4))
  t.same(planRoles(view({ ...losing, responsive: new Set([1, 2]) })), change('r', 3), 'a dead voter may be removed')
})

t.test('a demoted manager leaves Raft before its record changes, and is not added again', async (t) => {
  const leaving = wanted(2)
  t.equal(planRoles(view({ conf: conf([1, 2, 3]), wanted: wanted(1, 3), leaving })), undefined, 'it first loses its vote')
  t.same(planRoles(view({ conf: conf([1, 3]), wanted: wanted(1, 3), leaving })), { type: 'release', member: leaving[0] })
  t.same(planRoles(view({ conf: conf([1], [2]), wanted: wanted(1), leaving })), change('r', 2))
})
