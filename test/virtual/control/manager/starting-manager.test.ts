/**
 * A starting manager accepts connections before it has loaded the cluster state, which includes the access keys. Tests that a
 * client which reconnects in between is not rejected for good. The test stretches that period to 10 s of virtual time.
 */
import t from 'tap'
import { codeOf } from '../../../../lib/base/errors.js'
import type { Transport } from '../../../../lib/overlay/transport/index.js'
import type { TestNode } from '../../../cluster/test-nodes.js'
import { connect, eventually, pass, startCluster } from '../../support.js'

t.test('a watch with an access key survives a manager that listens long before it has loaded its state', async (t) => {
  const { client, managers } = await startCluster(t, { managers: 1 })
  const manager = managers[0] as TestNode
  const { key } = await client.access.create({ name: 'panel', role: 'admin' })
  await using panel = await connect(key)
  let changes = 0
  let failure: unknown
  const watch = async () => {
    for await (const _ of panel.watch({ kinds: ['network'] })) changes++
  }
  watch().catch((error: unknown) => {
    failure = codeOf(error)
  })
  await pass(1_000)
  await manager.stop()

  const transport = manager.network.transport as Transport
  const listen = transport.listen.bind(transport)
  transport.listen = async (...args) => {
    const listener = await listen(...args)
    await pass(10_000)
    return listener
  }
  const peer = await manager.start()
  const before = changes
  await peer.networks.create({ name: 'back' })
  await eventually('the watch continues or fails', async () => changes > before || failure !== undefined)
  t.equal(failure, undefined)
})
