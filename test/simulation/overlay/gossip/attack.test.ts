/**
 * Tests that a worker with a stolen key cannot use gossip to exhaust, crash or mislead a manager. m1 and m2 are managers, and w1
 * and w2 are workers.
 *
 * Each node is the "owner" of its rows, whose versions count up within an "epoch". A higher epoch replaces them all. A "delta"
 * carries the rows between two versions. A "digest" lists each owner's epoch, newest version (`max`) and the version up to which
 * tombstones are purged (`gc`). A "holder" stores all owners' rows, and may "retract" an owner's rows to remove them everywhere.
 */
import t from 'tap'
import { pick, type Random, randomBelow, seededRandom } from '../../../../lib/base/random.js'
import { natural } from '../../../../lib/base/wire/decode.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { defaultGossipTiming, GossipScope, ownerMaxBytes, ownerMaxRows } from '../../../../lib/overlay/gossip/gossip-scope.js'
import { Gossip } from '../../../../lib/overlay/gossip/index.js'
import type { Delta, GossipRow } from '../../../../lib/overlay/gossip/keyspace.js'
import { decodeGossip, encodeGossip, type GossipMessage, gossipMessageMaxBytes } from '../../../../lib/overlay/gossip/messages.js'
import { bannedEpoch } from '../../../../lib/overlay/gossip/owner-table.js'
import { claimedEpochMax } from '../../../../lib/overlay/gossip/permissions.js'
import { responsesMaxBytes } from '../../../../lib/overlay/gossip/response-budget.js'

/** A manager that accepts a worker's own rows, and any rows from other managers. */
function manager(): GossipScope {
  return new GossipScope({
    scope: 's',
    self: 'm1',
    epoch: 1,
    part: 'holder',
    random: seededRandom(1),
    accepts: (from, owner) => from === owner || from.startsWith('m'),
  })
}

/** Delivers a message and returns the responses, all through the wire encoding. Throws if a response exceeds the size limit. */
function exchange(space: GossipScope, from: string, message: GossipMessage): GossipMessage[] {
  return space.receive(from, decodeGossip(encodeGossip(message))).map((send) => {
    const bytes = encodeGossip(send.message)
    if (bytes.length > gossipMessageMaxBytes) throw new Error(`an answer of ${bytes.length} bytes`)
    return decodeGossip(bytes)
  })
}

/** A push of an owner's rows that follow the version `from`. A row without a value is a deletion (a tombstone). */
function deltas(owner: string, epoch: number, from: number, rows: readonly GossipRow[]): GossipMessage {
  const to = rows.at(-1)?.version ?? from
  const delta: Delta = { owner, epoch, from, to, gc: 0, max: to, reset: false, rows }
  return { type: 'deltas', scope: 's', deltas: [delta], push: true }
}

/** A flood of rows: three of 16 KB per message. */
function flood(space: GossipScope, epoch: number, messages: number): void {
  for (let at = 0; at < messages; at++) {
    const rows = [1, 2, 3].map((step) => {
      const version = at * 3 + step
      return { table: 'load', key: `k${version}`, version, value: new Uint8Array(16_000) }
    })
    exchange(space, 'w1', deltas('w1', epoch, at * 3, rows))
  }
}

t.test('a worker that exceeds its size limit is dropped until it restarts', async (t) => {
  const space = manager()
  exchange(space, 'w2', deltas('w2', 1, 0, [{ table: 'load', key: 'cpu', version: 1, value: Uint8Array.of(1) }]))
  flood(space, 1, Math.ceil(ownerMaxBytes / 48_000) + 50)
  // `overfull` counts the owners that were dropped for exceeding a size limit.
  t.equal(space.overfull, 1)
  t.equal([...space.rows('load')].filter(({ owner }) => owner === 'w1').length, 0, 'nothing of it is held')
  t.equal([...space.rows('load')].filter(({ owner }) => owner === 'w2').length, 1, 'other owners are unaffected')
  t.equal(exchange(space, 'w1', deltas('w1', 1, 2_000, [])).length, 0, 'and nothing of it is asked for')
  exchange(space, 'w1', deltas('w1', 2, 0, [{ table: 'load', key: 'cpu', version: 1, value: Uint8Array.of(7) }]))
  t.equal([...space.rows('load')].filter(({ owner }) => owner === 'w1').length, 1)
})

