/** Tests that a worker's credentials do not reveal the values of a service's variables. */
import t from 'tap'
import { startCluster } from '../../support.js'

const task = { driver: 'inline', command: ['web'] }

t.test('a worker runs a service with its variables, but cannot read their values', async (t) => {
  const { client, workers } = await startCluster(t, { managers: 1, workers: 1 })
  const [worker, spec] = [workers[0]?.peer ?? client, { name: 'db', task: { ...task, env: { PASSWORD: 'hunter2' } } }]
  await client.services.create({ ...spec, placement: { constraints: ['node.name == w1'] } }, { wait: true })
  const seen = [
    await worker.services.get('db'),
    await worker.services.list(),
    await worker.services.versions('db'),
    await worker.tasks.list(),
  ]
  for await (const change of worker.watch({ kinds: ['service'] })) {
    seen.push(change as never)
    break
  }
  t.notMatch(JSON.stringify(seen), 'hunter2')
  t.strictSame((await worker.services.get('db')).spec.task.env, { PASSWORD: '(hidden)' })
  t.strictSame((await client.services.get('db')).spec.task.env, spec.task.env)
})
