import t from 'tap'
import { judgeChallenge } from '../../../lib/features/routes/acme-challenge.js'

const confirms = { node: { state: 'ready' } } as const
const deaf = { ...confirms, problem: 'its port is taken' }
const down = { node: { state: 'down' }, problem: 'it is down' } as const

t.test('a challenge counts as published only once a node has confirmed it', async (t) => {
  for (const [answers, first, late] of [
    [[confirms, down], 'published', 'published'],
    [[confirms, deaf], 'again', 'published'],
    [[deaf, down], 'again', 'failed'],
    [[down], 'again', 'again'],
    [[], 'again', 'again'],
  ] as const)
    t.same([judgeChallenge(answers, 1), judgeChallenge(answers, 9)], [first, late])
})
