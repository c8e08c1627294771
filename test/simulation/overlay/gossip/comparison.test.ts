/**
 * Tests gossip's anti-entropy exchange (a "comparison"), in which two nodes find the rows that either lacks. It narrows down from
 * a `fingerprint` (one hash), through `buckets` (hashes of groups of owners) and a `digest` (versions by owner), to `deltas` (the
 * rows).
 *
 * A row's "owner" is the node that wrote it. A `holder` stores all owners' rows, a `reader` gets them from a holder, and an
 * `author` only publishes its own.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { seededRandom } from '../../../../lib/base/random.js'
import { DigestComparison, ownersPerDigest } from '../../../../lib/overlay/gossip/comparison.js'
import { GossipScope } from '../../../../lib/overlay/gossip/gossip-scope.js'
import { encodeGossip, type GossipMessage } from '../../../../lib/overlay/gossip/messages.js'
import { bannedEpoch, OwnerTable } from '../../../../lib/overlay/gossip/owner-table.js'
import { GossipPermissions, type GossipRole } from '../../../../lib/overlay/gossip/permissions.js'

interface Side {
  readonly id: string
  readonly ownerTable: OwnerTable
  readonly comparison: DigestComparison
}

function side(id: string, part: GossipRole = 'holder'): Side {
  const ownerTable = new OwnerTable(id, 1)
  const rights = new GossipPermissions({ self: id, part, accepts: () => true })
  return { id, ownerTable, comparison: new DigestComparison({ scope: 's', ownerTable, rights, random: seededRandom(1) }) }
}

/** Adds rows as if their owner had sent them. */
function addRows({ ownerTable }: Side, owner: string, rows: number, epoch = 1): void {
  const keyspace = ownerTable.get(owner) ?? ownerTable.open(owner, 0)
  const { max } = keyspace.summary.epoch === epoch ? keyspace.summary : { max: 0 }
  const sent = Array.from({ length: rows }, (_, at) => max + at + 1).map((version) => ({
    table: 't',
    key: `k${version}`,
    version,
    value: Uint8Array.of(1),
  }))
  keyspace.apply({ owner, epoch, from: max, to: max + rows, gc: 0, max: max + rows, reset: false, rows: sent })
}

/** All messages of a comparison that `a` starts. Neither side applies the deltas. */
function compare(a: Side, b: Side): readonly GossipMessage['type'][] {
  const messages: GossipMessage['type'][] = []
  let toB: readonly GossipMessage[] = [a.comparison.opening(b.id)]
  while (toB.length > 0) {
    messages.push(...toB.map(({ type }) => type))
    const toA = toB.flatMap((message) => respond(b, a.id, message))
    messages.push(...toA.map(({ type }) => type))
    toB = toA.flatMap((message) => respond(a, b.id, message))
  }
  return messages
}

function respond({ comparison }: Side, from: string, message: GossipMessage): readonly GossipMessage[] {
  switch (message.type) {
    case 'fingerprint':
      return comparison.onFingerprint(from, message.hash)
    case 'buckets':
      return comparison.onBuckets(from, message.hashes)
    case 'digest':
      return comparison.onDigest(from, message)
    default:
      return []
  }
}

/** Two sides with identical rows. */
function identicalSides(owners: number): readonly [Side, Side] {
  const both = [side('a'), side('b')] as const
  for (const each of both) {
    for (const { ownerTable } of both) if (ownerTable.own.owner !== each.id) each.ownerTable.open(ownerTable.own.owner, 1)
    for (let owner = 0; owner < owners; owner++) addRows(each, `owner${owner}`, 1)
  }
  return both
}

for (const owners of [1, 100, ownersPerDigest + 100]) {
  t.test(`two nodes that agree on ${owners} owners confirm it with one message under 60 bytes`, async (t) => {
    const [a, b] = identicalSides(owners)
    t.same(compare(a, b), ['fingerprint'])
    t.ok(encodeGossip(a.comparison.opening('b')).length < 60)
  })
}

t.test('nodes that differ exchange a digest, the missing rows and a request', async (t) => {
  const [a, b] = identicalSides(100)
  addRows(a, 'owner7', 1)
  t.same(compare(a, b), ['fingerprint', 'digest', 'deltas'], 'the first has more')
  t.same(compare(b, a), ['fingerprint', 'digest', 'digest', 'deltas'], 'the second has more')
})

t.test('with many owners, a digest lists only the buckets that differ', async (t) => {
  const [a, b] = identicalSides(ownersPerDigest + 100)
  addRows(a, 'owner7', 1)
  t.same(compare(a, b), ['fingerprint', 'buckets', 'digest', 'digest', 'deltas'])
  const [buckets] = b.comparison.onFingerprint('a', a.ownerTable.fingerprint()) as [GossipMessage & { type: 'buckets' }]
  const [digest] = a.comparison.onBuckets('b', buckets.hashes) as [GossipMessage & { type: 'digest' }]
  t.ok(digest.owners.length < 20, `${digest.owners.length} owners`)
  t.ok(digest.owners.some(({ owner }) => owner === 'owner7'))
})

t.test('a node that joined after an owner’s removal compares equal to nodes that refuse the owner', async (t) => {
  const [a, b] = identicalSides(10)
  addRows(a, 'removed', 3)
  // Dropping an owner at `bannedEpoch` refuses its rows permanently.
  a.ownerTable.drop('removed', bannedEpoch)
  t.same(compare(a, b), ['fingerprint'])
  addRows(b, 'removed', 3)
  t.not(compare(a, b).length, 1, 'a node that still holds the owner differs')
})

