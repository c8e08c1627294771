/**
 * Tests that workers and their tasks are undisturbed when the leader is killed, or when a follower that relays their sessions
 * stops. A session is a worker's registration with the leader, over which it receives its tasks.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import t from 'tap'
import { inlineDriver, type Node, type Peer } from '../../../lib/index.js'
import { eventually, freshDir, startPeer } from '../../support/cluster.js'

const workersTotal = 6

/** A manager in a child process, so that it can be killed. Its first output is the two join strings. */
const firstManagerScript = `
const { createPeer } = await import(process.argv[1])
const peer = await createPeer({ dir: process.argv[2], availability: 'drain' })
process.send([await peer.invite('manager'), await peer.invite('worker')])
process.once('disconnect', () => process.exit())
`

t.test('killing the leader marks no worker down and restarts no task', { timeout: 180_000 }, async (t) => {
  const index = new URL('../../../npm/index.js', import.meta.url).href
  const args = ['--input-type=module', '-e', firstManagerScript, index, freshDir(t)]
  const first = spawn(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  t.teardown(() => first.kill('SIGKILL'))
  const [[asManager, asWorker]] = (await once(first, 'message')) as [[string, string]]
  const starts: string[] = []
  const driver = () =>
    inlineDriver({
      functions: {
        web: async ({ signal, task }) => {
          starts.push(task.id)
          if (!signal.aborted) await once(signal, 'abort')
        },
      },
    })
  const managers = await Promise.all([2, 3].map(() => startPeer(t, { join: asManager, availability: 'drain', dir: freshDir(t) })))
  const workers: Peer[] = []
  for (let at = 0; at < workersTotal; at++) workers.push(await startPeer(t, { join: asWorker, drivers: [driver()] }))
  const [second] = managers as [Peer, Peer]
  await eventually('three voters', async () => (await second.clusterStatus()).quorum.voters === 3)
  await second.services.create({
    name: 'web',
    mode: { replicas: 2 * workersTotal },
    task: { driver: 'inline', command: ['web'] },
  })
  await eventually('all run', async () => (await second.services.get('web')).running === 2 * workersTotal)
  const ids = new Set(workers.map(({ id }) => id))
  const workerStates: string[] = []
  const watching = new AbortController()
  const watched = (async () => {
    for await (const change of second.watch({ kinds: ['node'], signal: watching.signal }))
      if (change.type === 'set' && ids.has(change.object.id)) workerStates.push((change.object as Node).state)
  })().catch(() => undefined)
  const startsBefore = starts.length
  t.equal(startsBefore, 2 * workersTotal)

  first.kill('SIGKILL')
  const leader = await eventually('another leads', async () => managers.find((manager) => manager.leading))
  await eventually('all workers have a session with it', async () => {
    const { items } = await leader.nodes.list()
    return items.filter(({ id, state }) => ids.has(id) && state === 'ready').length === workersTotal
  })
  // A change goes through the new leader to every worker and back.
  await eventually('it has a quorum', () => leader.services.scale('web', 3 * workersTotal))
  await eventually('all run', async () => (await leader.services.get('web')).running === 3 * workersTotal)
  t.equal(starts.length, 3 * workersTotal, 'only the new replicas started')
  t.equal(new Set(starts).size, starts.length, 'each once')
  t.notOk(workerStates.includes('down'))
  watching.abort()
  await watched
})

t.test('stopping a follower does not disturb the workers whose sessions it relayed', { timeout: 180_000 }, async (t) => {
  const leader = await startPeer(t, { availability: 'drain' })
  const [asManager, asWorker] = [await leader.invite('manager'), await leader.invite('worker')]
  const others = await Promise.all([2, 3].map(() => startPeer(t, { join: asManager, availability: 'drain' })))
  await eventually('three voters', async () => (await leader.clusterStatus()).quorum.voters === 3)
  let starts = 0
  const driver = () =>
    inlineDriver({
      functions: {
        web: async ({ signal }) => {
          starts++
          if (!signal.aborted) await once(signal, 'abort')
        },
      },
    })
  for (let at = 0; at < workersTotal; at++) await startPeer(t, { join: asWorker, drivers: [driver()] })
  await leader.services.create({ name: 'web', mode: { replicas: workersTotal }, task: { driver: 'inline', command: ['web'] } })
  await eventually('all run', async () => (await leader.services.get('web')).running === workersTotal)
  await others[0]?.stop()
  await eventually('it has a quorum', () => leader.services.scale('web', 2 * workersTotal))
  await eventually('all run', async () => (await leader.services.get('web')).running === 2 * workersTotal)
  t.equal(starts, 2 * workersTotal)
  const states = (await leader.nodes.list()).items.filter(({ role }) => role === 'worker').map(({ state }) => state)
  t.same(new Set(states), new Set(['ready']))
})
