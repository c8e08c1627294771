/**
 * Tests when the leader treats an ACME http-01 challenge as published on the nodes' proxies. At first every live node must
 * confirm it, or the leader asks `again`. From the fifth attempt on, one is enough, and none is a failure unless all nodes are
 * down. The leader's own node counts as live even if it is still listed as down after a restart.
 *
 * Each row has the nodes' responses, and the expected result on the first and on the ninth attempt.
 */
import t from 'tap'
import { evaluateChallenge } from '../../../../lib/features/routes/acme-challenge.js'

const confirms = { node: { id: 'a', state: 'ready' } } as const
const notListening = { ...confirms, problem: 'its port is taken' }
const down = { node: { id: 'b', state: 'down' }, problem: 'it is down' } as const
const restarted = { ...down, node: { id: 'leader', state: 'down' } } as const

t.test('a challenge counts as published only once a node has confirmed it', async (t) => {
  for (const [responses, first, late] of [
    [[confirms, down], 'published', 'published'],
    [[confirms, notListening], 'again', 'published'],
    [[notListening, down], 'again', 'failed'],
    [[confirms, restarted], 'again', 'published'],
    [[restarted], 'again', 'again'],
  ] as const)
    t.same([evaluateChallenge(responses, 'leader', 1), evaluateChallenge(responses, 'leader', 9)], [first, late])
})
