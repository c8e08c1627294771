/**
 * Replays known bugs of Docker's gossiped tables (moby's NetworkDB), and related scenarios, against skein's gossip. `GossipNet`
 * runs the real protocol in virtual time. `visibleState` lists a node's rows as `OWNER/KEY=VALUE`, and `agrees` is true if all
 * nodes show the same.
 *
 * A row's "owner" is the node that wrote it, and its "epoch" rises when it restarts. Rows spread by pushes, and by periodic
 * anti-entropy "comparisons".
 */
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { ownersPerDigest } from '../../../../lib/overlay/gossip/comparison.js'
import { GossipScope } from '../../../../lib/overlay/gossip/gossip-scope.js'
import { Keyspace } from '../../../../lib/overlay/gossip/keyspace.js'
import { gossipMessageMaxBytes } from '../../../../lib/overlay/gossip/messages.js'
import { GossipNet } from '../../../unit/overlay/gossip/gossip-net.js'

const idOf = (number: number): string => `n${String(number).padStart(11, '0')}`

function netOf(count: number, seed = 1): GossipNet {
  const net = new GossipNet(seed)
  for (let number = 0; number < count; number++) net.start(idOf(number))
  net.run(2_000)
  return net
}

/** Virtual milliseconds until the condition holds, in steps of 100. */
function until(net: GossipNet, limitMs: number, holds: () => boolean): number {
  const fromMs = net.nowMs
  while (!holds()) {
    if (net.nowMs - fromMs > limitMs) return Number.POSITIVE_INFINITY
    net.run(100)
  }
  return net.nowMs - fromMs
}

const shows = (net: GossipNet, id: string, row: string): boolean => net.visibleState(id).split(' ').includes(row)

t.test('a row whose pushes are all lost arrives by comparison within 5 s (moby#53437)', async (t) => {
  const net = netOf(20)
  net.loses = (_from, _to, message) => message.type === 'deltas' && message.push
  net.write(idOf(0), 'attach', 'network')
  net.write(idOf(0), 'endpoint', '10.0.0.1')
  const tookMs = until(net, 20_000, () => net.agrees)
  t.ok(tookMs <= 5_000, `took ${tookMs} ms`)
  t.ok(shows(net, idOf(19), `${idOf(0)}/endpoint=10.0.0.1`))
})

t.test('the rows of a node that failed for 3 s are back within 1 s of its return (moby#53141)', async (t) => {
  const net = netOf(10)
  for (let key = 0; key < 20; key++) net.write(idOf(3), `k${key}`, 'v')
  net.run(2_000)
  const before = net.visibleState(idOf(0))
  net.split(new Map([[idOf(3), 1], ...[0, 1, 2, 4, 5, 6, 7, 8, 9].map((number) => [idOf(number), 0] as const)]))
  for (const [id, { space }] of net.nodes) if (id !== idOf(3)) space.setOwnerState(idOf(3), 'failed', net.nowMs)
  net.run(3_000)
  t.equal(net.visibleState(idOf(0)), '', 'hidden meanwhile')
  net.heal()
  net.write(idOf(3), 'k0', 'new')
  for (const { space } of net.nodes.values()) space.setOwnerState(idOf(3), 'alive', net.nowMs)
  net.run(100)
  t.ok(shows(net, idOf(0), `${idOf(3)}/k1=v`), 'at once, from memory')
  t.not(before, '')
  t.ok(until(net, 5_000, () => shows(net, idOf(0), `${idOf(3)}/k0=new`) && net.agrees) <= 1_000)
})

t.test('a deletion and a re-creation that arrive together are reported as one change (moby#50393)', async (t) => {
  const net = netOf(2)
  net.write(idOf(0), 'endpoint', 'old')
  net.run(1_000)
  net.split(
    new Map([
      [idOf(0), 0],
      [idOf(1), 1],
    ]),
  )
  net.remove(idOf(0), 'endpoint')
  net.write(idOf(0), 'endpoint', 'new')
  net.remove(idOf(0), 'other')
  net.heal()
  const { space } = net.node(idOf(1))
  const sends = net.node(idOf(0)).space.tick(net.nowMs + 100)
  for (const { message } of sends) space.receive(idOf(0), message)
  t.match(
    space
      .takeChanges()
      .map(({ key, prev, next }) => [key, Buffer.from(prev ?? []).toString(), Buffer.from(next ?? []).toString()]),
    [['endpoint', 'old', 'new']],
  )
})

