/**
 * Tests how the leader raises the cluster's feature level, the set of features that all managers support. The node label
 * `holdLabel` keeps the level from rising.
 */
import t from 'tap'
import { silentLogger } from '../../../../../lib/base/logger.js'
import { releaseLevel } from '../../../../../lib/base/version.js'
import { levelController } from '../../../../../lib/control/manager/controllers/level-controller.js'
import { holdLabel, levelOf, ownSoftware } from '../../../../../lib/model/level.js'
import { description, found, node, openHarness } from '../../../protocol/store/harness.js'

/** The operation that records that a node runs this release. */
const upgraded = (id: string) =>
  ({ op: 'node.status', id, state: 'ready', message: '', description: { ...description, software: ownSoftware } }) as const

t.test('the leader raises the level once all managers are upgraded and no hold is set', async (t) => {
  const { store, clock, submit } = await openHarness()
  const raft = { status: () => ({ conf: { voters: [1, 2] } }), observe: () => () => undefined } as never
  const controller = levelController({ store, clock, logger: silentLogger, raft })
  const tick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
  await submit(found)
  const managers = ['node00000001', 'node00000002']
  for (const id of managers)
    await submit(...node(id).map((op) => ('role' in op ? { ...op, role: 'manager' as const, raftId: Number(id.slice(-1)) } : op)))
  controller.start()
  await submit(upgraded('node00000001'))
  await tick()
  t.equal(levelOf(store.view().cluster), 1)
  await submit({ op: 'node.update', id: 'node00000002', labels: { [holdLabel]: '1' } })
  await submit(upgraded('node00000002'))
  await tick()
  t.equal(levelOf(store.view().cluster), 1, 'the label keeps the level down')
  await submit({ op: 'node.update', id: 'node00000002', labels: { [holdLabel]: null } })
  await tick()
  t.equal(levelOf(store.view().cluster), releaseLevel)
  await controller.stop()
  await store.close()
})
