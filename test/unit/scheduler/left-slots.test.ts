/**
 * A scale-down can leave a service's only replica in slot 2 (`db.2`). Host paths, and volumes named after the slot, hold separate
 * data for each slot. Tests that slot 2's data is found again by a redeploy and by
 * other services.
 *
 * The cluster is simulated: `observe` reports a task's state, and `settleWithin` runs the planners for up to a minute of
 * simulated time. `mounting(replicas, sources)` is a service that mounts these host paths or volumes.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import { clusterOfThree, mounting } from './data-cluster.js'

/**
 * The mount's source, and the slot that runs after each of three redeploys. The replica is in slot 2 before
 * the first, and is moved back to slot 1 before the third. A volume that all slots share gives no reason to return to slot 2.
 */
const cases = [
  ['/d', [2, 2, 1]],
  ['db-{{.Task.Slot}}', [2, 2, 1]],
  ['shared', [1, 1, 1]],
] as const

for (const [source, expected] of cases)
  t.test(`a service with ${source} that is removed in slot 2 returns in slot ${expected[0]}`, async (t) => {
    const { cluster } = clusterOfThree()
    let id = cluster.service('db', mounting(1, [source]))
    // Scales up to 2, fails the task in `slot`, and scales down again, which removes that slot.
    const scaleAway = (slot: number): void => {
      cluster.update(id, mounting(2, [source]))
      cluster.settleWithin()
      const task = cluster.inSlot(id, slot).at(-1)
      assert(task)
      cluster.observe(task, 'failed')
      cluster.update(id, mounting(1, [source]))
      cluster.settleWithin()
    }
    const deployAgain = (): number[] => {
      cluster.apply({ op: 'service.remove', id })
      cluster.settleWithin()
      // Rewrite each binding, the record of which node has the data, as a move or a restore does. It must still remember the
      // slot.
      for (const { name, node = '' } of [...cluster.tables.volumes()])
        cluster.apply({ op: 'volume.bind', name, node, hasData: true })
      id = cluster.service('db', mounting(1, [source]))
      cluster.settleWithin()
      return cluster.running(id).map(({ slot }) => slot)
    }
    scaleAway(1)
    const slots = [...deployAgain(), ...deployAgain()]
    scaleAway(2)
    t.same([...slots, ...deployAgain()], expected)
  })

for (const gone of [1, 2])
  t.test(`after slot ${gone} is scaled away, another service finds the directory of the slot that runs`, async (t) => {
    const { cluster } = clusterOfThree()
    const id = cluster.service('db', mounting(2, ['/d']))
    cluster.settleWithin()
    const task = cluster.inSlot(id, gone).at(-1)
    assert(task)
    cluster.observe(task, 'failed')
    cluster.update(id, mounting(1, ['/d']))
    cluster.settleWithin()
    const others = [true, false].map((readOnly) => cluster.service(`other-${readOnly}`, mounting(1, ['/d'], { readOnly })))
    cluster.settleWithin()
    const nodesOf = (service: string) => cluster.running(service).map(({ node }) => node)
    t.same(others.map(nodesOf), [nodesOf(id), nodesOf(id)])
  })
