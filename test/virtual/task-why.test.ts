import t from 'tap'
import { eventually, startCluster } from './support.js'

t.test("a service's name stands for its first replica that has a problem", async (t) => {
  const { client } = await startCluster(t, { managers: 1 })
  const spec = { name: 'web', task: { driver: 'inline', command: ['web'] }, placement: { maxPerNode: 1 } }
  await client.services.create(spec, { wait: true })
  t.match(await client.tasks.why('web'), { task: { name: 'web.1', observed: 'running' } })
  await client.services.scale('web', 2)
  await eventually('the second replica is explained', async () => (await client.tasks.why('web')).task.name === 'web.2')
  await client.services.create({ ...spec, name: 'idle', mode: { replicas: 0 } })
  await t.rejects(client.tasks.why('idle'), { code: 'ERR_SKEIN_NOT_FOUND', message: /idle has no task/ })
})