t.test('one-byte rows count against the row limit, since each takes hundreds of bytes of memory', async (t) => {
  const space = manager()
  for (let from = 0; from <= ownerMaxRows && space.overfull === 0; from += 1_000) {
    const rows = Array.from({ length: 1_000 }, (_, at): GossipRow => {
      const version = from + at + 1
      return { table: 'l', key: version.toString(36), version, value: Uint8Array.of(1) }
    })
    exchange(space, 'w1', deltas('w1', 1, from, rows))
  }
  t.equal(space.overfull, 1)
  t.notOk(space.holds('w1'))
})

// A `reset` delta starts an owner's rows afresh. The earlier rows are kept, unconfirmed, until the transfer reaches `max`.
t.test('unconfirmed rows still count against the limit after repeated resets', async (t) => {
  const space = manager()
  const messages = Math.ceil(ownerMaxBytes / 48_000) + 50
  for (let gc = 10; gc < messages + 10; gc++) {
    const rows = [1, 2, 3].map(
      (version): GossipRow => ({ table: 'l', key: `${gc}-${version}`, version, value: new Uint8Array(16_000) }),
    )
    const delta: Delta = { owner: 'w1', epoch: 1, from: 0, to: 3, gc, max: 2 ** 40, reset: true, rows }
    exchange(space, 'w1', { type: 'deltas', scope: 's', deltas: [delta], push: true })
  }
  t.equal(space.overfull, 1)
  t.notOk(space.holds('w1'))
})

/** The fastest of several rounds, which excludes noise from other processes. */
function leastMs(rounds: number, action: (round: number) => void): number {
  let leastMs = Number.POSITIVE_INFINITY
  for (let round = 0; round < rounds; round++) {
    const fromMs = performance.now()
    action(round)
    leastMs = Math.min(leastMs, performance.now() - fromMs)
  }
  return leastMs
}

/** A manager that holds this many rows of w1, with versions from 1 to `rows`. */
function managerWithRows(rows: number): GossipScope {
  const space = manager()
  for (let from = 0; from < rows; from += 1_000) {
    const some = Array.from({ length: Math.min(1_000, rows - from) }, (_, at): GossipRow => {
      const version = from + at + 1
      return { table: 'l', key: version.toString(36), version, value: Uint8Array.of(1) }
    })
    space.receive('w1', deltas('w1', 1, from, some))
  }
  space.takeChanges()
  return space
}

/** The next version of w1, with all earlier tombstones purged. */
function purgingDelta(version: number, rows: readonly GossipRow[]): GossipMessage {
  const [from, gc] = [version - 1, version - 1]
  const delta: Delta = { owner: 'w1', epoch: 1, from, to: version, gc, max: version, reset: false, rows }
  return { type: 'deltas', scope: 's', deltas: [delta], push: true }
}

/** Each kind of small message from w1 that might make a manager scan all its rows. `next` increases with every message. */
const smallMessages: Readonly<Record<string, (max: number, next: number) => GossipMessage>> = {
  'forgets one tombstone after another': (max, next) =>
    purgingDelta(max + next, [{ table: 'l', key: 'gone', version: max + next, value: undefined }]),
  'forgets tombstones where there are none': (max, next) => purgingDelta(max + next, []),
  'puts everything in doubt again and again': (max, next) => {
    const delta: Delta = { owner: 'w1', epoch: 1, from: 0, to: 0, gc: max + next, max: 2 ** 50, reset: true, rows: [] }
    return { type: 'deltas', scope: 's', deltas: [delta], push: true }
  },
}

for (const [kind, messageOf] of Object.entries(smallMessages)) {
  t.test(`a worker of 100,000 rows that ${kind} costs a manager about what one of ten does`, async (t) => {
    const [few, many] = [10, 100_000].map((rows) => {
      const space = managerWithRows(rows)
      let next = 0
      const send = (): void => void space.receive('w1', messageOf(rows, ++next))
      send() // the existing rows are moved only once
      return leastMs(20, () => {
        for (let message = 0; message < 20; message++) send()
      })
    }) as [number, number]
    t.ok(many < 50 * few, `${many} ms beside ${few} ms`)
  })
}

t.test('a row that is repeatedly rewritten or recreated counts only once against the size limit', async (t) => {
  const space = manager()
  for (let version = 1; version < 4_000; version += 2) {
    const value = new Uint8Array(16_000)
    exchange(
      space,
      'w1',
      deltas('w1', 1, version - 1, [
        { table: 'load', key: 'cpu', version, value },
        { table: 'load', key: 'cpu', version: version + 1, value: undefined },
      ]),
    )
  }
  t.equal(space.overfull, 0)
})