t.test('a row keeps its owner however often it is passed on (libnetwork#1944)', async (t) => {
  const net = new GossipNet(5)
  for (let number = 0; number < 8; number++) net.start(idOf(number))
  // A chain: each node talks only to its neighbours.
  for (let number = 0; number < 8; number++)
    net.node(idOf(number)).space.partners([idOf(number - 1), idOf(number + 1)].filter((id) => net.nodes.has(id)))
  net.write(idOf(0), 'k', 'v')
  t.ok(until(net, 30_000, () => shows(net, idOf(7), `${idOf(0)}/k=v`)) < 30_000)
  t.equal(net.visibleState(idOf(7)), `${idOf(0)}/k=v`)
})

t.test('while a joining node receives 10,000 rows, a row written elsewhere reaches all within 1 s (moby#50193)', async (t) => {
  const net = netOf(20)
  for (let key = 0; key < 10_000; key++) net.write(idOf(key % 10), `k${key}`, `value ${key}`)
  t.ok(until(net, 60_000, () => net.agrees) < 60_000)
  net.start(idOf(20))
  net.write(idOf(15), 'fresh', 'x')
  const row = `${idOf(15)}/fresh=x`
  const tookMs = until(net, 10_000, () => [...net.nodes.keys()].every((id) => shows(net, id, row)))
  t.ok(tookMs <= 1_000, `took ${tookMs} ms`)
  t.ok(until(net, 60_000, () => net.agrees) < 60_000, 'and the newcomer has it all in the end')
})

t.test('local updates go first, and relayed updates stay within the flush budget (moby#50193)', async (t) => {
  const random = seededRandom(3)
  const space = new GossipScope({ scope: 's', self: 'm1', epoch: 1, part: 'holder', random, accepts: () => true })
  space.partners(['m2'])
  space.tick(0)
  const writers = Array.from({ length: 20 }, (_each, number) => idOf(number))
  for (const owner of writers) {
    const rows = [1, 2, 3].map((version) => ({ table: 'table', key: `k${version}`, version, value: new Uint8Array(15_000) }))
    const delta = { owner, epoch: 1, from: 0, to: 3, gc: 0, max: 3, reset: false, rows }
    space.receive('m2', { type: 'deltas', scope: 's', deltas: [delta], push: true })
  }
  space.write('table', 'own', Buffer.from('x'))
  const sent = new Set<string>()
  for (let flush = 1; flush <= 60; flush++) {
    // Between two comparisons only updates are sent.
    const deltas = space.tick(flush).flatMap(({ message }) => (message.type === 'deltas' ? message.deltas : []))
    if (flush === 1) t.equal(deltas[0]?.owner, 'm1', 'the local update precedes twenty older relayed ones')
    const bytes = deltas.flatMap(({ rows }) => rows).reduce((sum, { value }) => sum + (value?.length ?? 0), 0)
    t.ok(bytes <= 112 * 1024, `${bytes} bytes`)
    for (const { owner } of deltas) sent.add(owner)
  }
  t.same([...sent].sort(), ['m1', ...writers].sort(), 'and everybody’s has its turn')
})

t.test('100,000 rows are transferred in chunks, each within the message size limit (moby#52661)', async (t) => {
  const pair = new GossipNet(7)
  pair.start(idOf(0))
  for (let key = 0; key < 100_000; key++) pair.write(idOf(0), `service-${key}`, `10.0.${key >> 8}.${key & 255}:8080`)
  pair.start(idOf(1))
  const tookMs = until(pair, 120_000, () => pair.node(idOf(1)).space.summary(idOf(0))?.max === 100_000)
  t.ok(tookMs < 60_000, `took ${tookMs} ms`)
  t.ok(pair.largestBytes <= gossipMessageMaxBytes, `${pair.largestBytes} bytes at most`)
  t.ok(pair.messages > 50, 'in many messages')
  t.equal(pair.node(idOf(1)).watched.size, 100_000)
})

t.test('all nodes agree within 10 s of a quick rolling restart (moby#47728)', async (t) => {
  const net = netOf(12)
  for (let number = 0; number < 12; number++) net.write(idOf(number), 'vip', `first ${number}`)
  net.run(1_000)
  for (let number = 0; number < 12; number++) {
    net.stop(idOf(number))
    net.run(100)
    net.start(idOf(number), 2)
    net.write(idOf(number), 'vip', `second ${number}`)
    net.run(200)
  }
  t.ok(until(net, 20_000, () => net.agrees) <= 10_000)
  t.notOk(net.visibleState(idOf(0)).includes('first'), 'one value per owner, from its current epoch')
})

