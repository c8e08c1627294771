/**
 * Tests `mustStay`, which keeps a stopping manager in Raft while other stopping processes still need a quorum to finish their
 * queue jobs or cron jobs.
 */
import t from 'tap'
import { mustStay, type StopQuorumView } from '../../../../lib/peer/stopping/keep-quorum.js'

/**
 * Builds the view of the stopping voter `a`. `others` lists the states of voters b, c and so on: `up`, `stopping` or `gone`.
 * `busy` lists the processes that are running a job, with `!` after those that have announced their stop.
 */
function viewOf(others: string, busy: string, more: Partial<StopQuorumView> = {}): StopQuorumView {
  const states = ['stopping', ...others.split(' ').filter(Boolean)]
  return {
    self: 'a',
    // Whether it removes itself from the voters, so that a smaller majority is enough afterwards.
    leavesForGood: false,
    // Whether its stop has only just begun, so that others may not have announced theirs yet.
    isEarly: false,
    voters: states.map((state, at) => ({
      node: 'abcde'.charAt(at),
      isPresent: state !== 'gone',
      isStopping: state === 'stopping',
    })),
    busy: busy.split(' ').map((name) => ({ node: name.replace('!', ''), hasAnnounced: name.endsWith('!') })),
    ...more,
  }
}

t.test('a voter stays only if its exit would break a quorum that another stopping process needs', async (t) => {
  const cases: readonly (readonly [string, StopQuorumView, boolean])[] = [
    ['two voters remain', viewOf('up up', 'client!'), false],
    ['the others stop too', viewOf('stopping stopping', 'c!'), true],
    ['one is gone', viewOf('gone up', 'client!'), true],
    ['a busy voter remains while it works', viewOf('up stopping', 'c!'), false],
    ['nobody has announced a stop', viewOf('gone up', 'c client'), false],
    ['an announcement may be on its way', viewOf('gone up', 'c', { isEarly: true }), true],
    ['the quorum is already lost', viewOf('gone gone', 'client!'), false],
    ['the only voter', viewOf('', 'client!'), true],
    ['only its own work is left', viewOf('', 'a!'), false],
    ['a learner', viewOf('stopping stopping', 'c!', { self: 'z' }), false],
    ['one of two', viewOf('up', 'b!'), true],
    ['one of two that removes itself', viewOf('up', 'b!', { leavesForGood: true }), false],
    ['three of five remain', viewOf('up up up stopping', 'client!'), false],
    ['two of five remain', viewOf('up up gone stopping', 'client!'), true],
  ]
  for (const [name, view, stays] of cases) t.equal(mustStay(view), stays, name)
})