t.test('a worker cannot read, write, delete, hide or reset another owner’s rows', async (t) => {
  const space = manager()
  const own = [{ table: 'load', key: 'cpu', version: 1, value: Uint8Array.of(1) }]
  exchange(space, 'w2', deltas('w2', 1, 0, own))
  const before = [...space.rows('load')].length
  const forged: GossipMessage[] = [
    deltas('w2', 1, 1, [{ table: 'load', key: 'cpu', version: 2, value: Uint8Array.of(9) }]),
    deltas('w2', 1, 1, [{ table: 'load', key: 'cpu', version: 2, value: undefined }]),
    deltas('w2', 9, 0, []),
    deltas('m1', 1, 0, own),
    {
      type: 'digest',
      scope: 's',
      range: { of: 'all' },
      answer: 'wants-answer',
      owners: [{ owner: 'w2', epoch: 99, gc: 9, max: 9 }],
    },
  ]
  for (const message of forged) {
    const responses = exchange(space, 'w1', message)
    const sent = responses.flatMap((response) => (response.type === 'deltas' ? response.deltas : []))
    t.notOk(
      sent.some(({ owner }) => owner !== 'w1'),
      'no row of others',
    )
  }
  t.same([...space.rows('load')].length, before)
  t.same(space.get('w2', 'load', 'cpu'), Uint8Array.of(1))
  t.equal(space.summary('w2')?.epoch, 1)
})

// A node that hears of a higher epoch of itself moves above it. `claimedEpochMax` is the highest epoch that may be claimed.
t.test('a worker cannot make a manager raise its epoch and so exhaust its epochs', async (t) => {
  for (const epoch of [2, claimedEpochMax, Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER]) {
    const space = manager()
    space.write('load', 'cpu', Uint8Array.of(1))
    exchange(space, 'w1', deltas('m1', epoch, 0, []))
    const owners = [{ owner: 'm1', epoch, gc: 0, max: 9 }]
    exchange(space, 'w1', { type: 'digest', scope: 's', range: { of: 'all' }, answer: 'wants-answer', owners })
    t.equal(space.ownEpoch, 1, `${epoch}`)
    exchange(space, 'm2', { type: 'digest', scope: 's', range: { of: 'all' }, answer: 'wants-answer', owners })
    t.equal(
      space.ownEpoch,
      epoch < claimedEpochMax ? epoch + 1 : 1,
      'another manager may say so, as long as there is room above it',
    )
  }
})

t.test('the highest epochs cannot be claimed, so a retraction can always be encoded', async (t) => {
  const row = { table: 'load', key: 'cpu', version: 1, value: Uint8Array.of(1) }
  for (const epoch of [claimedEpochMax + 1, Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER]) {
    const space = manager()
    exchange(space, 'w1', deltas('w1', epoch, 0, [row]))
    t.notOk(space.holds('w1'), `${epoch}`)
  }
  const space = manager()
  space.partners(['m2'])
  for (const epoch of [claimedEpochMax - 2, claimedEpochMax]) {
    exchange(space, 'w1', deltas('w1', epoch, 0, [row]))
    t.ok(space.holds('w1'))
    space.retract('w1')
    t.notOk(space.holds('w1'))
    const sent = space.tick(epoch).flatMap(({ message }) => decodeGossip(encodeGossip(message)))
    t.ok(sent.some((message) => message.type === 'deltas' && message.deltas.some(({ owner }) => owner === 'w1')))
  }
})

/** As many summaries of one owner as a message holds. */
function repeated(owner: string, summary: { readonly epoch: number; readonly gc: number; readonly max: number }): GossipMessage {
  const owners = Array.from({ length: 2_610 }, () => ({ owner, ...summary }))
  return { type: 'digest', scope: 's', range: { of: 'listed' }, answer: 'wants-answer', owners }
}

