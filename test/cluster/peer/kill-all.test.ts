/**
 * Tests durability when the whole cluster crashes at once. The fleet is five peers in child processes, which restart on their
 * data directories.
 */
import t from 'tap'
import { clientUrl } from '../../../lib/frontends/cli/demo/observe.js'
import { bootstrapDemoCluster } from '../../../lib/frontends/cli/demo/scenario.js'
import { connect } from '../../../lib/index.js'
import { eventually } from '../../support/cluster.js'
import { openFleet } from '../../support/fleet.js'

t.test('every acknowledged write is there after SIGKILL of all five processes at once', { timeout: 180_000 }, async (t) => {
  const fleet = await openFleet()
  t.teardown(() => fleet.stop())
  const { cluster } = await bootstrapDemoCluster(fleet, () => undefined)
  // Writers run until the kill, so that some writes are in flight when the processes die.
  const acknowledged: string[] = []
  let stopped = false
  const killed = new AbortController()
  const write = async (writer: number): Promise<void> => {
    for (let n = 0; !stopped; n++) {
      const key = `w${writer}/${n}`
      try {
        await cluster.kv.put(key, key, { signal: killed.signal })
        acknowledged.push(key)
      } catch (error) {
        if (!stopped) throw error
      }
    }
  }
  const writers = [1, 2, 3, 4].map(write)
  await eventually('a hundred writes acknowledged', async () => acknowledged.length >= 100)
  stopped = true
  const atTheEnd = [...acknowledged]
  await Promise.all(fleet.peers.map((machine) => fleet.kill(machine)))
  killed.abort()
  await Promise.all(writers)
  await cluster[Symbol.asyncDispose]()

  await Promise.all(fleet.peers.map((machine) => fleet.start(machine)))
  const again = await connect(clientUrl(fleet))
  t.teardown(() => again[Symbol.asyncDispose]())
  await eventually('five nodes ready', async () => {
    const { items, stale } = await again.nodes.list()
    return !stale && items.length === 5 && items.every(({ state }) => state === 'ready')
  })
  const found = new Set<string>()
  for await (const { key } of again.kv.list('w')) found.add(key)
  t.same(
    acknowledged.filter((key) => !found.has(key)),
    [],
  )
  t.ok(atTheEnd.length >= 100)
})
