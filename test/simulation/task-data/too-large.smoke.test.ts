/**
 * When a service is removed, the data in its image's VOLUME is "retired": kept for a limited time. This tests the shorter time
 * for a large volume. `runScenario` starts three simulated hosts with a service `db`, and resolves with true if its data still
 * exists at the end. `site.story` is the simulation's log.
 */
import assert from 'node:assert/strict'
import t from 'tap'
import { runScenario } from './run-scenario.js'

t.test('a removal keeps a volume that exceeds a tenth of its disk, and promises only a day', async (t) => {
  const isRetained = await runScenario({ kind: 'database', operation: 'remove', variant: 'plain' }, async (scene) => {
    const { site, cluster, host, container } = scene
    t.match(await cluster.volumes.plan('remove'), [{ fate: 'retired' }])
    const data = host.engine.data.get(container.source ?? '') ?? assert.fail('no volume')
    data.sizeBytes = 2e8
    t.match(await cluster.volumes.plan('remove'), [{ fate: 'retired', text: /one day at most/ }])
    await site.terminal.run('service rm db')
    t.match(site.story.join('\n'), 'for one day at most, because it is larger than a tenth of its disk')
    await site.sleep(20_000)
  })
  t.equal(isRetained, true)
})
