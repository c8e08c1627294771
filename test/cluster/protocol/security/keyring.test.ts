/**
 * Tests the rotation of the shared keys that encrypt UDP gossip. The leader rotates them through Raft, periodically and after a
 * node is removed. The tests trigger a rotation by moving its wall clock forward.
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { systemClock, systemRandom } from '../../../../lib/base/system.js'
import { joinCluster } from '../../../../lib/control/client/connection/join-requests.js'
import type { Peer, PeerOptions } from '../../../../lib/index.js'
import { type Keyring, removalPeriodMs, rotationPeriodMs } from '../../../../lib/model/nodes/keyring.js'
import { DatagramLane, UdpSocket } from '../../../../lib/overlay/datagram/index.js'
import { LinkFaults, LinkPool } from '../../../../lib/overlay/transport/index.js'
import { createPeerOver } from '../../../../lib/peer/peer.js'
import { readTrustUpdate } from '../../../../lib/protocol/contract/peers/join.js'
import { Credentials, makeKeyPair, parseJoinString, trustOfToken } from '../../../../lib/protocol/security/index.js'
import { eventually, type Teardown } from '../../../support/cluster.js'
import { JumpingClock } from '../../jumping-clock.js'
import { realNetwork, withFaults } from '../../test-nodes.js'

t.setTimeout(240_000)

/** Starts a peer whose wall clock and network faults the test controls. */
async function startControlledPeer(t: Teardown, options: PeerOptions) {
  const clock = new JumpingClock()
  const faults = new LinkFaults()
  const network = withFaults(realNetwork(clock), faults)
  const peer = await createPeerOver(network, { ...options })
  t.teardown(() => peer.stop())
  return { peer, clock, faults }
}

const currentKeyNumber = (peer: Peer): unknown => peer.metrics().skein_datagrams_key
const dropped = (peer: Peer): number =>
  (peer.metrics().skein_datagrams_dropped_total as Readonly<Record<string, number>>)['unknown-key'] ?? 0
const received = (peer: Peer): number => Number(peer.metrics().skein_datagrams_received_total)
const members = (peer: Peer): unknown => peer.metrics().skein_members

/** Every state that any node's record takes from now on. */
function watchStates(t: Teardown, peer: Peer): string[] {
  const states: string[] = []
  const over = new AbortController()
  const reading = (async () => {
    for await (const change of peer.watch({ kinds: ['node'], signal: over.signal })) {
      if (change.type !== 'set') continue
      const { name, state } = change.object as { name?: string; state?: string }
      states.push(`${name} ${state}`)
    }
  })()
  t.teardown(async () => {
    over.abort()
    await reading
  })
  return states
}

t.test('a worker cut off from managers for two key rotations stays alive, and gets the keys on reconnecting', async (t) => {
  const first = await startControlledPeer(t, { name: 'm1' })
  const join = await first.peer.invite('worker')
  const neighbour = await startControlledPeer(t, { name: 'w1', join })
  const away = await startControlledPeer(t, { name: 'w2', join })
  const all = [first, neighbour, away].map(({ peer }) => peer)
  const [manager, other, cut] = all as [Peer, Peer, Peer]
  await eventually('three members with one key', async () =>
    all.every((peer) => members(peer) === 3 && currentKeyNumber(peer) === 0),
  )
  const states = watchStates(t, manager)

  const rotate = async (to: number, who: readonly Peer[]): Promise<void> => {
    first.clock.jump(rotationPeriodMs)
    // Any change to the cluster record triggers the leader's rotation check, which otherwise runs every minute.
    await manager.tokens.rotate('worker')
    await eventually(`key ${to}`, async () => who.every((peer) => currentKeyNumber(peer) === to))
  }
  await rotate(1, all)
  // Silently drops this worker's traffic with the manager.
  for (const name of [manager.id, manager.address]) away.faults.set(name, 'silent')
  await rotate(2, [manager, other])
  await rotate(3, [manager, other])
  t.equal(currentKeyNumber(cut), 1)
  const before = dropped(other)
  await eventually('its packets are dropped where the keys are newer, and counted', async () => dropped(other) > before + 2)
  t.same(
    [members(manager), members(other), members(cut)],
    [3, 3, 3],
    'the worker stays reachable over links and is not declared dead',
  )

  for (const name of [manager.id, manager.address]) away.faults.heal(name)
  await eventually('it has the keys', async () => currentKeyNumber(cut) === 3)
  const [heard, lost] = [received(cut), dropped(other)]
  await eventually('datagrams pass again', async () => received(cut) > heard + 2)
  t.equal(dropped(other), lost, 'and none of its packets is dropped any more')
  await eventually('all are ready', async () => (await manager.nodes.list()).items.every(({ state }) => state === 'ready'))
  t.notOk(
    states.some((state) => state.endsWith(' down')),
    states.join(', '),
  )
})

