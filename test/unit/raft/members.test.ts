/**
 * Tests `planMember`, with which a Raft leader refuses membership changes that would endanger the quorum. It returns a change
 * that makes a voter (`v`) or a learner (`l`), or removes a member (`r`).
 */
import t from 'tap'
import { type MembersView, planMember } from '../../../lib/raft/members.js'

/** A view in which the first `responsive` voters are reachable. */
function view(voters: readonly number[], responsive: number, self = 1): MembersView {
  const conf = { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  return {
    self,
    conf,
    progress: new Map(),
    reachable: (requested) => requested.filter((id) => voters.indexOf(id) < responsive).length,
  }
}

t.test('a voter is added only if the reachable voters remain a majority', async (t) => {
  const change = { type: 'v', nodeId: 7 }
  t.same(planMember('addVoter', 7, view([1, 2], 2)), change)
  t.same(planMember('addVoter', 7, view([1, 2, 3], 3)), change)
  t.throws(() => planMember('addVoter', 7, view([1, 2, 3], 2)), {
    code: 'ERR_SKEIN_CONF_CHANGE',
    message: /only 2 of the then 4 voters .* addLearner\(\) it first/,
  })
  // The id may be a typo, and every later commit would depend on it.
  t.throws(() => planMember('addVoter', 7, view([1], 1)), { code: 'ERR_SKEIN_CONF_CHANGE', message: /only 1 of the then 2/ })
})

t.test('a leader removes itself only if the others can elect under the old configuration', async (t) => {
  // The others may not learn that the removal has committed. So the reachable voters, without the leader, must be a majority of
  // the old voters.
  const cases: readonly [voters: readonly number[], responsive: number, isAllowed: boolean][] = [
    [[1], 1, false],
    [[1, 2], 2, false],
    [[1, 2, 3], 3, true],
    [[1, 2, 3], 2, false],
    [[1, 2, 3, 4], 4, true],
    [[1, 2, 3, 4], 3, false],
    [[1, 2, 3, 4, 5], 4, true],
  ]
  for (const [voters, responsive, isAllowed] of cases) {
    const plan = () => planMember('remove', 1, view(voters, responsive))
    const name = `${responsive} of ${voters.length}`
    if (isAllowed) t.same(plan(), { type: 'r', nodeId: 1 }, name)
    else t.throws(plan, { code: 'ERR_SKEIN_CONF_CHANGE' }, name)
  }
  t.same(
    planMember('remove', 1, view([1, 2, 3, 4], 3, 2)),
    { type: 'r', nodeId: 1 },
    'another leader may remove it, because that leader stays to inform the others',
  )
  t.same(planMember('demote', 1, view([1, 2], 2)), { type: 'l', nodeId: 1 }, 'a leader that stays a member can inform the others')
  t.throws(() => planMember('remove', 1, view([1, 2], 2)), { message: /transferLeadership\(\) first/ })
})
