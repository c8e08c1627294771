/**
 * Tests that binding a volume wakes the planners. `runScenario` starts three simulated hosts with a service `db`, which has its
 * volume on h1. It only sets that up, and does not perform the `operation`.
 */
import t from 'tap'
import { runScenario } from './run-scenario.js'

t.test('binding a volume to a node starts the waiting task, although nothing else changes', async (t) => {
  await runScenario({ kind: 'volume', operation: 'failover', variant: 'plain' }, async ({ site, cluster, host }) => {
    host.cutPower()
    await site.sleep(20_000)
    // The bind would otherwise stop the task on h1, and that change would wake the planners too.
    await cluster.nodes.remove('h1', { force: true })
    await site.sleep(25_000)
    t.strictSame(site.running(), [])
    await cluster.volumes.bind('rows-1', 'h2', { empty: true })
    t.ok(await site.within(3_000, () => site.running().length === 1))
  })
})
