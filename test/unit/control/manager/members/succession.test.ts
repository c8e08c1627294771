/**
 * Tests `planSuccession`, which picks the next step for a leader that is leaving permanently. `staying` lists the managers that
 * remain, and `match` is the last log index that a member has acknowledged. A change of type `v` adds a voter, and `l` a learner.
 */
import t from 'tap'
import { planSuccession, type SuccessionView } from '../../../../../lib/control/manager/members/succession.js'

const conf = (voters: readonly number[], learners: readonly number[] = []) => ({
  voters,
  learners,
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
})
const caughtUp = { match: 100, recentActive: true }
const view = (input: Partial<SuccessionView>): SuccessionView => ({
  self: 1,
  conf: conf([1, 2, 3]),
  commitIndex: 100,
  progress: new Map([
    [2, { match: 90, recentActive: true }],
    [3, caughtUp],
  ]),
  responsive: new Set([1, 2, 3]),
  staying: [
    { raftId: 2, node: 'b' },
    { raftId: 3, node: 'c' },
  ],
  ...input,
})

t.test('a departing leader hands over to a remaining voter, promoting a manager first if necessary', (t) => {
  const [two, three] = view({}).staying as [SuccessionView['staying'][0], SuccessionView['staying'][0]]
  const rows: [name: string, input: Partial<SuccessionView>, step: unknown][] = [
    ['to the voter with the longest log', {}, { type: 'hand-over', to: 3 }],
    ['not to one that stops as well', { staying: [two] }, { type: 'hand-over', to: 2 }],
    ['not to one that is silent', { responsive: new Set([1, 2]) }, { type: 'hand-over', to: 2 }],
    [
      'a learner is promoted first',
      { conf: conf([1], [3]), responsive: new Set([1]), staying: [three] },
      { type: 'change', change: { type: 'v', nodeId: 3 } },
    ],
    [
      'a new manager becomes a learner first',
      { conf: conf([1]), responsive: new Set([1]), staying: [three] },
      { type: 'change', change: { type: 'l', nodeId: 3 } },
    ],
    [
      'the leader waits for a learner to catch up',
      {
        conf: conf([1], [2]),
        responsive: new Set([1]),
        staying: [two],
        progress: new Map([[2, { match: 0, recentActive: true }]]),
      },
      undefined,
    ],
  ]
  for (const [name, input, step] of rows) t.strictSame(planSuccession(view(input)), step, name)
  t.end()
})
