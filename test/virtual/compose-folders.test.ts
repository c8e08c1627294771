/** What the leader lets an engine create for a stack in Compose mode. */
import { once } from 'node:events'
import t from 'tap'
import { inlineDriver, type RuntimeDriver } from '../../lib/index.js'
import { modeLabels, stackModes } from '../../lib/model/stacks/stack-mode.js'
import type { EngineStore, EngineStoreHost } from '../../lib/runtime/drivers/engine-store.js'
import { eventually, pass, startCluster, startPeer } from './support.js'

for (const mode of stackModes)
  t.test(`a vanished read-only folder is recreated only outside Compose mode: ${mode}`, async (t) => {
    const { client } = await startCluster(t, { managers: 1 })
    const crashes = new EventTarget()
    const inline = inlineDriver({ functions: { serve: async ({ signal }) => void (await once(crashes, 'crash', { signal })) } })
    const folder = { exists: false, refusals: 0 }
    let leader: EngineStoreHost
    const driver: RuntimeDriver = {
      ...inline,
      name: 'docker',
      abilities: ['images', 'mounts'],
      store: {
        calls: {} as EngineStore['calls'],
        connect(host) {
          leader = host
        },
      },
      async prepare(task, signal) {
        const admission = await leader.admit(task.id, [], signal)
        folder.exists ||= admission.type === 'go' && !admission.existing.includes('/srv/media')
        if (folder.exists) return await inline.prepare(task, signal)
        folder.refusals++
        throw new Error('bind source path does not exist')
      },
    }
    await startPeer(t, { join: await client.invite('worker'), drivers: [driver] })
    await client.services.create({
      name: 'web',
      labels: { [modeLabels.mode]: mode },
      task: {
        image: `registry.test/app@sha256:${'0'.repeat(64)}`,
        command: ['serve'],
        mounts: [{ type: 'bind', source: '/srv/media', target: '/media', readOnly: true, createSource: true }],
      },
    })
    await eventually('it runs', async () => (await client.services.get('web')).running === 1)
    folder.exists = false
    crashes.dispatchEvent(new Event('crash'))
    // More attempts than the task history holds.
    for (let turn = 0; turn < 10; turn++) {
      await pass(3_000)
      await client.services.scale('web', 1)
    }
    t.strictSame([folder.exists, folder.refusals > 7], [mode === 'swarm', mode === 'compose'])
  })