t.test('a reader that lies about an owner’s epoch cannot silence that owner', async (t) => {
  for (const epoch of [2 ** 51 - 1, 2 ** 51, claimedEpochMax - 1, claimedEpochMax]) {
    const space = manager()
    const other = new GossipScope({
      scope: 's',
      self: 'w2',
      epoch: 5,
      part: 'author',
      random: seededRandom(2),
      accepts: () => true,
    })
    space.readers(['w1'])
    const owners = [{ owner: 'w2', epoch, gc: 0, max: 9 }]
    exchange(space, 'w1', { type: 'digest', scope: 's', range: { of: 'listed' }, answer: 'is-answer', owners })
    // w1, a "reader" that receives rows from the manager, has reported an owner that the manager lacks. The manager retracts that
    // owner at the reported epoch, which the real w2 must still be able to exceed.
    for (const [owner, claimed] of space.takeClaims()) space.retract(owner, claimed)
    other.partners(['m1'])
    other.write('load', 'cpu', Uint8Array.of(1))
    for (let nowMs = 0; nowMs < 5_000; nowMs += 100) {
      const toManager = other.tick(nowMs).map(({ message }) => message)
      for (let next = toManager.shift(); next !== undefined; next = toManager.shift())
        for (const response of exchange(space, 'w2', next)) toManager.push(...exchange(other, 'm1', response))
    }
    t.same(space.get('w2', 'load', 'cpu'), Uint8Array.of(1), `${epoch}`)
  }
})

