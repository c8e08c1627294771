/**
 * Tests the rule that decides who votes. A row lists the managers, the oldest first, and their Raft ids count from 1. In a word,
 * `*` is a vote, and the letter is the state: `r` runs, `n` is a newcomer, `s` is stopping, and `a` is absent. A capital letter has
 * no directory. Manager 1 leads, unless another is marked with `!`.
 */
import * as fc from 'fast-check'
import t from 'tap'
import {
  type Candidate,
  chooseVoters,
  type Electorate,
  isHeldBack,
  planVotes,
} from '../../../../../lib/control/manager/members/votes.js'
import { mostConservative, type VotingRule } from '../../../../../lib/model/nodes/voting.js'

const states = { r: 'running', n: 'running', s: 'stopping', a: 'absent' } as const

function parse(row: string, rule: VotingRule = 'auto', expect?: number): { view: Electorate; leader: number } {
  const words = row.split(' ')
  const managers = words.map(([letter = ''], at): Candidate => {
    const isNew = letter === 'n'
    const state = states[letter.toLowerCase() as keyof typeof states]
    return { raftId: at + 1, state, mayReturn: letter >= 'a', startedAtMs: at + (isNew ? 60_000 : 0), isSteady: !isNew }
  })
  const voters = words.flatMap((word, at) => (word.includes('*') ? [at + 1] : []))
  return {
    view: { rule, expect, voters, managers, trialMs: 10_000 },
    leader: words.findIndex((word) => word.includes('!')) + 1 || 1,
  }
}

/** Follows the plan to its end. `+2` promotes manager 2, `-2` demotes it, and `>2` makes it the leader. `+2+3` is one step. */
function play(
  { view, leader }: ReturnType<typeof parse>,
  onStep?: (view: Electorate) => void,
): { steps: string; view: Electorate } {
  const steps: string[] = []
  for (
    let step = planVotes(view, chooseVoters(view), leader);
    step && steps.length < 40;
    step = planVotes(view, chooseVoters(view), leader)
  ) {
    if (step.type === 'hand-over') leader = step.to
    if (step.type !== 'change') {
      steps.push(`>${leader}`)
      continue
    }
    steps.push(step.changes.map(({ type, nodeId }) => `${type === 'v' ? '+' : '-'}${nodeId}`).join(''))
    for (const { type, nodeId } of step.changes)
      view = { ...view, voters: type === 'v' ? [...view.voters, nodeId] : view.voters.filter((id) => id !== nodeId) }
    onStep?.(view)
  }
  return { steps: steps.join(' '), view }
}

t.test('the managers that have run longest vote, in an odd number', async (t) => {
  const rows: [name: string, managers: string, steps: string][] = [
    ['two have one voter', 'r* r', ''],
    ['two that bootstrapped together too', 'r* r*', '-2'],
    ['three have three', 'r* r r', '+2+3'],
    ['four have three', 'r* r* r* r', ''],
    ['an older standby replaces a younger voter', 'r* r* r r*', '+3 -4'],
    ['a manager with a directory comes before an older one without', 'R* r', '+2 >2 -1'],
    ['once it is steady', 'R* n', ''],
    ['one newcomer of three votes', 'r* r n', '+2+3'],
    ['two do not', 'r* n n', ''],
    ['a full surge gets two of five votes', 'r* r* r* n n n', '+4 +5'],
    ['instances that start together are no newcomers', 'n* n n', '+2+3'],
    ['a stopping voter goes after its successor has come', 'r* r* s* r', '+4 -3'],
    ['a dead voter goes first', 'r* r* a* r', '-3 +4'],
    ['without a standby, the voters shrink to one', 'r* r* s*', '-3-2'],
    ['the quorum needs neither a newcomer nor a stopping voter meanwhile', 'r* n* s*', '-2-3'],
    ['a leader that is one of the two hands over first', 'r* r*! s*', '>1 -3-2'],
    ['one voter grows to five by way of three', 'r* r r r r', '+2+3 +4 +5'],
    ['after a crash, the dead one goes first', 'r* r* a*', '-3 -2'],
    ['a leader hands over before it loses its vote', 's* r', '+2 >2 -1'],
    ['the youngest leader too', 'r* r*! a*', '-3 >1 -2'],
    ['managers that stop together keep their votes', 's* s* s*', ''],
    ['nothing changes without a quorum', 'r* a* a*', ''],
  ]
  for (const [name, managers, steps] of rows) t.equal(play(parse(managers)).steps, steps, name)
})

