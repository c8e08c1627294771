/**
 * Tests a worker with 300 tasks whose specs add up to 30 MB. That is too much for one assignment message, and too many tasks to
 * gossip one row for each endpoint.
 */
import t from 'tap'
import { inlineDriver } from '../../../../lib/index.js'
import { createPeer, eventually } from '../../support.js'

const wait = ({ signal }: { signal: AbortSignal }) =>
  new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()))
const idle = () => inlineDriver({ functions: { idle: wait } })

t.test('a worker runs 30 MB of assignments, and every peer sees the endpoints of their tasks', async (t) => {
  await using manager = await createPeer({ availability: 'drain' })
  const join = await manager.invite('worker')
  await using first = await createPeer({ join, drivers: [idle()] })
  const task = { driver: 'inline', command: ['idle'], env: { LARGE: 'x'.repeat(100_000) } }
  const seen = new Set<string>()
  const watching = (async () => {
    for await (const changes of manager.endpoints.watch())
      for (const { prev, next } of changes) seen[next ? 'add' : 'delete']((next ?? prev)?.name ?? '')
  })()
  await manager.services.create({ name: 'many', mode: { replicas: 300 }, task })
  await eventually('all run', async () => (await manager.services.get('many')).running === 300)
  await using second = await createPeer({ join, drivers: [idle()] })
  for (const replicas of [301, 20]) {
    await manager.services.scale('many', replicas)
    const peers = replicas === 301 ? [manager, first, second] : [manager, first]
    await eventually(`${replicas} endpoints`, async () => peers.every(({ endpoints }) => endpoints.list().length === replicas))
    await eventually(`a watch has ${replicas}`, async () => seen.size === replicas)
  }
  t.same(
    [...seen].sort(),
    manager.endpoints
      .list({ service: 'many' })
      .map(({ name }) => name)
      .sort(),
  )
  t.teardown(() => watching)
})
