/**
 * Tests `planVotes`, with which the leader decides which absent or stopping managers lose their Raft vote, and which are removed.
 * The floor is the number of voters to keep. The main rules:
 * - Above the floor, a voter that is stopping or lost is demoted to a learner. A responsive majority must always remain.
 * - A manager without a data directory cannot return, so it gives up its vote when it stops, even at the floor.
 * - Only such a manager is ever removed, once it is a lost learner that is replaced, long dead, or silent for a day.
 * - At the floor, a standby (a spare learner) is promoted first, so that the stopping voter can then be demoted.
 */
import t from 'tap'
import { pick, randomBelow, seededRandom } from '../../../../../lib/base/random.js'
import { type ObservedManager, planVotes, type VotesView, voterFloor } from '../../../../../lib/control/manager/members/votes.js'

/**
 * The words that describe a manager in the tables below. One that `died` refuses connections. `quiet` means briefly unresponsive,
 * `long` for long enough to count as lost, and `day` for a day. `missed` has not acknowledged the latest promotion, `memory` has
 * no data directory, and `replaced` means that another manager has joined since its last message.
 */
const traits = {
  up: {},
  stopping: { isStopping: true },
  stopped: { isStopping: true, hasStopped: true, isResponsive: false },
  quiet: { isResponsive: false },
  died: { isResponsive: false, hasDied: true },
  long: { isResponsive: false, silence: 'long' },
  day: { isResponsive: false, silence: 'day' },
  missed: { isResponsive: false, missedPromotion: true },
  behind: { isCaughtUp: false },
  memory: { isEphemeral: true },
  replaced: { successors: [2] },
} satisfies Record<string, Partial<ObservedManager>>

/** Each manager is a list of traits joined by `+`. Raft ids count from 1, voters first. */
function viewOf(voters: string, learners: string, floor: number | undefined, hasStandbys = false): VotesView {
  const [v, l] = [voters.split(' '), learners === '' ? [] : learners.split(' ')]
  const healthy = {
    isEphemeral: false,
    isResponsive: true,
    isCaughtUp: true,
    isStopping: false,
    hasStopped: false,
    hasDied: false,
    missedPromotion: false,
  }
  const managers = [...v, ...l].map((text, at): ObservedManager => {
    const own = text.split('+').map((word) => traits[word as keyof typeof traits])
    return Object.assign({ node: `n${at + 1}`, raftId: at + 1, ...healthy, silence: 'short', successors: [] }, ...own)
  })
  const ids = managers.map(({ raftId }) => raftId)
  const conf = {
    voters: ids.slice(0, v.length),
    learners: ids.slice(v.length),
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  }
  return { self: 0, isSingle: false, conf, managers, floor, hasStandbys }
}

function planned(view: VotesView): string {
  const step = planVotes(view)
  if (step?.type === 'change') return `${step.change.type === 'v' ? 'promote' : 'demote'} ${step.change.nodeId}`
  return step?.type === 'remove' ? `remove ${step.member.raftId}` : 'nothing'
}

t.test('the floor is the greater of `expect` and three, unless `managers` is set', async (t) => {
  // The arguments are the options `expect` (the number of managers expected at bootstrap) and `managers` (how many should vote).
  // Without `expect` there is no floor.
  const floors = [
    voterFloor(1, undefined),
    voterFloor(5, undefined),
    voterFloor(3, 1),
    voterFloor(3, 5),
    voterFloor(undefined, 3),
  ]
  t.strictSame(floors, [3, 5, 1, 5, undefined])
})

