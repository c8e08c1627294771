/**
 * Tests a manager that is the only voter. In particular, it must become leader after a restart without waiting for an election
 * timeout.
 */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { connect, createPeer } from '../../../lib/index.js'
import { UdpSocket } from '../../../lib/overlay/datagram/index.js'
import { createPeerOver } from '../../../lib/peer/peer.js'
import { eventually, freshDir, startPeer } from '../../support/cluster.js'

/** The election timeout is at least 100 s, so a manager that waited for it would fail the test. */
const slowElections = { tickMs: 1_000, electionTicks: 100 }

t.test('a lone manager comes back and writes without an election timeout', { timeout: 60_000 }, async (t) => {
  const options = { dir: freshDir(t), timing: slowElections }
  const first = await createPeer(options)
  await first.kv.put('a', '1')
  await first.stop()
  const again = await startPeer(t, options)
  t.equal(again.id, first.id)
  t.equal(again.leading, true)
  await again.kv.put('a', '2')
})

t.test('a manager left alone by the others restarts without an election timeout', { timeout: 60_000 }, async (t) => {
  const dir = freshDir(t)
  const first = await createPeer({ dir, managers: 2 })
  const second = await startPeer(t, { dir: freshDir(t), join: await first.invite('manager') })
  await eventually('both vote', async () => first.status().quorum.voters === 2)
  await first.nodes.demote(second.id)
  await eventually('one votes', async () => first.status().quorum.voters === 1)
  await first.stop()
  const again = await startPeer(t, { dir, timing: slowElections })
  t.equal(again.leading, true)
})

t.test('mutating the bytes returned by a read does not change the stored state', async (t) => {
  const { kv, configs } = await startPeer(t, {})
  const changes = kv.watch('', { since: (await kv.read('k')).version })
  await kv.put('k', 'value')
  await configs.create({ name: 'c', data: 'data' })
  for (const found of [await kv.get('k'), await kv.read('k')]) found?.value?.fill(0)
  for await (const { value } of kv.list('')) value.fill(0)
  for await (const change of changes) if ('value' in change && change.value?.fill(0)) break
  ;(await configs.get('c')).data.fill(0)
  t.equal(Buffer.from((await kv.get('k'))?.value ?? []).toString(), 'value')
  t.equal(Buffer.from((await configs.get('c')).data).toString(), 'data')
})

t.test('a call and a watch that arrive while the manager starts are answered', { timeout: 60_000 }, async (t) => {
  const dir = freshDir(t)
  const first = await createPeer({ dir })
  const { url } = JSON.parse(await readFile(join(dir, 'control.json'), 'utf8')) as { url: string }
  const since = await first.kv.put('a', '1')
  await first.stop()
  // The UDP socket is bound after the peer accepts connections and before its manager starts, so blocking it pauses the start
  // there.
  const [isListening, mayGoOn] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const datagrams = async (address: string): Promise<UdpSocket> => {
    isListening.resolve()
    await mayGoOn.promise
    return await UdpSocket.bind(address)
  }
  const starting = createPeerOver({ datagrams }, { dir })
  t.teardown(async () => {
    mayGoOn.resolve()
    await (await starting).stop()
  })
  await isListening.promise
  const client = await connect(url, { discover: false })
  t.teardown(() => client.stop())
  const written = client.kv.put('a', '2')
  const changes = (async () => {
    for await (const change of client.watch({ kinds: ['kv'], since })) if (change.version > since) return change
    return undefined
  })()
  await t.rejects(client.kv.get('a', { deadlineMs: 100 }), 'the earlier calls have arrived, and no manager runs yet')
  mayGoOn.resolve()
  t.ok((await written) > since)
  t.ok(await changes)
})