// A node hides an owner's rows while it considers that owner failed.
t.test('two nodes that hide an owner compare equal, whatever rows of it they hold', async (t) => {
  const [a, b] = identicalSides(10)
  addRows(a, 'failed', 3)
  t.not(compare(a, b).length, 1)
  for (const { ownerTable } of [a, b]) ownerTable.hide('failed', 0)
  t.same(compare(a, b), ['fingerprint'], 'one node never knew the owner')
  addRows(b, 'failed', 2)
  b.ownerTable.drop('failed', 1)
  t.same(compare(a, b), ['fingerprint'], 'one has dropped it')
  a.ownerTable.reveal('failed')
  t.not(compare(a, b).length, 1, 'it is back')
})

t.test('an author opens with a digest of itself and answers only digests', async (t) => {
  const author = side('a', 'author')
  const other = side('b')
  t.match(author.comparison.opening('b'), { type: 'digest', range: { of: 'listed' }, owners: [{ owner: 'a' }] })
  t.same(author.comparison.onFingerprint('b', other.ownerTable.fingerprint()), [])
  t.same(author.comparison.onBuckets('b', other.ownerTable.bucketHashes()), [])
})

t.test('fingerprints are equal exactly if the contents are, whatever the order of arrival', async (t) => {
  const entry = fc.record({ owner: fc.nat(4), rows: fc.integer({ min: 0, max: 2 }), epoch: fc.integer({ min: 1, max: 2 }) })
  const hold = (values: readonly { owner: number; rows: number; epoch: number }[]): Side => {
    const holder = side('x')
    for (const { owner, rows, epoch } of values) {
      addRows(holder, `o${owner}`, rows, epoch)
      holder.ownerTable.fingerprint() // fills the hash cache, which the next update must invalidate
    }
    return holder
  }
  const stateOf = ({ ownerTable }: Side): string =>
    [...ownerTable.summaries({ of: 'all' })]
      .map((each) => JSON.stringify(each))
      .sort()
      .join(' ')
  let equal = 0
  await fc.assert(
    fc.property(fc.array(entry, { maxLength: 8 }), fc.array(entry, { maxLength: 8 }), (first, second) => {
      for (const [one, other] of [
        [hold(first), hold(second)],
        [hold(first), hold([...first].sort((a, b) => a.owner - b.owner))],
      ] as const) {
        const isEqual = Buffer.compare(one.ownerTable.fingerprint(), other.ownerTable.fingerprint()) === 0
        if (isEqual) equal++
        if (isEqual !== (stateOf(one) === stateOf(other))) throw new Error(`${stateOf(one)} beside ${stateOf(other)}`)
      }
    }),
  )
  t.ok(equal > 20, 'enough of the generated pairs were equal')
})

function scopeOf(self: string, part: GossipRole): GossipScope {
  return new GossipScope({ scope: 's', self, epoch: 1, part, random: seededRandom(3), accepts: () => true })
}

t.test('the next tick starts a comparison with a new partner, and with no other', async (t) => {
  const partners = ['m1', 'm2', 'm3']
  for (const last of partners) {
    const space = scopeOf('m0', 'holder')
    space.partners(partners.filter((partner) => partner !== last))
    space.tick(0)
    space.partners(partners)
    t.same(
      space.tick(100).map(({ to }) => to),
      [last],
    )
  }
})

/** Virtual milliseconds until a reader that begins with nothing holds as much as its manager. */
function catchUpMs(owners: number, rowsEach: number): number {
  const [manager, reader] = [scopeOf('m1', 'holder'), scopeOf('r1', 'reader')]
  for (let number = 0; number < owners; number++) {
    const rows = Array.from({ length: rowsEach }, (_, at) => ({
      table: 'endpoints',
      key: `service0000a.${number}.${at}`,
      version: at + 1,
      value: new Uint8Array(70),
    }))
    const delta = {
      owner: `node${number}`.padEnd(12, 'x'),
      epoch: 1,
      from: 0,
      to: rowsEach,
      gc: 0,
      max: rowsEach,
      reset: false,
      rows,
    }
    manager.receive('m2', { type: 'deltas', scope: 's', deltas: [delta], push: false })
  }
  for (let nowMs = 0; nowMs < 200_000; nowMs += 100) manager.tick(nowMs) // let all pushes finish
  manager.readers(['r1'])
  reader.partners(['m1'])
  let nowMs = 200_000
  while ([...reader.ownersWithRows()].length < owners) {
    nowMs += 100
    const queue = reader.tick(nowMs).map(({ message }) => ({ to: manager, from: 'r1', message }))
    for (let next = queue.shift(); next !== undefined; next = queue.shift())
      for (const { message } of next.to.receive(next.from, next.message))
        queue.push(next.to === manager ? { to: reader, from: 'm1', message } : { to: manager, from: 'r1', message })
  }
  return nowMs - 200_000
}

for (const [owners, rowsEach] of [
  [5_000, 1],
  [5_000, 5],
  [1_500, 100],
] as const)
  t.test(`a reader new among ${owners} owners of ${rowsEach} rows each does not wait for its next comparisons`, async (t) => {
    const tookMs = catchUpMs(owners, rowsEach)
    t.ok(tookMs <= 5_000, `took ${tookMs} ms`)
  })