t.test('who loses a vote, and who is removed', async (t) => {
  // Columns: the expected step, the voters, the learners, the floor, and whether surplus managers are standbys.
  const table: readonly (readonly [string, ...Parameters<typeof viewOf>])[] = [
    ['demote 5', 'up up up up stopping', '', 3],
    ['nothing', 'up up up', 'stopping+quiet+memory+replaced', 3],
    ['remove 4', 'up up up', 'stopping+died+memory+replaced', 3],
    ['remove 4', 'up up up', 'stopping+long+memory', 3],
    ['demote 3', 'up up stopping stopping stopping', '', 3],
    ['nothing', 'up up stopping', 'stopped stopped', 3],
    ['nothing', 'up up up up stopping', '', 5],
    ['nothing', 'up up up up stopping', '', undefined],
    ['nothing', 'up up up quiet died', '', 3],
    ['demote 4', 'up up up long', '', 3],
    ['demote 4', 'up up stopping long', '', 3],
    ['nothing', 'up up long', '', 3],
    ['demote 4', 'up up stopping quiet quiet', '', 3],
    ['demote 4', 'up up up died+memory', '', 3],
    ['nothing', 'up up died+memory', '', 3],
    ['demote 3', 'up stopping+memory died+memory', '', 3],
    ['nothing', 'up stopping died+memory', '', 3],
    ['demote 4', 'up up up died+memory+replaced', '', undefined],
    ['nothing', 'up up up died+memory', '', undefined],
    ['nothing', 'up up up quiet+memory+replaced', '', 3],
    ['remove 4', 'up up up', 'died+memory+replaced', 3],
    ['remove 4', 'up up up', 'long+memory+replaced', 3],
    ['remove 4', 'up up up', 'died+long+memory', 3],
    ['remove 4', 'up up up', 'day+memory', 3],
    ['nothing', 'up up up', 'long+memory', 3],
    ['nothing', 'up up up', 'died+day+replaced', 3],
    ['demote 4', 'up up up missed', '', 3],
    ['nothing', 'up up missed', '', 3],
    ['demote 3', 'up up stopping+memory', '', 3],
    ['nothing', 'up quiet stopping+memory', '', 3],
    ['nothing', 'stopping+memory stopping+memory', '', 3],
    ['promote 6', 'up up stopping', 'stopping behind up', 3, true],
    ['nothing', 'up up up', 'up up', 3, true],
    ['nothing', 'up up stopping', 'up', undefined, true],
  ]
  for (const [step, ...info] of table) t.equal(planned(viewOf(...info)), step, info.join(' | '))
})

t.test('a stopping leader hands over only if it can then lose its vote', async (t) => {
  // The leader is the first voter. `isSingle` means a one-manager cluster (`expect: 1`), whose manager may pass its vote to its
  // only replacement despite the floor.
  const plan = (voters: string, isSingle: boolean) => planVotes({ ...viewOf(voters, '', 3), self: 1, isSingle })
  t.strictSame(plan('stopping behind up up', false), { type: 'hand-over', to: 3 })
  t.strictSame(plan('stopping up', true), { type: 'hand-over', to: 2 })
  t.equal(plan('stopping up', false), undefined)
  t.equal(plan('stopping up up', true), undefined)
  t.equal(plan('stopping stopping', true), undefined)
})

t.test('no step loses the majority, and a manager that can return is never removed, nor demoted below the floor', async (t) => {
  const random = seededRandom(5)
  const states = ['up', 'up', 'up', 'stopping', 'stopped', 'quiet', 'died', 'long', 'day', 'behind', 'missed']
  const some = (count: number): string[] =>
    Array.from(
      { length: count },
      () => `${pick(random, states)}${pick(random, ['', '+memory', '+memory+replaced', '+replaced'])}`,
    )
  const wrong: string[] = []
  for (let round = 0; round < 20_000; round++) {
    const info = [['up', ...some(randomBelow(random, 7))].join(' '), some(randomBelow(random, 3)).join(' ')] as const
    const view = viewOf(...info, pick(random, [undefined, 3, 5]), random() < 0.3)
    const [action, id] = planned(view).split(' ')
    const target = view.managers[Number(id) - 1]
    if (target === undefined) continue
    const after = view.managers.filter((each) =>
      each === target ? action === 'promote' : view.conf.voters.includes(each.raftId),
    )
    const isRight = {
      remove: target.isEphemeral && !target.isResponsive && view.conf.learners.includes(target.raftId),
      promote: target.isResponsive && target.isCaughtUp && !target.isStopping,
      demote:
        after.filter(({ isResponsive }) => isResponsive).length * 2 > after.length &&
        (target.isStopping || !target.isResponsive) &&
        (after.length >= (view.floor ?? Number.POSITIVE_INFINITY) || target.isEphemeral),
    }[action as string]
    if (isRight !== true) wrong.push(`${info.join(' | ')}: ${action} ${id}`)
  }
  t.strictSame(wrong.slice(0, 5), [])
})