t.test(
  'halves that were apart for ten minutes, each writing and deleting, hold the same within 5 s of meeting again (moby#53715)',
  async (t) => {
    const net = netOf(12)
    for (let number = 0; number < 12; number++) for (let key = 0; key < 20; key++) net.write(idOf(number), `k${key}`, 'before')
    net.run(3_000)
    net.split(new Map(Array.from({ length: 12 }, (_each, number) => [idOf(number), number % 2] as const)))
    for (const half of [0, 1])
      for (const { space } of [...net.nodes.values()].filter(({ id }) => Number(id.slice(1)) % 2 !== half))
        for (let number = half; number < 12; number += 2) space.setOwnerState(idOf(number), 'failed', net.nowMs)
    for (let minute = 0; minute < 10; minute++) {
      for (let number = 0; number < 12; number++) {
        net.write(idOf(number), `k${minute}`, `minute ${minute}`)
        net.remove(idOf(number), `k${19 - minute}`)
      }
      net.run(60_000)
    }
    t.notOk(net.agrees)
    net.heal()
    for (const { space } of net.nodes.values()) for (const id of net.nodes.keys()) space.setOwnerState(id, 'alive', net.nowMs)
    t.ok(until(net, 20_000, () => net.agrees) <= 5_000)
    const rows = net.visibleState(idOf(0)).match(/=/g) ?? []
    t.equal(rows.length, 12 * 10, 'ten rows of each, and none that was deleted')
  },
)

t.test('a row deleted while a node was away longer than tombstones are kept does not come back with it', async (t) => {
  const net = new GossipNet(3, { tombstoneMs: 2_000 })
  for (let number = 0; number < 5; number++) net.start(idOf(number))
  net.write(idOf(0), 'dead', 'x')
  net.write(idOf(0), 'live', 'x')
  net.run(3_000)
  net.split(new Map([[idOf(4), 1], ...[0, 1, 2, 3].map((number) => [idOf(number), 0] as const)]))
  net.remove(idOf(0), 'dead')
  // The version up to which the owner has purged its tombstones (the records of deleted rows).
  const forgotten = (): number => net.node(idOf(0)).space.summary(idOf(0))?.gc ?? 0
  net.run(1_900)
  t.equal(forgotten(), 0, 'a tombstone is kept for its time')
  net.run(8_100)
  t.ok(forgotten() > 0, 'and not for ever')
  net.heal()
  t.ok(until(net, 10_000, () => net.agrees) < 10_000)
  t.equal(net.visibleState(idOf(1)), `${idOf(0)}/live=x`)
  t.equal(net.node(idOf(4)).space.summary(idOf(0))?.gc, net.node(idOf(0)).space.summary(idOf(0))?.gc)
})

t.test('a removed owner is dropped and refused for ever', async (t) => {
  const net = netOf(3)
  net.write(idOf(2), 'k', 'v')
  net.run(2_000)
  const deaf = [idOf(0), idOf(1)]
  for (const id of deaf) net.node(id).space.setOwnerState(idOf(2), 'removed', net.nowMs)
  net.write(idOf(2), 'k', 'again')
  net.run(5_000)
  t.equal(net.visibleState(idOf(0)), '')
  net.stop(idOf(2))
  net.start(idOf(2), 9)
  net.write(idOf(2), 'k', 'another life')
  net.run(5_000)
  for (const id of deaf) t.equal(net.visibleState(id), '')
})

t.test('a failed owner’s rows are dropped after hideMs, and still return when it does', async (t) => {
  const net = new GossipNet(2, { hideMs: 5_000 })
  for (let number = 0; number < 3; number++) net.start(idOf(number))
  net.write(idOf(2), 'k', 'v')
  net.run(1_000)
  net.split(new Map([[idOf(2), 1]]))
  for (const number of [0, 1]) net.node(idOf(number)).space.setOwnerState(idOf(2), 'failed', net.nowMs)
  net.run(6_000)
  t.equal(net.node(idOf(0)).space.summary(idOf(2)), undefined)
  net.run(3_000)
  t.equal(net.visibleState(idOf(0)), '', 'nobody who remembers it longer brings it back')
  net.heal()
  t.ok(until(net, 5_000, () => shows(net, idOf(0), `${idOf(2)}/k=v`)) < 5_000)
})

