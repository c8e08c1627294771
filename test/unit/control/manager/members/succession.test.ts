/** Tests to whom a stopping leader transfers its leadership. `match` is the last log index that a member has stored. */
import t from 'tap'
import { type SuccessionView, successorOf } from '../../../../../lib/control/manager/members/succession.js'

const [two, three] = [
  { raftId: 2, startedAtMs: 1_000 },
  { raftId: 3, startedAtMs: 5_000 },
]
const matches = (second: number, third: number) => new Map([second, third].map((match, at) => [at + 2, { match }]))
const view = { commitIndex: 1_000, progress: matches(990, 1_000), responsive: new Set([1, 2, 3]), staying: [two, three] }

t.test('a stopping leader hands over to the voter that will keep its vote longest', async (t) => {
  const rows: [name: string, input: Partial<SuccessionView>, heir: number | undefined][] = [
    ['to the oldest', {}, 2],
    ['of equal age, to the longest log', { staying: [{ raftId: 2 }, { raftId: 3 }] }, 3],
    ['not to one that is far behind', { progress: matches(100, 1_000) }, 3],
    ['not to one that is finishing its jobs', { staying: [{ ...two, isStopping: true }, three] }, 3],
    ['unless there is no other', { staying: [{ ...two, isStopping: true }] }, 2],
    ['not to an unresponsive voter or a standby', { responsive: new Set([1]) }, undefined],
  ]
  for (const [name, input, heir] of rows) t.equal(successorOf({ ...view, ...input }), heir, name)
})