t.test('a digest that names an owner twice is refused unread', async (t) => {
  const bytes = encodeGossip(repeated('worker000001', { epoch: 2, gc: 0, max: 0 }))
  t.ok(bytes.length <= gossipMessageMaxBytes, 'it is refused for what it says, not for its size')
  t.throws(() => decodeGossip(bytes), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

t.test('a node that is ahead on an owner is asked for the rows once, however often it reports that', async (t) => {
  const space = manager()
  exchange(space, 'w1', deltas('w1', 2 ** 40, 2 ** 40, []))
  const responses = space.receive('w1', repeated('w1', { epoch: 2 ** 41, gc: 0, max: 0 })).map(({ message }) => message)
  t.match(responses, [{ type: 'digest', owners: [{ owner: 'w1' }] }])
  t.equal((responses[0] as GossipMessage & { type: 'digest' }).owners.length, 1)
})

t.test('a request for missing rows fits the message limit, however many are missing', async (t) => {
  const space = manager()
  const owners = Array.from({ length: 3_500 }, (_, number) => ({ owner: `o${number}`, epoch: 2 ** 40 + 1, gc: 0, max: 9 }))
  for (let from = 0; from < owners.length; from += 400) {
    const opened = owners.slice(from, from + 400).map(({ owner }): Delta => {
      const rows = [{ table: 't', key: '', version: 2 ** 40, value: undefined }]
      return { owner, epoch: 2 ** 40, from: 0, to: 2 ** 40, gc: 0, max: 2 ** 40, reset: false, rows }
    })
    exchange(space, 'm2', { type: 'deltas', scope: 's', deltas: opened, push: false })
  }
  const digest = { type: 'digest', scope: 's', range: { of: 'listed' }, answer: 'wants-answer', owners } as const
  const requested = new Set<string>()
  for (let round = 0; round < 20; round++)
    for (const response of exchange(space, 'm2', digest))
      if (response.type === 'digest') for (const { owner } of response.owners) requested.add(owner)
  t.equal(requested.size, owners.length, 'and all of it in the end')
})

t.test('a node cannot learn a holder’s versions of other owners by naming them in deltas', async (t) => {
  const space = manager()
  exchange(space, 'w2', deltas('w2', 1, 0, [{ table: 'load', key: 'cpu', version: 1, value: Uint8Array.of(1) }]))
  const { deltas: forged } = deltas('w2', 1, 1, []) as GossipMessage & { type: 'deltas' }
  const own = deltas('w1', 1, 0, [{ table: 't', key: '', version: 1, value: Uint8Array.of(1) }]) as GossipMessage & {
    type: 'deltas'
  }
  for (const push of [true, false]) {
    const message = { type: 'deltas', scope: 's', push, more: { of: 'listed' } } as const
    const responses = exchange(space, 'w1', { ...message, deltas: [...forged, ...own.deltas] })
    const named = responses.flatMap((response) => (response.type === 'digest' ? response.owners : [])).map(({ owner }) => owner)
    t.notOk(named.includes('w2'))
  }
})

/** A manager that has recorded `count` owners as removed. */
function afterRemovals(count: number, self = 'm1'): GossipScope {
  const space = new GossipScope({
    scope: 's',
    self,
    epoch: 1,
    part: 'holder',
    random: seededRandom(count),
    accepts: (from, owner) => from === owner || from.startsWith('m'),
  })
  for (let number = 0; number < count; number++) space.setOwnerState(`worker${number}`.padEnd(12, 'x'), 'removed', 0)
  return space
}

// A comparison finds the rows that either of two nodes lacks. It narrows down from a `fingerprint` (one hash of everything),
// through `buckets` (hashes of groups of owners), to a digest.
t.test('comparisons fit the message limit after thousands of nodes were removed', async (t) => {
  const space = afterRemovals(5_000)
  for (const hash of [new Uint8Array(8), new Uint8Array(8).fill(7)])
    exchange(space, 'm2', { type: 'fingerprint', scope: 's', hash })
  const responses = exchange(space, 'm2', { type: 'buckets', scope: 's', hashes: new Uint8Array(2_048).fill(1) })
  t.equal(responses.length, 1)
  const [digest] = responses as [GossipMessage & { type: 'digest' }]
  t.notOk(
    digest.owners.some(({ epoch }) => epoch === bannedEpoch),
    'removed nodes are not listed, because Raft announces removals',
  )
})

/** Runs m1 and m2 for ten seconds as each other's only partner. */
function converse(m1: GossipScope, m2: GossipScope): void {
  m1.partners(['m2'])
  m2.partners(['m1'])
  let messages = 0
  for (let nowMs = 0; nowMs <= 10_000; nowMs += 100) {
    const queue = [
      ...m2.tick(nowMs).map(({ message }) => ({ to: m1, from: 'm2', message })),
      ...m1.tick(nowMs).map(({ message }) => ({ to: m2, from: 'm1', message })),
    ]
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const { to, from, message } = next
      if (++messages > 1_000) throw new Error('they ask each other without end')
      for (const response of exchange(to, from, message)) {
        const other = to === m1 ? ({ to: m2, from: 'm1' } as const) : ({ to: m1, from: 'm2' } as const)
        queue.push({ ...other, message: response })
      }
    }
  }
}

t.test('a peer that keeps sending a removed node’s rows is not asked for more', async (t) => {
  const [behind, space] = [afterRemovals(0, 'm2'), afterRemovals(10)]
  for (let number = 0; number < 10; number++) {
    const owner = `worker${number}`.padEnd(12, 'x')
    const rows = [1, 2, 3].map(
      (version): GossipRow => ({ table: 't', key: `${version}`, version, value: new Uint8Array(15_000) }),
    )
    exchange(behind, owner, deltas(owner, 1, 0, rows))
  }
  behind.write('t', 'own', Uint8Array.of(1))
  converse(space, behind)
  t.ok(space.get('m2', 't', 'own'), 'rows of other owners still arrive')
  t.same([...space.ownersWithRows()].sort(), ['m2'], 'and nothing of the removed comes back')
  t.equal([...behind.ownersWithRows()].length, 11)
})

t.test('two holders with conflicting histories of one epoch do not loop', async (t) => {
  const [one, other] = [afterRemovals(0), afterRemovals(0, 'm2')]
  const deliver = (space: GossipScope, delta: Partial<Delta>): void => {
    const full: Delta = { owner: 'w1', epoch: 5, from: 0, to: 1, gc: 0, max: 1, reset: false, rows: [], ...delta }
    exchange(space, 'w1', { type: 'deltas', scope: 's', deltas: [full], push: true })
  }
  const row = (version: number, size: number): GossipRow => ({
    table: 't',
    key: `${version}`,
    version,
    value: new Uint8Array(size),
  })
  deliver(one, { gc: 1_000, max: 1_000, rows: [row(1, 1)] })
  for (let version = 1; version <= 30; version++)
    deliver(other, { from: version - 1, to: version, max: 30, rows: [row(version, 16_000)] })
  converse(one, other)
  one.write('t', 'own', Uint8Array.of(1))
  converse(one, other)
  t.ok(other.get('m1', 't', 'own'))
})

t.test('temporarily refused owners are listed, in as many messages as needed', async (t) => {
  const space = manager()
  const count = 3_000
  for (let number = 0; number < count; number++) {
    const owner = `worker${number}`.padEnd(12, 'x')
    exchange(space, owner, deltas(owner, 2 ** 40 + 1, 0, [{ table: 't', key: '', version: 2 ** 40, value: Uint8Array.of(1) }]))
    space.setOwnerState(owner, 'failed', 0)
  }
  // After `hideMs`, the rows of a failed owner are dropped and refused for the time being.
  space.tick(defaultGossipTiming.hideMs)
  const listed = new Set<string>()
  for (let round = 0; round < 40; round++)
    for (const response of exchange(space, 'm2', { type: 'buckets', scope: 's', hashes: new Uint8Array(2_048).fill(1) }))
      if (response.type === 'digest') for (const { owner } of response.owners) listed.add(owner)
  t.equal(listed.size, count + 1)
})

t.test('owner names of maximum length do not push a message over the size limit', async (t) => {
  const space = manager()
  const names = Array.from({ length: 400 }, (_, number) => `o${number}`.padEnd(256, 'x'))
  for (const owner of names)
    exchange(space, 'm2', deltas(owner, 2 ** 40, 0, [{ table: 't', key: '', version: 2 ** 40, value: undefined }]))
  const listed = new Set<string>()
  for (let round = 0; round < 30; round++) {
    for (const response of exchange(space, 'm2', { type: 'fingerprint', scope: 's', hash: new Uint8Array(8) }))
      if (response.type === 'digest') for (const { owner } of response.owners) listed.add(owner)
    const nothing = { type: 'digest', scope: 's', range: { of: 'all' }, answer: 'is-answer', owners: [] } as const
    const sent = exchange(space, 'm2', nothing)
    t.equal(sent.flatMap((response) => (response.type === 'deltas' ? response.deltas : [])).length, names.length + 1)
  }
  t.equal(listed.size, names.length + 1, 'what does not fit into one comparison is listed in another')
})

t.test('a digest that names more buckets than there are is refused unread', async (t) => {
  const buckets = new Array<number>(257).fill(0)
  const message: GossipMessage = {
    type: 'digest',
    scope: 's',
    range: { of: 'buckets', buckets },
    answer: 'wants-answer',
    owners: [],
  }
  t.throws(() => decodeGossip(encodeGossip(message)), { code: 'ERR_SKEIN_BAD_MESSAGE' })
})

t.test('a peer that is ahead but has purged less is sent no invalid delta', async (t) => {
  const space = manager()
  const delta: Delta = {
    owner: 'w1',
    epoch: 1,
    from: 0,
    to: 3,
    gc: 3,
    max: 3,
    reset: false,
    rows: [{ table: 'load', key: 'cpu', version: 3, value: Uint8Array.of(1) }],
  }
  exchange(space, 'w1', { type: 'deltas', scope: 's', deltas: [delta], push: true })
  const owners = [{ owner: 'w1', epoch: 1, gc: 1, max: 9 }]
  const responses = exchange(space, 'm2', { type: 'digest', scope: 's', range: { of: 'listed' }, answer: 'wants-answer', owners })
  t.match(responses, [{ type: 'digest', owners: [{ owner: 'w1', max: 3 }] }], 'it asks for what it lacks')
})

/** A well-formed message of any type, with boundary values for its numbers. */
function randomMessage(random: Random): GossipMessage {
  const number = (): number =>
    pick(random, [0, 1, 2, 3, 5, 100, 2 ** 32, 2 ** 52, Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER]) as number
  const owner = (): string => pick(random, ['m1', 'm2', 'w1', 'w2', '']) as string
  const some = <T>(make: () => T): T[] => Array.from({ length: randomBelow(random, 5) }, make)
  const delta = (): Delta => {
    const [from = 0, to = 0, max = 0] = [number(), number(), number()].sort((a, b) => a - b)
    const versions = new Set(some(() => Math.min(to, from + 1 + randomBelow(random, 8))).sort((a, b) => a - b))
    const rows = [...versions]
      .filter((version) => version > from)
      .map((version) => ({
        table: 't',
        key: `k${randomBelow(random, 4)}`,
        version,
        value: random() < 0.3 ? undefined : new Uint8Array(randomBelow(random, 40)),
      }))
    const reset = from === 0 && random() < 0.3
    return { owner: owner(), epoch: number(), from, to, gc: Math.min(number(), max), max, reset, rows }
  }
  const range = pick(random, [
    { of: 'all' },
    { of: 'listed' },
    { of: 'buckets', buckets: some(() => randomBelow(random, 256)) },
  ] as const) as { readonly of: 'all' }
  const kinds: readonly GossipMessage[] = [
    {
      type: 'digest',
      scope: 's',
      range,
      answer: random() < 0.5 ? 'is-answer' : 'wants-answer',
      owners: some(() => ({ owner: owner(), epoch: number(), gc: number(), max: number() })),
    },
    { type: 'fingerprint', scope: 's', hash: Uint8Array.from({ length: 8 }, () => randomBelow(random, 256)) },
    { type: 'buckets', scope: 's', hashes: Uint8Array.from({ length: 2_048 }, () => randomBelow(random, 256)) },
    { type: 'deltas', scope: 's', deltas: some(delta), push: random() < 0.5, ...(random() < 0.2 && { more: range }) },
  ]
  return pick(random, kinds) as GossipMessage
}

t.test('a holder survives 20,000 well-formed random messages and sends only valid messages', async (t) => {
  const random = seededRandom(Number(process.env.SKEIN_FUZZ_SEED ?? 11))
  let space = manager()
  let nowMs = 0
  for (let round = 0; round < 20_000; round++) {
    const message = randomMessage(random)
    let readable: GossipMessage
    try {
      readable = decodeGossip(encodeGossip(message))
    } catch {
      continue // the decoder rejects inconsistent messages
    }
    for (const { message: response } of space.receive(pick(random, ['w1', 'm2']) as string, readable))
      decodeGossip(encodeGossip(response))
    nowMs += randomBelow(random, 60)
    for (const { message } of space.tick(nowMs)) decodeGossip(encodeGossip(message))
    space.takeChanges()
    if (random() < 0.01) space.retract(pick(random, ['w1', 'w2']) as string)
    if (random() < 0.01) space.write('t', `own${randomBelow(random, 5)}`, Uint8Array.of(1))
    if (random() < 0.01)
      space.setOwnerState(pick(random, ['w1', 'w2']) as string, pick(random, ['alive', 'failed'] as const) as 'alive', nowMs)
    space.partners(['m2', 'w1'])
    if (round % 500 === 499) space = manager()
  }
  t.pass()
})

/** A scope name of the maximum length. */
const scope = 's'.repeat(256)
const edges = [0, 1, 2, 255, 2 ** 16, 2 ** 32, 2 ** 48, 2 ** 51, 2 ** 52, Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER]

/** A message of maximum size. Its lists repeat one owner, name thousands of owners, or use long names. */
function hugeMessage(random: Random, from: string): GossipMessage {
  const number = (): number => pick(random, edges) as number
  const nameLength = pick(random, [1, 12, 12, 256]) as number
  const count = Math.floor(randomBelow(random, 62_000) / (nameLength + (pick(random, [8, 30]) as number)))
  const ownerOf: (at: number) => string = pick(random, [
    (at: number) => `${at}`.padStart(nameLength, 'o').slice(0, 256),
    (at: number) => `${randomBelow(random, count) + at}`.padStart(nameLength, 'x'),
    (at: number) => (at === 0 ? from : `${at}`.padStart(nameLength, 'o')),
    () => from,
  ]) as (at: number) => string
  const many = <T>(make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at))
  const range = pick(random, [
    { of: 'all' },
    { of: 'listed' },
    { of: 'buckets', buckets: Array.from({ length: 256 }, () => randomBelow(random, 256)) },
  ] as const) as { readonly of: 'all' }
  const epoch = number()
  if (random() < 0.6) {
    const owners = many((at) => ({ owner: ownerOf(at), epoch, gc: number(), max: number() }))
    return { type: 'digest', scope, range, answer: random() < 0.3 ? 'is-answer' : 'wants-answer', owners }
  }
  const deltas = many((at): Delta => {
    const [first = 0, to = 0, max = 0] = [number(), number(), number()].sort((a, b) => a - b)
    const value = random() < 0.3 ? undefined : new Uint8Array(randomBelow(random, 4))
    const rows = to > first ? [{ table: '', key: `${randomBelow(random, 3)}`, version: to, value }] : []
    return {
      owner: ownerOf(at),
      epoch,
      from: first,
      to,
      gc: Math.min(number(), max),
      max,
      reset: first === 0 && random() < 0.3,
      rows,
    }
  })
  // Use as many entries as fit, because the test is about their content.
  while (deltas.length > 0 && encodeGossip({ type: 'deltas', scope, deltas, push: true }).length > 60_000)
    deltas.splice(0, Math.ceil(deltas.length / 8))
  return { type: 'deltas', scope, deltas, push: random() < 0.5, ...(random() < 0.5 && { more: range }) }
}

t.test('messages with lists of maximum size do not crash a manager', async (t) => {
  const random = seededRandom(Number(process.env.SKEIN_FUZZ_SEED ?? 12))
  let [read, responded, largestBytes] = [0, 0, 0]
  for (let incarnation = 0; incarnation < 6; incarnation++) {
    const clock = new ManualClock()
    await using gossip = new Gossip({
      self: 'm1',
      epoch: 1,
      clock,
      random,
      accepts: (_scope, from, owner) => from === owner || from.startsWith('m'),
      send: (_to, bytes) => {
        decodeGossip(bytes)
        responded++
        largestBytes = Math.max(largestBytes, bytes.length)
        return random() < 0.9
      },
    })
    gossip.join(scope, { part: 'holder' })
    gossip.partners(scope, ['m2'])
    gossip.readers(scope, ['w1', 'w2'])
    gossip.start()
    const table = gossip.table(scope, '', natural)
    for (let round = 0; round < 30; round++) {
      const from = pick(random, incarnation % 2 === 0 ? ['w1', 'w2'] : ['w1', 'm2']) as string
      gossip.receive(from, encodeGossip(hugeMessage(random, from)))
      gossip.receive(from, encodeGossip({ type: 'fingerprint', scope, hash: new Uint8Array(8) }))
      gossip.receive(from, encodeGossip({ type: 'buckets', scope, hashes: new Uint8Array(2_048).fill(round) }))
      const nobody = { type: 'digest', scope, range: { of: 'all' }, answer: 'wants-answer', owners: [] } as const
      gossip.receive(from, encodeGossip(nobody))
      if (random() < 0.1) table.set('own', round)
      for (const owner of gossip.owners(scope).filter(() => random() < 0.05))
        gossip.setOwnerState(owner, pick(random, ['failed', 'removed', 'alive'] as const) as 'failed', scope)
      for (const [owner, epoch] of [...gossip.takeClaims(scope)].slice(0, 20)) gossip.retract(scope, owner, epoch)
      clock.advance(randomBelow(random, 400))
    }
    read += gossip.counters.received
  }
  t.ok(read > 500, `${read} were read`)
  t.ok(responded > 500, `${responded} answers and pushes`)
  t.ok(largestBytes > 30_000, `up to ${largestBytes} bytes`)
})

t.test('a node that keeps requesting everything is rate limited without affecting other nodes', async (t) => {
  const clock = new ManualClock()
  const sent = new Map<string, number>()
  const bytesTo = (node: string): number => sent.get(node) ?? 0
  await using gossip = new Gossip({
    self: 'm1',
    epoch: 1,
    clock,
    random: seededRandom(1),
    accepts: (_scope, from, owner) => from === owner || from.startsWith('m'),
    tells: () => true,
    send: (to, bytes) => {
      sent.set(to, (sent.get(to) ?? 0) + bytes.length)
      return true
    },
  })
  gossip.join('s', { part: 'holder' })
  gossip.partners('s', ['m2'])
  const table = gossip.table('s', 't', natural)
  for (let row = 0; row < 20_000; row++) table.set(`key ${row}`, row)
  const everything = encodeGossip({ type: 'digest', scope: 's', range: { of: 'all' }, answer: 'wants-answer', owners: [] })
  const fingerprint = encodeGossip({ type: 'fingerprint', scope: 's', hash: new Uint8Array(8) })
  const request = (from: string, question: Uint8Array, times: number): void => {
    for (let time = 0; time < times; time++) gossip.receive(from, question)
  }
  request('w2', everything, 1)
  const one = bytesTo('w2')
  t.ok(one > 200_000, `${one} bytes for ${everything.length}`)
  request('w1', everything, 200)
  t.ok(bytesTo('w1') > responsesMaxBytes / 2, `${bytesTo('w1')} bytes`)
  t.ok(bytesTo('w1') <= responsesMaxBytes + one, `${bytesTo('w1')} bytes`)
  // `overasked` counts the messages dropped by the rate limit.
  t.equal(gossip.counters.overasked > 100, true)
  request('w2', everything, 1)
  t.equal(bytesTo('w2'), 2 * one, 'another is answered')
  request('m2', everything, 70)
  t.equal(bytesTo('m2'), 70 * one, 'a manager may ask for all it lacks')
  const before = gossip.counters
  request('w3', fingerprint, 2_000)
  t.ok(gossip.counters.received - before.received <= 256, 'small questions count too')
  clock.advance(1_000)
  const past = bytesTo('w1')
  request('w1', everything, 1)
  t.equal(bytesTo('w1'), past + one, 'and a second later it is answered again')
})
