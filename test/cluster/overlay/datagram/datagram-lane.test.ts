/**
 * Tests `DatagramLane`, the encrypted UDP channel between peers, against replays, forgeries and key rotation. To "seal" is to
 * encrypt and authenticate, and to "open" is the reverse. A sender's "epoch" increases when it restarts. A keyring holds a
 * previous, a primary and a next key. A packet is a 24-byte header, the ciphertext and a 16-byte tag; `sealBytes` is that
 * overhead. Byte 1 is the key ID, the sender's ID ends at byte 11, and bytes 12 to 23 are the nonce.
 *
 * `MemoryDatagrams` is a fake network that holds packets until `deliver()`. Its `delivery` hook returns the copies of each packet
 * that arrive.
 */
import { createDecipheriv, hkdfSync, randomBytes } from 'node:crypto'
import { createSocket } from 'node:dgram'
import t from 'tap'
import { randomBelow, seededRandom } from '../../../../lib/base/random.js'
import { initialKeyring, type Keyring, rotateKeyring } from '../../../../lib/model/nodes/keyring.js'
import {
  DatagramLane,
  type DatagramPacket,
  packetMaxBytes,
  payloadMaxBytes,
  sealBytes,
  UdpSocket,
} from '../../../../lib/overlay/datagram/index.js'
import { PacketCipher } from '../../../../lib/overlay/datagram/packet-cipher.js'
import { MemoryDatagrams } from '../../../unit/overlay/datagram/memory-datagrams.js'

const cluster = 'cluster00001'
const firstRing = initialKeyring([randomBytes(32), randomBytes(32)], 0)

interface TestPeer {
  readonly lane: DatagramLane
  readonly heard: DatagramPacket[]
  ring: Keyring | undefined
}

function testPeer(
  net: MemoryDatagrams,
  address: string,
  node: string,
  o: { ring?: Keyring | undefined; cluster?: string; epoch?: number; sendersMax?: number } = {},
): TestPeer {
  const heard: DatagramPacket[] = []
  const self: { ring: Keyring | undefined } = { ring: 'ring' in o ? o.ring : firstRing }
  const lane = new DatagramLane(net.bind(address), {
    node,
    cluster: o.cluster ?? cluster,
    epoch: o.epoch ?? 1,
    keyring: () => self.ring,
    ...(o.sendersMax !== undefined && { sendersMax: o.sendersMax }),
  })
  lane.onPacket((packet) => heard.push(packet))
  return Object.assign(self, { lane, heard })
}

function pair(net = new MemoryDatagrams()): { net: MemoryDatagrams; a: TestPeer; b: TestPeer } {
  return { net, a: testPeer(net, 'a:1', 'aaaaaaaaaaaa'), b: testPeer(net, 'b:1', 'bbbbbbbbbbbb') }
}

const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString()
const drops = ({ lane }: TestPeer): Record<string, number> =>
  Object.fromEntries(Object.entries(lane.counters.dropped).filter(([, count]) => count > 0))

t.test('a packet arrives with its sender, epoch and payload, and is not readable in transit', async (t) => {
  const { net, a, b } = pair()
  let seen: Uint8Array | undefined
  net.delivery = (_from, _to, bytes) => {
    seen = bytes
    return [bytes]
  }
  t.ok(a.lane.send('b:1', Buffer.from('who is there?')))
  net.deliver()
  t.match(b.heard, [{ from: 'a:1', sender: 'aaaaaaaaaaaa', epoch: 1 }])
  t.equal(text(b.heard[0]?.payload), 'who is there?')
  t.equal(seen?.length, sealBytes + 13)
  t.notOk(Buffer.from(seen ?? []).includes('who'), 'sealed')
  t.equal(b.lane.counters.received, 1)
})