t.test('the next leader keeps the same keys and continues to rotate them', async (t) => {
  const founder = await startControlledPeer(t, { name: 'm1' })
  const join = await founder.peer.invite('manager')
  const rest = [await startControlledPeer(t, { name: 'm2', join }), await startControlledPeer(t, { name: 'm3', join })]
  await eventually('three voters', async () => founder.peer.status().quorum.voters === 3)
  founder.clock.jump(rotationPeriodMs)
  await founder.peer.tokens.rotate('worker')
  await eventually('the second key', async () => rest.every(({ peer }) => currentKeyNumber(peer) === 1))
  await founder.peer.stop()
  const next = await eventually('another leads', async () => rest.find(({ peer }) => peer.leading))
  t.ok(rest.every(({ peer }) => currentKeyNumber(peer) === 1))
  // The first leader stamped the last rotation half a day ahead.
  next.clock.jump(2 * rotationPeriodMs)
  await next.peer.tokens.rotate('worker')
  await eventually('the third key', async () => rest.every(({ peer }) => currentKeyNumber(peer) === 2))
})

/** A compromised node: its certificate, and the datagram keys it received from the managers. */
async function stolenNode(t: Teardown, joinString: string) {
  const { token, addresses } = parseJoinString(joinString)
  const node = 'stolennode00'
  const credentials = new Credentials({ own: undefined, trust: trustOfToken(token) }, Date.now)
  const host = { node, credentials, admit: () => undefined, handlers: new Map(), onRaftFrame: () => undefined }
  const pool = LinkPool.client(host, { clock: systemClock, random: systemRandom })
  t.teardown(() => pool.stop())
  const keys = await makeKeyPair()
  const response = await joinCluster({
    pool,
    addresses,
    clock: systemClock,
    random: seededRandom(1),
    signal: undefined,
    keys,
    root: token.root,
    request: {
      id: node,
      role: 'worker',
      secret: token.secret,
      name: 'stolen',
      address: '127.0.0.1:1',
      availability: 'active',
      labels: {},
    },
  })
  credentials.replace({ own: { certificate: response.certificate, keys }, trust: response.trust })
  const knows: { ring: Keyring | undefined } = { ring: undefined }
  const link = await pool.dial(addresses[0] as string)
  const updates = (async () => {
    for await (const each of link.stream('join.trust', null)) knows.ring = readTrustUpdate(each).keyring ?? knows.ring
  })()
  // The stream ends with the link when the node is removed.
  updates.catch(() => undefined)
  const ring = await eventually('its keys', async () => knows.ring)
  return { node, cluster: response.trust.cluster, ring, latest: () => knows.ring, over: link.ended }
}

t.test('the keys of a removed node are refused under any sender id', async (t) => {
  const first = await startControlledPeer(t, { name: 'm1' })
  const join = await first.peer.invite('worker')
  const worker = await startControlledPeer(t, { name: 'w1', join })
  const all = [first.peer, worker.peer]
  const manager = first.peer
  await eventually('one key', async () => all.every((peer) => currentKeyNumber(peer) === 0))
  const states = watchStates(t, manager)
  const stolen = await stolenNode(t, join)

  /**
   * Sends junk under each old key, as this node and as another. The receiver counts a packet as malformed if the key works, and
   * as having an unknown key otherwise.
   */
  let epoch = Date.now() * 2
  const sendUnderEach = async (): Promise<number> => {
    const ring = stolen.ring
    const keys = [ring.previous, ring.primary, ring.next].filter((each) => each !== undefined)
    for (const node of [stolen.node, 'nobodyatall0']) {
      for (const primary of keys) {
        const sealing = { node, cluster: stolen.cluster, epoch: epoch++, keyring: () => ({ ...ring, primary }) }
        await using lane = new DatagramLane(await UdpSocket.bind('127.0.0.1:0'), sealing)
        lane.send(worker.peer.address, Uint8Array.of(0xff))
        await new Promise((resolve) => setImmediate(resolve)) // let the packet leave before the socket closes
      }
    }
    return 2 * keys.length
  }
  const malformedCount = (): number => Number(worker.peer.metrics().skein_swim_dropped_total)
  const sent = await sendUnderEach()
  await eventually('the packets are decrypted while the node is a member', async () => malformedCount() === sent)

  first.clock.jump(removalPeriodMs)
  await manager.nodes.remove(stolen.node, { force: true })
  await stolen.over
  // Peers hold three keys (previous, primary and next), so it takes three rotations to replace all that the removed node knew.
  for (let rotation = 1; rotation <= 3; rotation++) {
    await eventually(`rotation ${rotation} after the removal`, async () =>
      all.every((peer) => currentKeyNumber(peer) === rotation),
    )
    first.clock.jump(removalPeriodMs)
    await manager.tokens.rotate('worker')
  }
  t.equal(stolen.latest(), stolen.ring, 'the removed node received no new key')
  const before = dropped(worker.peer)
  await sendUnderEach()
  await eventually('every packet is dropped for its unknown key', async () => dropped(worker.peer) === before + sent)
  t.equal(malformedCount(), sent, 'and none was decrypted')
  t.equal(currentKeyNumber(manager), 3, 'the fast rotations stop after the third')
  t.notOk(
    states.some((state) => state.endsWith(' down')),
    states.join(', '),
  )
})