t.test('with more owners than fit in one digest, comparing equal nodes is cheap and differences are still found', async (t) => {
  const count = ownersPerDigest + 300
  const pair = new GossipNet(11)
  // One process receives the rows of many short-lived owners.
  pair.start('holder-a')
  pair.start('holder-b')
  for (let number = 0; number < count; number++) {
    pair.start(idOf(number))
    pair.write(idOf(number), 'k', `v${number}`)
    pair.run(100)
    pair.stop(idOf(number))
  }
  t.ok(until(pair, 60_000, () => pair.agrees && pair.node('holder-a').watched.size === count) < 60_000)
  const [messages, bytes] = [pair.messages, pair.bytes]
  pair.run(10_000)
  const perRound = (pair.bytes - bytes) / (pair.messages - messages)
  t.ok(perRound < 100, `${perRound} bytes a message while all is equal`)
  pair.start('holder-c')
  t.ok(until(pair, 60_000, () => pair.agrees) < 60_000, 'a newcomer gets everything')
  t.ok(pair.largestBytes <= gossipMessageMaxBytes)
})

t.test('a retraction removes rows everywhere, and a live owner republishes them in a higher epoch', async (t) => {
  const net = netOf(5)
  for (let key = 0; key < 3; key++) net.write(idOf(3), `k${key}`, 'v')
  net.run(2_000)
  net.split(new Map([[idOf(3), 1], ...[0, 1, 2, 4].map((number) => [idOf(number), 0] as const)]))
  net.node(idOf(0)).space.retract(idOf(3))
  t.ok(until(net, 5_000, () => [0, 1, 2, 4].every((number) => net.visibleState(idOf(number)) === '')) <= 1_000)
  net.node(idOf(1)).space.retract(idOf(3))
  net.heal()
  t.ok(until(net, 10_000, () => net.agrees && net.visibleState(idOf(0)) !== '') < 10_000)
  t.equal(net.visibleState(idOf(4)).split(' ').length, 3)
})

t.test('a new epoch with the same number as a retracted epoch is distinguished from it', async (t) => {
  const net = netOf(4)
  net.write(idOf(3), 'k', 'before')
  net.run(1_000)
  net.stop(idOf(3))
  net.node(idOf(0)).space.retract(idOf(3))
  net.run(1_000)
  net.start(idOf(3), 2)
  net.write(idOf(3), 'k', 'after')
  t.ok(until(net, 10_000, () => net.agrees && net.visibleState(idOf(0)) === `${idOf(3)}/k=after`) <= 5_000)
})

t.test('a node can catch up with an owner that deletes constantly', async (t) => {
  // A `Keyspace` is one node's copy of one owner's rows. `deltaFor(summary, maxBytes)` returns the next rows that another copy
  // lacks, and `purge` forgets the tombstones that are older than `graceMs`.
  const owner = new Keyspace('owner', 1, () => undefined)
  const holder = new Keyspace('owner', 0, () => undefined)
  const graceMs = 60_000
  const nameOf = (number: number): string => `row${number}`
  for (let number = 0; number < 1_000; number++) owner.write('t', nameOf(number), Buffer.alloc(100))
  let rounds = 0
  for (let nowMs = 0; nowMs < 2 * graceMs || !holder.isComplete || holder.summary.max < owner.summary.max; nowMs += 100) {
    owner.remove('t', nameOf(nowMs / 100), nowMs)
    owner.write('t', nameOf(nowMs / 100 + 1_000), Buffer.alloc(100))
    owner.purge(nowMs, graceMs)
    if (nowMs < 2 * graceMs) continue
    const delta = owner.deltaFor(holder.summary, 20_000)
    if (delta !== undefined) holder.apply(delta)
    if (++rounds > 100) break
  }
  t.ok(rounds <= 30, `${rounds} answers`)
  t.same([...holder.rows()].map(({ key }) => key).sort(), [...owner.rows()].map(({ key }) => key).sort())
})

t.test('a node that was away longer than tombstones last resurrects no rows on a newcomer', async (t) => {
  const at = (epoch: number): Keyspace => new Keyspace('owner', epoch, () => undefined)
  const [owner, away, newcomer] = [at(1), at(0), at(0)]
  for (const key of ['a', 'b', 'c', 'd']) owner.write('t', key, Buffer.alloc(100))
  away.apply(owner.deltaSince(0, 10_000))
  owner.remove('t', 'd', 0)
  for (const key of ['e', 'f']) owner.write('t', key, Buffer.alloc(100))
  owner.purge(100_000, 1_000)
  newcomer.apply(owner.deltaSince(0, 150)) // the first of several answers
  const old = away.deltaFor(newcomer.summary, 10_000)
  if (old !== undefined) t.equal(newcomer.apply(old), 'old')
  for (let delta = owner.deltaFor(newcomer.summary, 150); delta !== undefined; delta = owner.deltaFor(newcomer.summary, 150))
    newcomer.apply(delta)
  t.same([...newcomer.rows()].map(({ key }) => key).sort(), ['a', 'b', 'c', 'e', 'f'])
})