t.test('a packet is sealed in the documented format, under the sender’s HKDF-derived key', async (t) => {
  const { net, a } = pair()
  const seen: Uint8Array[] = []
  net.delivery = (_from, _to, bytes) => {
    seen.push(bytes)
    return []
  }
  a.lane.send('b:1', Buffer.from('plain'))
  net.deliver()
  const packet = Buffer.from(seen[0] ?? [])
  const key = hkdfSync('sha256', firstRing.primary.secret, `skein ${cluster}`, 'datagram aaaaaaaaaaaa', 32)
  const decipher = createDecipheriv('aes-256-gcm', Buffer.from(key), packet.subarray(12, 24))
  decipher.setAAD(Buffer.concat([packet.subarray(0, 24), Buffer.from(`skein ${cluster}`)]))
  decipher.setAuthTag(packet.subarray(-16))
  t.equal(Buffer.concat([decipher.update(packet.subarray(24, -16)), decipher.final()]).toString(), 'plain')
})

t.test('equal payloads look different each time', async (t) => {
  const { net, a } = pair()
  const bodies = new Set<string>()
  net.delivery = (_from, _to, bytes) => {
    bodies.add(Buffer.from(bytes.subarray(24)).toString('hex'))
    return []
  }
  for (let time = 0; time < 50; time++) a.lane.send('b:1', Buffer.from('same'))
  net.deliver()
  t.equal(bodies.size, 50)
})

t.test('a replayed packet is dropped and counted, also after it was overtaken', async (t) => {
  const { net, a, b } = pair()
  const taken: Uint8Array[] = []
  net.delivery = (_from, _to, bytes) => {
    taken.push(bytes)
    return []
  }
  for (let n = 0; n < 10; n++) a.lane.send('b:1', Buffer.from([n]))
  net.deliver()
  net.delivery = () => [...taken].reverse().flatMap((bytes) => [bytes, bytes])
  a.lane.send('b:1', Buffer.from('go'))
  net.deliver()
  t.equal(b.heard.length, 10, 'each once, in any order')
  t.same(drops(b), { replayed: 10 })
})

t.test('packets of a restarted process are accepted, and replays from its previous epoch are not', async (t) => {
  const { net, a, b } = pair()
  let old: Uint8Array | undefined
  net.delivery = (_from, _to, bytes) => {
    old = bytes
    return [bytes]
  }
  a.lane.send('b:1', Buffer.from('before'))
  net.deliver()
  const before = old ?? new Uint8Array()
  await a.lane.close()
  const again = testPeer(net, 'a:1', 'aaaaaaaaaaaa', { epoch: 2 })
  again.lane.send('b:1', Buffer.from('after'))
  net.delivery = (_from, _to, bytes) => [bytes, before]
  net.deliver()
  t.same(
    b.heard.map(({ epoch, payload }) => [epoch, text(payload)]),
    [
      [1, 'before'],
      [2, 'after'],
    ],
  )
  t.same(drops(b), { replayed: 1 })
})

t.test('an epoch forged with a stolen key silences the real sender only until the key is rotated out', async (t) => {
  const { net, a, b } = pair()
  const thief = testPeer(net, 'c:1', 'aaaaaaaaaaaa', { epoch: 1_000_000 })
  thief.lane.send('b:1', Buffer.from('I am a'))
  net.deliver()
  a.lane.send('b:1', Buffer.from('no, I am'))
  net.deliver()
  t.same(drops(b), { replayed: 1 })
  for (const each of [a, b]) each.ring = rotateKeyring(firstRing, Buffer.alloc(32, 7), 1)
  a.lane.send('b:1', Buffer.from('under the next key'))
  net.deliver()
  t.same(
    b.heard.map(({ payload }) => text(payload)),
    ['I am a', 'under the next key'],
  )
})

t.test('a replayed packet is dropped after each key rotation', async (t) => {
  const { net, a, b } = pair()
  let ring = firstRing
  for (let rotation = 0; rotation < 6; rotation++) {
    const taken: Uint8Array[] = []
    net.delivery = (_from, _to, bytes) => {
      taken.push(bytes)
      return [bytes]
    }
    a.lane.send('b:1', Buffer.from([rotation]))
    net.deliver()
    ring = rotateKeyring(ring, Buffer.alloc(32, 10 + rotation), rotation)
    b.ring = ring
    net.delivery = () => taken
    a.lane.send('b:1', Buffer.from('again'))
    net.deliver()
    t.equal(b.heard.length, rotation + 1)
    a.ring = ring
  }
  t.same(drops(b), { replayed: 6 })
})

