/**
 * Tests what happens to a service's data when its update fails or is refused. `runScenario` starts three simulated hosts with a
 * service `db`, and writes a marker file into its storage on `host`. `operation` and `variant` only shape that setup.
 * `site.seenOn()` is the host whose running container sees the marker.
 *
 * The kind `compose-anonymous` is an anonymous volume in Compose mode, where a stack behaves as under `docker compose`.
 * `database` is an image's VOLUME that holds database files.
 */
import t from 'tap'
import { specOf } from './kinds.js'
import { runScenario } from './run-scenario.js'

t.test('in Compose mode, an automatic rollback returns to the anonymous volume', async (t) => {
  await runScenario({ kind: 'compose-anonymous', operation: 'stop', variant: 'plain' }, async ({ site, cluster, host }) => {
    const spec = specOf('compose-anonymous', {})
    const update = { order: 'stop-first', monitorMs: 30_000, onFailure: 'rollback' } as const
    await cluster.services.update('db', () => ({ ...spec, update, task: { ...spec.task, env: { NEXT: '1' } } }))
    await site.sleep(15_000)
    t.strictSame([site.running().length, site.seenOn()?.name], [1, undefined], 'the update has a new volume')
    for (const each of site.running()) each.host.engine.crash(each.container)
    await site.sleep(60_000)
    t.equal(site.seenOn()?.name, host.name)
  })
})

t.test("an image without any VOLUME does not start on a node that lacks the replica's database", async (t) => {
  // The setup for `scale-down` has two replicas, and only replica 2 gets the database files.
  await runScenario({ kind: 'database', operation: 'scale-down', variant: 'plain' }, async ({ site, cluster, host }) => {
    await cluster.nodes.pause(host.name)
    await cluster.services.update('db', (spec) => ({
      ...spec,
      update: { parallelism: 2 },
      task: { ...spec.task, image: 'registry.test/app:v1' },
    }))
    await site.sleep(30_000)
    const moved = site.running().flatMap((each) => (each.host === host ? [] : each.container.slot))
    t.strictSame(moved, [1], 'only the replica without a database starts')
  })
})
