/**
 * Tests that short partitions and packet loss move no tasks. Complete peers run in separate Linux network namespaces, so the loss
 * is real and includes TCP's retransmission behaviour. Peer 0 is the manager, and `cut` drops the packets of each [from, to]
 * pair.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as wait } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { type Client, connect, type PeerOptions } from '../../../lib/index.js'
import { type Cut, namespaceSkipReason, openNamespaces, resendAfter } from '../../cluster/chaos/network.js'
import { filterPackets, packetFilterSkipReason } from '../../cluster/chaos/packet-filter.js'
import type { Ready } from '../../cluster/chaos/peer-process.js'
import { eventually, freshDir } from '../../support/cluster.js'

t.setTimeout(600_000)

const workers = [1, 2, 3]
const program = fileURLToPath(new URL('../../cluster/chaos/peer-process.bundle.js', import.meta.url))

async function running(client: Client): Promise<string[]> {
  const { items } = await client.tasks.list({ service: 'stay' })
  return items.flatMap(({ id, observed }) => (observed === 'running' ? [id] : [])).sort()
}

t.test('peers whose packets are lost', { skip: namespaceSkipReason() ?? packetFilterSkipReason() ?? false }, async (t) => {
  t.setTimeout(600_000)
  const network = await openNamespaces(1 + workers.length)
  const processes: ChildProcess[] = []
  t.teardown(async () => {
    await Promise.all(
      processes.map(async (each) => {
        each.kill()
        if (each.exitCode === null) await once(each, 'exit')
      }),
    )
    await network.close()
  })
  const start = async (number: number, options: PeerOptions): Promise<Ready> => {
    const input = JSON.stringify({ name: `p${number}`, listen: network.listen(number), ...options })
    const [file, args] = network.command(number, process.execPath, [program, input])
    const child = spawn(file, args, { stdio: ['pipe', 'pipe', 'ignore'] })
    processes.push(child)
    return JSON.parse(String((await once(child.stdout, 'data'))[0])) as Ready
  }
  const { invite = '' } = await start(0, { dir: freshDir(t), availability: 'drain' })
  const client = await connect(invite)
  t.teardown(() => client.stop())
  const join = await client.invite('worker')
  await Promise.all(workers.map((number) => start(number, { join, dir: freshDir(t) })))
  const task = { command: ['sleep', '600'] }
  await client.services.create({ name: 'stay', mode: { replicas: 6 }, task })
  const tasks = await eventually('six tasks run', async () => {
    const found = await running(client)
    return found.length === 6 ? found : undefined
  })
  const cutsIsolatingWorker1 = workers
    .flatMap((other): Cut[] =>
      other === 1
        ? []
        : [
            [1, other],
            [other, 1],
          ],
    )
    .concat([
      [0, 1],
      [1, 0],
    ])

  // Peers probe each other over UDP (datagrams). If that is dropped, they fall back to their TCP connections (links).
  for (const datagrams of ['pass', 'drop'] as const) {
    await t.test(`four seconds without one worker move nothing; datagrams ${datagrams}`, async (t) => {
      await Promise.all([0, ...workers].map((peer) => filterPackets(network, peer, { datagrams })))
      // Worst case for TCP: the fourth retransmission falls just inside the cut, and the next comes four seconds later.
      await Promise.all([0, ...workers].map((peer) => resendAfter(network, peer, 250)))
      if (datagrams === 'drop') await wait(10_000) // until probes go over links
      await network.cut?.(cutsIsolatingWorker1)
      await wait(4_000)
      await network.cut?.([])
      // Wait long enough for any down decision caused by the cut.
      await wait(8_000)
      t.same(await running(client), tasks)
    })
  }

  await t.test('with 20% packet loss no node is marked down, and no task is moved', async (t) => {
    await Promise.all([0, ...workers].map((peer) => filterPackets(network, peer, { lossRate: 0.2 })))
    const states = new Set<string>()
    for (const endMs = performance.now() + 30_000; performance.now() < endMs; await wait(250))
      for (const { state } of (await client.nodes.list()).items) states.add(state)
    await Promise.all([0, ...workers].map((peer) => filterPackets(network, peer, {})))
    t.notOk(states.has('down'), [...states].join())
    t.same(await running(client), tasks)
  })
})
