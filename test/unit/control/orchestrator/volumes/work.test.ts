/**
 * Tests when a volume move has copied enough to stop the tasks. It first copies in "early" passes while they still run.
 * `isCaughtUpAfter` is true once a pass has sent at most 64 MiB, after four passes, or if no task uses the volume.
 */
import t from 'tap'
import { isCaughtUpAfter } from '../../../../../lib/control/orchestrator/volumes/work.js'
import type { Transfer } from '../../../../../lib/model/data/transfer.js'
import { clusterOfThree, mounting } from '../../../scheduler/data-cluster.js'

t.test('a large pass is followed by another early one only if a task may have written meanwhile', async (t) => {
  // A simulated cluster with one running task that mounts the volume `used`.
  const { cluster } = clusterOfThree()
  cluster.service('db', mounting(1, ['used']))
  cluster.settle()
  const after = (name: string, passes: number, changedBytes: number): boolean =>
    isCaughtUpAfter(cluster.tables, { kind: 'move', names: [name] } as unknown as Transfer, passes, changedBytes)
  t.same(
    [after('used', 1, 1e9), after('used', 2, 1e6), after('used', 4, 1e9), after('unused', 1, 1e9)],
    [false, true, true, true],
  )
})