t.test('truncated packets of every length are dropped and counted', async (t) => {
  const { net, a, b } = pair()
  net.delivery = (_from, _to, bytes) => Array.from(bytes, (_byte, length) => bytes.subarray(0, length))
  a.lane.send('b:1', Buffer.from('0123456789'))
  net.deliver()
  t.equal(b.heard.length, 0)
  t.same(drops(b), { truncated: sealBytes, 'bad-seal': 10 })
})

t.test('an oversized packet is dropped unread, and the largest one fits', async (t) => {
  const { net, a, b } = pair()
  a.lane.send('b:1', new Uint8Array(payloadMaxBytes))
  net.deliver()
  t.equal(b.heard[0]?.payload.length, payloadMaxBytes)
  net.delivery = (_from, _to, bytes) => [Buffer.concat([bytes, new Uint8Array(packetMaxBytes + 1 - bytes.length)])]
  a.lane.send('b:1', Buffer.from('x'))
  net.deliver()
  t.same(drops(b), { oversized: 1 })
  t.throws(() => a.lane.send('b:1', new Uint8Array(payloadMaxBytes + 1)), { name: 'SkeinBug' })
})

t.test('a packet with a wrong key, another cluster or an unknown key id is dropped and counted by reason', async (t) => {
  const { net, b } = pair()
  const wrongKey = testPeer(net, 'c:1', 'cccccccccccc', { ring: initialKeyring([randomBytes(32), randomBytes(32)], 0) })
  const elsewhere = testPeer(net, 'd:1', 'dddddddddddd', { cluster: 'cluster00002' })
  const later = testPeer(net, 'e:1', 'eeeeeeeeeeee', {
    ring: rotateKeyring(rotateKeyring(firstRing, randomBytes(32), 1), randomBytes(32), 2),
  })
  for (const stranger of [wrongKey, elsewhere, later]) stranger.lane.send('b:1', Buffer.from('hello'))
  net.deliver()
  t.equal(b.heard.length, 0)
  t.same(drops(b), { 'bad-seal': 1, 'other-cluster': 1, 'unknown-key': 1 })
})

t.test('a packet is dropped if its sender is forged, or if it is reflected to its sender', async (t) => {
  const { net, a, b } = pair()
  net.delivery = (_from, _to, bytes) => {
    const forged = Buffer.from(bytes)
    forged[11] = (forged[11] ?? 0) ^ 1
    return [forged]
  }
  a.lane.send('b:1', Buffer.from('hello'))
  net.deliver()
  t.same(drops(b), { 'bad-seal': 1 })
  net.delivery = (_from, _to, bytes) => [bytes]
  a.lane.send('a:1', Buffer.from('mirror'))
  net.deliver()
  t.same(drops(a), { own: 1 })
})

t.test('a lane neither sends nor receives until it gets a keyring', async (t) => {
  const { net, a, b } = pair()
  b.ring = undefined
  t.notOk(b.lane.send('a:1', Buffer.from('x')))
  // `unsealed` counts the packets that were not sent for lack of a key.
  t.equal(b.lane.counters.unsealed, 1)
  a.lane.send('b:1', Buffer.from('x'))
  net.deliver()
  t.same(drops(b), { 'unknown-key': 1 })
  b.ring = firstRing
  a.lane.send('b:1', Buffer.from('y'))
  net.deliver()
  t.equal(text(b.heard[0]?.payload), 'y')
})

t.test(
  '50,000 mutated packets: every one is dropped and counted, none is believed, and no memory is held for them',
  async (t) => {
    const seed = 20_261_121
    const random = seededRandom(seed)
    const sender = new PacketCipher({ node: 'aaaaaaaaaaaa', cluster, epoch: 1, keyring: () => firstRing })
    const receiver = new PacketCipher({ node: 'bbbbbbbbbbbb', cluster, epoch: 1, keyring: () => firstRing })
    const reasons = new Map<string, number>()
    for (let run = 0; run < 50_000; run++) {
      const sealed = sender.seal(randomBytes(randomBelow(random, 60))) ?? new Uint8Array()
      const mutated = mutate(sealed, random)
      const opened = receiver.open(mutated)
      if (opened.ok) {
        t.fail(`seed ${seed} run ${run}: believed ${Buffer.from(mutated).toString('hex')}`)
        return
      }
      reasons.set(opened.reason, (reasons.get(opened.reason) ?? 0) + 1)
    }
    t.equal(receiver.senders, 0, 'unauthenticated senders are not remembered')
    t.ok((reasons.get('bad-seal') ?? 0) > 10_000, 'many packets reached the authentication check')
    t.ok(receiver.open(sender.seal(Buffer.from('still')) ?? new Uint8Array()).ok, 'a genuine packet is still accepted')
  },
)