t.test('a leader counts as the oldest if that one is unfit to take over', async (t) => {
  const rows: [name: string, managers: string, steps: string][] = [
    ['it becomes the only voter', 'r* r*! s*', '-3-1'],
    ['the youngest of the others loses its vote', 'r* r* r* r*!', '-3'],
    ['not if it is stopping', 'r* s*! r*', '>1 -2-3'],
    ['nor if only the other has a directory', 'r* R*!', '>1 -2'],
  ]
  for (const [name, managers, steps] of rows) {
    const { view, leader } = parse(managers)
    t.equal(play({ view: { ...view, incumbent: leader }, leader }).steps, steps, name)
  }
})

t.test('under a fixed rule, an absent manager keeps its vote until a standby takes it', async (t) => {
  const rows: [name: string, managers: string, rule: VotingRule, expect: number | undefined, steps: string][] = [
    ['all vote, also in an even number', 'r* n', 'all', undefined, '+2'],
    ['servers keep their votes', 'r* r* s* a* r', 'all', undefined, '+5'],
    ['unless they have no directory', 'r* r* A*', 'all', undefined, '-3'],
    ['with expect, down to that number', 'r* r* r* a* s*', 'all', 3, '-4 -5'],
    ['and to three at least', 'r* r* a*', 'all', 2, ''],
    ['a single server hands over to its replacement', 's* r*', 3, 1, '>2 -1'],
    ['three of five vote', 'r* n n n n', 3, undefined, '+2 +3'],
    ['without a standby', 'r* r* s*', 3, undefined, ''],
    ['with one', 'r* r* a* n', 3, undefined, '-3 +4'],
    ['one standby for two absent voters', 'r* r* r* s* a* r', 5, undefined, '-5 +6'],
  ]
  for (const [name, managers, rule, expect, steps] of rows) t.equal(play(parse(managers, rule, expect)).steps, steps, name)
  t.strictSame(
    [mostConservative(['auto', 'auto']), mostConservative([3, 'auto', 5]), mostConservative([5, 'all'])],
    ['auto', 5, 'all'],
  )
})

t.test('while votes are held back from newcomers, only the oldest majority starts', async (t) => {
  const held = (row: string, rule?: VotingRule) =>
    row.split(' ').flatMap((_, at) => (isHeldBack(parse(row, rule).view, at + 1) ? [at + 1] : []))
  t.strictSame([held('r* n n'), held('r* n n n n'), held('r* r* r* n'), held('r* n n', 1)], [[3], [4, 5], [], []])
})

t.test('from any start with a quorum, every step keeps it, and the plan ends at the chosen voters', async () => {
  const word = fc.tuple(fc.constantFrom(...'rrnsaAS'), fc.constantFrom('', '*')).map((parts) => parts.join(''))
  const rule = fc.constantFrom<VotingRule>('auto', 'auto', 'all', 1, 3, 4)
  const hasQuorum = ({ voters, managers }: Electorate): boolean =>
    managers.filter(({ raftId, state }) => state !== 'absent' && voters.includes(raftId)).length * 2 > voters.length
  await fc.assert(
    fc.property(fc.constantFrom('r*', 's*'), fc.array(word, { maxLength: 8 }), rule, (first, rest, rule) => {
      const start = parse([first, ...rest].join(' '), rule)
      fc.pre(hasQuorum(start.view))
      let isSafe = true
      const { view } = play(start, (each) => (isSafe &&= hasQuorum(each)))
      // A stopping voter stays if the absent ones that keep their votes would otherwise be too many.
      const isComplete = chooseVoters(view).toSorted().join() === view.voters.toSorted().join()
      return isSafe && (isComplete || (rule !== 'auto' && !hasQuorum({ ...view, voters: chooseVoters(view) })))
    }),
    { numRuns: 3_000, seed: 11 },
  )
})
