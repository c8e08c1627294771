/** Tests `dependsOn` for a periodic dependency: one that exits with 0, and is restarted after a long delay. */
import t from 'tap'
import type { RuntimeDriver } from '../../../../lib/index.js'
import { inlineDriver } from '../../../../lib/index.js'
import { eventually, pass, startPeer } from '../../support.js'

t.test("an exit with 0 does not replace the health check of a dependency's image", async (t) => {
  const unit = {
    imageHealth: { command: ['check'] },
    exec: async () => 1,
    start: async () => {},
    wait: async () => ({ code: 0 }),
    stop: async () => {},
    remove: async () => {},
    async *logs() {},
  }
  const images: RuntimeDriver = {
    name: 'images',
    describe: async () => ({ cpus: 1, memoryBytes: 2 ** 30 }),
    prepare: async () => unit,
  }
  const { services, tasks } = await startPeer(t, { drivers: [images, inlineDriver({ functions: {} })] })
  await services.create({ name: 'db', task: { driver: 'images' }, restart: { delayMs: 600_000 } })
  await eventually('it has exited', async () => (await tasks.list()).items.some(({ observed }) => observed === 'complete'))
  const task = { driver: 'inline', command: ['web'] }
  await services.create({ name: 'careful', task, dependsOn: [{ service: 'db', condition: 'service_healthy' }] })
  await services.create({ name: 'eager', task, dependsOn: [{ service: 'db', condition: 'service_started' }] })
  await pass(10_000)
  const started = async (service: string) => (await tasks.list({ service })).items.length > 0
  t.strictSame([await started('careful'), await started('eager')], [false, true])
})