t.test('a forged sender neither adds nor evicts a derived key, whichever key id it uses', async (t) => {
  const ring = rotateKeyring(firstRing, Buffer.alloc(32, 7), 1)
  const [sender, receiver] = ['aaaaaaaaaaaa', 'bbbbbbbbbbbb'].map(
    (node) => new PacketCipher({ node, cluster, epoch: 1, keyring: () => ring }),
  ) as [PacketCipher, PacketCipher]
  const genuine = (): Uint8Array => sender.seal(Buffer.from('x')) as Uint8Array
  t.ok(receiver.open(genuine()).ok)
  t.equal(receiver.keys, 1)
  for (const id of [ring.previous?.id, ring.primary.id, ring.next.id]) {
    for (const later of [0, 1]) {
      const forged = Buffer.from(genuine())
      forged[1] = id ?? 0
      forged[17] = 1 + later // the sender's epoch: the current one, then a future one
      forged[forged.length - 1] = (forged.at(-1) ?? 0) ^ 1
      t.same(receiver.open(forged), { ok: false, reason: 'bad-seal' })
      t.same([receiver.senders, receiver.keys], [1, 1])
    }
  }
  t.ok(receiver.open(genuine()).ok)
})

/** The result must differ from the original packet. */
function mutate(packet: Uint8Array, random: () => number): Uint8Array {
  const bytes = Buffer.from(packet)
  switch (randomBelow(random, 6)) {
    case 0:
      return bytes.subarray(0, randomBelow(random, bytes.length))
    case 1:
      return Buffer.concat([bytes, randomBytes(1 + randomBelow(random, 1_300))])
    case 2:
      return randomBytes(randomBelow(random, 1_400))
    case 3: {
      const at = randomBelow(random, bytes.length)
      bytes.fill((bytes[at] ?? 0) ^ 0xa5, at, Math.min(bytes.length, at + 1 + randomBelow(random, 8)))
      return bytes
    }
    case 4: {
      // Change header fields, like a sender that knows the layout.
      const at = randomBelow(random, 24)
      bytes[at] = (bytes[at] ?? 0) + 1 + randomBelow(random, 255)
      return bytes
    }
    default: {
      const bit = randomBelow(random, bytes.length * 8)
      bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7))
      return bytes
    }
  }
}

t.test('the number of remembered senders is bounded, and the least recently active one is evicted', async (t) => {
  const cipherOf = (n: number) =>
    new PacketCipher({ node: String(n).padStart(12, '0'), cluster, epoch: 1, keyring: () => firstRing, sendersMax: 10 })
  const [receiver, active] = [cipherOf(0), cipherOf(1)]
  const receiveFrom = (sender: PacketCipher): Uint8Array => {
    const packet = sender.seal(Buffer.from('x')) ?? new Uint8Array()
    t.ok(receiver.open(packet).ok)
    return packet
  }
  const [fromActive, fromSilent] = [receiveFrom(active), receiveFrom(cipherOf(2))]
  for (let n = 3; n < 30; n++) {
    receiveFrom(active)
    receiveFrom(cipherOf(n))
  }
  t.equal(receiver.senders, 10)
  t.notOk(receiver.open(fromActive).ok, 'the active sender keeps its replay window')
  t.ok(receiver.open(fromSilent).ok, 'the silent sender has lost its replay window')
})

