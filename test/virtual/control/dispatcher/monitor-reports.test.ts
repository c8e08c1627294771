/**
 * A deploy converges only once the worker has reported that the new task survived its monitor period (`update.monitorMs`). Tests
 * that this report is required, and that it comes promptly. `pass(ms)` advances virtual time, and `split` partitions the network.
 */
import t from 'tap'
import { split } from '../../../cluster/test-nodes.js'
import { clock, eventually, pass, startCluster } from '../../support.js'

const { client, managers, workers } = await startCluster(t, { managers: 1, workers: 1 })
const { services } = client
const spec = { task: { driver: 'inline', command: ['web'] }, placement: { constraints: ['node.role == worker'] } }

t.test("the worker's report adds little to a monitor period, whatever the heartbeat's phase", async (t) => {
  for (const monitorMs of [300, 1_300, 5_000]) {
    const name = `web${monitorMs}`
    for (const action of [
      () => services.create({ ...spec, name, update: { monitorMs } }, { wait: true }),
      () => services.restart(name, { wait: true }),
    ]) {
      await action()
      const task = (await client.tasks.list({ service: name })).items.find(({ observed }) => observed === 'running')
      const extraMs = clock.wallMs() - Number(task?.updatedAt) - monitorMs
      t.ok(extraMs > 100 && extraMs < 500, `${extraMs} ms after ${monitorMs} ms`)
    }
  }
})

t.test('a first deploy does not converge while its worker cannot report', async (t) => {
  let isConverged = false
  const deployed = services
    .create({ ...spec, name: 'cut', update: { monitorMs: 1_000 } }, { wait: true })
    .then(() => (isConverged = true))
  await eventually('the task runs', async () => (await services.get('cut')).running === 1)
  const heal = split(managers, workers)
  await pass(2_500)
  t.notOk(isConverged)
  heal()
  t.ok(await deployed)
})
