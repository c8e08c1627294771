/** Tests which actions a stroke across the lines of the Raft lab's ring performs. */
import t from 'tap'
import { parseLink } from '../../../../lib/lab/raft-lab/link.js'
import { movesOfStroke, type Stroke } from '../../../../lib/lab/raft-lab/strokes.js'
import { Timeline } from '../../../../lib/lab/raft-lab/timeline.js'

const sides = [[1], [2, 3]] as const
const through: Stroke = { sides, crossed: sides[1].map((other) => [1, other]) }
const partly: Stroke = { sides, crossed: [[1, 2]] }

t.test('a stroke takes the fewest actions that are allowed', async (t) => {
  // Columns: the stroke, the actions before it, the forbidden verbs, and its actions.
  for (const [stroke, script, forbidden, expected] of [
    [through, '', '', 'split:1'],
    [through, '0:cut:1:2', '', 'split:1'],
    [through, '0:block:1:2,0:block:1:3', '', 'split:1'],
    [through, '0:split:1', '', 'join:1'],
    [through, '0:split:1,0:cut:2:3', '', 'join:1'],
    [through, '', 'split', 'cut:1:2 cut:1:3'],
    [through, '0:split:1', 'join', 'heal'],
    [through, '0:split:1', 'join heal', 'mend:1:2 mend:1:3'],
    [through, '0:split:1,0:block:3:2', 'join', 'mend:1:2 mend:1:3'],
    [partly, '', '', 'cut:1:2'],
    [partly, '0:split:1', '', 'mend:1:2'],
    [{ sides: [[], [1, 2, 3]], crossed: [] }, '', '', ''],
  ] as const) {
    const { network } = new Timeline(parseLink(`servers=3&script=${script}`)).cluster
    const moves = movesOfStroke(stroke, network, (verb) => !forbidden.includes(verb))
    t.equal(moves.map((move) => move.join(':')).join(' '), expected, `after "${script}", without "${forbidden}"`)
  }
})

t.test('joining a partition leaves the other cut lines cut', async (t) => {
  const { network } = new Timeline(parseLink('servers=3&script=0:split:1,0:cut:2:3,0:join:1')).cluster
  t.same([network.isBlocked(1, 2), network.isBlocked(3, 1), network.isBlocked(2, 3)], [false, false, true])
})
