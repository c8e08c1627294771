/**
 * Kills nodes in the middle of promotions and demotions. The fleet is three managers and two workers in child processes. A node's
 * `becoming` is its target role while a change is in progress.
 */
import t from 'tap'
import { clientUrl } from '../../../lib/frontends/cli/demo/observe.js'
import { bootstrapDemoCluster } from '../../../lib/frontends/cli/demo/scenario.js'
import { connect } from '../../../lib/index.js'
import { eventually } from '../../support/cluster.js'
import { openFleet } from '../../support/fleet.js'

t.test(
  'role changes complete and no acknowledged write is lost when any node is killed midway',
  { timeout: 180_000 },
  async (t) => {
    const fleet = await openFleet()
    t.teardown(() => fleet.stop())
    const founded = await bootstrapDemoCluster(fleet, () => undefined)
    await founded.cluster[Symbol.asyncDispose]()
    const cluster = await connect(clientUrl(fleet))
    t.teardown(() => cluster[Symbol.asyncDispose]())
    const acknowledged: string[] = []
    const write = async (key: string): Promise<void> => {
      await eventually(`${key} is written`, () => cluster.kv.put(key, key))
      acknowledged.push(key)
    }
    const leader = (): Promise<string> =>
      eventually('somebody leads', async () => (await cluster.nodes.list()).items.find((node) => node.leader)?.name)
    /** Kills the node's process, writes a key while it is down, and restarts it. */
    const killAndRestart = async (name: string): Promise<void> => {
      await fleet.kill(fleet.peer(name))
      await write(`without ${name} ${acknowledged.length}`)
      await fleet.start(fleet.peer(name))
    }
    const changeRole = async (method: 'promote' | 'demote', name: string): Promise<void> => {
      await write(`${method} ${name}`)
      await eventually(`${method} ${name}`, () => cluster.nodes[method](name))
    }

    await changeRole('promote', 'w1')
    await killAndRestart('w1') // before it had, or kept, or used its new certificate
    const first = await leader()
    await changeRole('demote', first)
    await killAndRestart(first) // during its leadership transfer or its removal from Raft
    await changeRole('promote', 'w2')
    await killAndRestart(await leader()) // before or after the leader issues the certificate
    await changeRole('promote', first)
    await eventually('its record says manager', async () => (await cluster.nodes.get(first)).role === 'manager')
    await changeRole('demote', first)
    await eventually('its record says worker', async () => (await cluster.nodes.get(first)).role === 'worker')
    await killAndRestart(first) // before it learns of the demotion, or while it discards its state

    const expected = new Map(['m1', 'm2', 'm3', 'w1', 'w2'].map((name) => [name, name === first ? 'worker' : 'manager']))
    await eventually('all nodes have their desired roles', async () => {
      const { items, stale } = await cluster.nodes.list()
      return (
        !stale &&
        items.length === expected.size &&
        items.every(
          ({ name, role, becoming, state, raft }) =>
            role === expected.get(name) &&
            becoming === undefined &&
            state === 'ready' &&
            (role === 'manager') === (raft === 'voter' || raft === 'leader'),
        )
      )
    })
    for (const key of acknowledged)
      t.equal(Buffer.from((await cluster.kv.get(key))?.value ?? '').toString(), key, `${key} is there`)
  },
)
