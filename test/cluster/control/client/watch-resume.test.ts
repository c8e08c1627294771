/**
 * Tests that a client's watch resumes at the right change after its connection breaks, even among the many changes of one Raft
 * command. A `mark` event carries no change.
 */
import { once } from 'node:events'
import { createServer, connect as dial } from 'node:net'
import t from 'tap'
import { connect } from '../../../../lib/index.js'
import { formatJoinString, parseJoinString } from '../../../../lib/protocol/security/index.js'
import { eventually, startPeer, type Teardown } from '../../../support/cluster.js'

/** A TCP proxy. `cutAfter(n)` closes the connection after n more bytes to the client. Later connections are unaffected. */
async function startCuttableProxy(t: Teardown, address: string) {
  const [host, port] = address.split(':')
  let left = Number.POSITIVE_INFINITY
  let cuts = 0
  const server = createServer((near) => {
    const far = dial(Number(port), host)
    for (const [socket, other] of [[near, far] as const, [far, near] as const]) {
      socket.on('error', () => undefined) // 'close' follows
      socket.on('close', () => other.destroy())
    }
    near.pipe(far)
    far.on('data', (bytes: Buffer) => {
      if (near.writableEnded) return
      left -= bytes.length
      if (left > 0) return void near.write(bytes)
      near.end(bytes.subarray(0, left))
      left = Number.POSITIVE_INFINITY
      cuts++
    })
    t.teardown(() => near.destroy())
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close())
  return {
    address: `127.0.0.1:${(server.address() as { port: number }).port}`,
    cutAfter: (bytes: number) => {
      left = bytes
    },
    cuts: () => cuts,
  }
}

t.test('a watch neither loses nor repeats changes when its link breaks in the middle of a command', async (t) => {
  const peer = await startPeer(t, { name: 'm1' })
  const { token, addresses } = parseJoinString(await peer.invite('manager'))
  const between = await startCuttableProxy(t, addresses[0] as string)
  const client = await connect(formatJoinString({ token, addresses: [between.address] }))
  t.teardown(() => client.stop())
  const replicas = 1_000
  const updates = client.watch({ kinds: ['task', 'kv'] })[Symbol.asyncIterator]()
  t.match((await updates.next()).value, { type: 'mark' })
  // Cut after at most a tenth of the expected bytes.
  between.cutAfter(20_000)
  await peer.services.create({
    name: 'many',
    mode: { replicas },
    task: { command: ['true'] },
    placement: { constraints: ['node.labels.nowhere==1'] },
  })
  await eventually('they are made', async () => (await peer.tasks.list()).items.length === replicas)
  await peer.kv.put('end', '')
  const reported: string[] = []
  for await (const change of { [Symbol.asyncIterator]: () => updates }) {
    if (change.type === 'mark') continue
    if (change.type !== 'set' || change.kind === 'kv') break
    reported.push(change.object.id)
  }
  t.equal(between.cuts(), 1)
  t.equal(reported.length, replicas)
  t.equal(new Set(reported).size, replicas)
})
