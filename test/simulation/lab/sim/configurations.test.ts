/**
 * Tests the Raft simulator's helpers for membership configurations. A joint configuration has two halves during a change: the new
 * `voters` and the old `votersOutgoing`.
 */
import t from 'tap'
import { configFault, configText, hasQuorum, quorumsIntersect } from '../../../../lib/lab/sim/configurations.js'

const none = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
const among =
  (...nodes: readonly number[]) =>
  (node: number): boolean =>
    nodes.includes(node)

t.test('a joint configuration decides only with a majority of both halves', (t) => {
  const joint = { ...none, voters: [1, 2, 3], votersOutgoing: [3, 4, 5] }
  t.ok(hasQuorum(joint, among(1, 3, 4)))
  t.notOk(hasQuorum(joint, among(1, 2, 3)))
  t.notOk(hasQuorum(joint, among(3, 4, 5)))
  t.notOk(hasQuorum({ ...none, voters: [1, 2] }, among(1)))
  t.notOk(
    hasQuorum(none, () => true),
    'a configuration without voters has no quorum',
  )
  t.end()
})

t.test('quorums overlap when one voter changes or the configuration is joint, but not when two change at once', (t) => {
  const three = { ...none, voters: [1, 2, 3] }
  t.ok(quorumsIntersect(three, { ...none, voters: [1, 2, 3, 4] }))
  t.ok(quorumsIntersect(three, { ...none, voters: [1, 2] }))
  t.notOk(quorumsIntersect(three, { ...none, voters: [1, 4, 5] }))
  t.notOk(quorumsIntersect(three, { ...none, voters: [1, 2, 3, 4, 5] }))
  t.ok(quorumsIntersect(three, { ...none, voters: [4, 5, 6], votersOutgoing: [1, 2, 3] }))
  t.end()
})

t.test('a configuration is invalid if a learner votes, or if it auto-leaves without being joint', (t) => {
  t.equal(configFault({ ...none, voters: [1], learners: [2] }), undefined)
  t.match(configFault({ ...none, voters: [1], learners: [1] }), /learner and voter/)
  t.match(configFault({ ...none, voters: [1], votersOutgoing: [2], learnersNext: [3] }), /no outgoing voter/)
  t.match(configFault({ ...none, voters: [1], autoLeave: true }), /not joint/)
  t.match(configFault(none), /no voter/)
  t.equal(configText({ ...none, voters: [2, 1], learners: [3] }), '(1,2) learn(3)')
  t.end()
})