t.test(
  'rotation during a partition: no packet is lost to one missed rotation, and after two all are until the keys arrive',
  async (t) => {
    const { net, a, b } = pair()
    const exchange = (): [number, number] => {
      const before = [a.heard.length, b.heard.length] as const
      a.lane.send('b:1', Buffer.from('a'))
      b.lane.send('a:1', Buffer.from('b'))
      net.deliver()
      return [b.heard.length - before[1], a.heard.length - before[0]]
    }
    t.same(exchange(), [1, 1])
    // While b is away, a rotates once. The next key becomes primary, and b already holds that key.
    const once = rotateKeyring(firstRing, randomBytes(32), 12)
    a.ring = once
    t.same(exchange(), [1, 1], 'each opens the other’s key')
    const twice = rotateKeyring(once, randomBytes(32), 24)
    a.ring = twice
    t.same(exchange(), [0, 0], 'b’s ring is too old')
    t.same([drops(a), drops(b)], [{ 'unknown-key': 1 }, { 'unknown-key': 1 }])
    b.ring = twice
    t.same(exchange(), [1, 1])
  },
)

t.test('over UDP: packets pass in both directions, a taken port is refused, and closing frees it', async (t) => {
  const open = async (node: string): Promise<DatagramLane> =>
    new DatagramLane(await UdpSocket.bind('127.0.0.1:0'), { node, cluster, epoch: 1, keyring: () => firstRing })
  const [a, b] = [await open('aaaaaaaaaaaa'), await open('bbbbbbbbbbbb')]
  t.teardown(() => Promise.all([a.close(), b.close()]))
  const response = new Promise<DatagramPacket>((resolve) => a.onPacket(resolve))
  b.onPacket(({ from, payload }) => b.send(from, Buffer.concat([payload, Buffer.from('!')])))
  a.send(b.address, Buffer.from('ping'))
  const packet = await response
  t.equal(text(packet.payload), 'ping!')
  t.equal(packet.sender, 'bbbbbbbbbbbb')
  await t.rejects(UdpSocket.bind(a.address), { code: 'ERR_SKEIN_PORT_IN_USE' })
  for (const none of ['', 'nowhere', '1.2.3.4:99999', '127.0.0.1:0']) t.notOk(b.send(none, Buffer.from('to nobody')))
  t.equal(b.counters.localFaults, 4, 'a send to an invalid address is counted, and does not throw')
  const address = a.address
  await a.close()
  const again = await UdpSocket.bind(address)
  t.equal(again.address, address)
  await again.close()
})

t.test('over UDP: unauthenticated packets get no reply', async (t) => {
  const node = 'bbbbbbbbbbbb'
  const lane = new DatagramLane(await UdpSocket.bind('127.0.0.1:0'), { node, cluster, epoch: 1, keyring: () => firstRing })
  t.teardown(() => lane.close())
  const stranger = createSocket('udp4')
  t.teardown(() => stranger.close())
  stranger.on('message', () => t.fail('it was answered'))
  const sealed = new PacketCipher({
    node: 'aaaaaaaaaaaa',
    cluster,
    epoch: 1,
    keyring: () => initialKeyring([randomBytes(32), randomBytes(32)], 0),
  })
  const sent = [
    Buffer.from('hello?'),
    Buffer.alloc(0),
    randomBytes(1_200),
    randomBytes(1_400),
    sealed.seal(Buffer.from('x')) as Uint8Array,
  ]
  const [host, port] = lane.address.split(':') as [string, string]
  for (const bytes of sent) await new Promise((resolve) => stranger.send(bytes, Number(port), host, resolve))
  const count = (): number => Object.values(lane.counters.dropped).reduce((sum, each) => sum + each, 0)
  while (count() < sent.length) await new Promise((resolve) => setImmediate(resolve))
  // A reply to the last packet would have arrived before the reply to a member.
  const member = new DatagramLane(await UdpSocket.bind('127.0.0.1:0'), {
    node: 'aaaaaaaaaaaa',
    cluster,
    epoch: 1,
    keyring: () => firstRing,
  })
  t.teardown(() => member.close())
  const response = new Promise<DatagramPacket>((resolve) => member.onPacket(resolve))
  lane.onPacket(({ from, payload }) => lane.send(from, payload))
  member.send(lane.address, Buffer.from('ping'))
  t.equal(text((await response).payload), 'ping')
})
