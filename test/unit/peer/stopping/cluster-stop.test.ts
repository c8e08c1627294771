/**
 * Tests how a stopping peer detects that too many managers have already shut down for a quorum to remain. Only managers that
 * announced their departure count, not those that are merely unresponsive. `voters` is undefined on a worker.
 */
import t from 'tap'
import { isQuorumGone, whenQuorumGone } from '../../../../lib/peer/stopping/cluster-stop.js'

function cluster(left: readonly string[], voters: readonly string[] | undefined, managers: readonly string[] = ['a', 'b', 'c']) {
  const gone = new Set(left)
  let notify = (): void => undefined
  const membership = {
    member: (node: string) => ({ state: gone.has(node) ? 'left' : node === 'silent' ? 'failed' : 'alive' }) as never,
    observe: (changed: () => void) => {
      notify = changed
      return () => {
        notify = () => undefined
      }
    },
  }
  const leave = (node: string): void => {
    gone.add(node)
    notify()
  }
  return { deps: { membership, voters: () => voters, managers: () => managers }, leave }
}

t.test('the quorum is gone once half of the voters have left or, for a worker, all managers', (t) => {
  // Undefined `managers` means a, b and c. The last column says whether the quorum is gone.
  const rows: [left: string[], voters: string[] | undefined, managers: string[] | undefined, is: boolean][] = [
    [[], ['a', 'b', 'c'], undefined, false],
    [['a'], ['a', 'b', 'c'], undefined, false],
    [['a', 'b'], ['a', 'b', 'c'], undefined, true],
    [['a'], ['a', 'b'], undefined, true],
    [['b', 'c'], ['a'], undefined, false],
    [[], [], undefined, false],
    [[], ['a', 'silent', 'silent'], undefined, false],
    [['a', 'b'], undefined, undefined, false],
    [['a', 'b', 'c'], undefined, undefined, true],
    [[], undefined, [], false],
  ]
  for (const [left, voters, managers, is] of rows)
    t.equal(isQuorumGone(cluster(left, voters, managers).deps), is, JSON.stringify({ left, voters, managers }))
  t.end()
})

t.test('the callback runs when the quorum is lost, or at once if it already was', (t) => {
  let notified = 0
  const { deps, leave } = cluster(['a'], ['a', 'b', 'c'])
  const undo = whenQuorumGone(deps, () => notified++)
  t.equal(notified, 0)
  leave('b')
  t.equal(notified, 1)
  undo()
  leave('c')
  t.equal(notified, 1)
  whenQuorumGone(deps, () => notified++)()
  t.equal(notified, 2)
  t.end()
})
