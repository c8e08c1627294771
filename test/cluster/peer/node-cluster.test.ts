/** Under node:cluster, and so under pm2's cluster mode, workers share the sockets they listen on unless each asks for its own. */
import cluster from 'node:cluster'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { freePorts } from '../../support/ports.js'

/** Forks three workers that each start a peer. Resolves to each one's address, or its error code. */
async function startWorkers(t: Test, listen: string): Promise<readonly string[]> {
  cluster.setupPrimary({ exec: fileURLToPath(new URL('../features/queues/worker-process.js', import.meta.url)) })
  const workers = Array.from({ length: 3 }, () => cluster.fork({ LISTEN: listen }))
  const ends = workers.map(async (worker) => await once(worker, 'exit'))
  const sent = await Promise.all(workers.map(async (worker) => String((await once(worker, 'message'))[0])))
  t.teardown(async () => {
    for (const worker of workers) if (worker.isConnected()) worker.disconnect()
    await Promise.all(ends)
  })
  return sent
}

t.test('each worker of node:cluster listens on a port of its own', { timeout: 60_000 }, async (t) => {
  const addresses = await startWorkers(t, '127.0.0.1:0')
  t.equal(new Set(addresses).size, 3, addresses.join(' '))
  for (const address of addresses) t.match(address, /^127\.0\.0\.1:\d+$/)
})

t.test('a fixed port is taken by one worker and refused to the others', { timeout: 60_000 }, async (t) => {
  const [port] = await freePorts(1)
  const responses = await startWorkers(t, `127.0.0.1:${port}`)
  t.same([...responses].sort(), [`127.0.0.1:${port}`, 'ERR_SKEIN_PORT_IN_USE', 'ERR_SKEIN_PORT_IN_USE'])
})
