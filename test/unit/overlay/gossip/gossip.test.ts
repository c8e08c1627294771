/**
 * Tests `Gossip`, which replicates rows that only their owner node writes, on a manual clock and an in-memory network. A `holder`
 * (a manager) stores and relays all rows, while an `author` (a worker) stores and sends only its own. Updates are pushed to a
 * node's partners, and periodic comparisons repair lost pushes.
 */
import t from 'tap'
import type { Clock } from '../../../../lib/base/clock.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { natural, string } from '../../../../lib/base/wire/decode.js'
import { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { Gossip } from '../../../../lib/overlay/gossip/index.js'
import { decodeGossip, encodeGossip } from '../../../../lib/overlay/gossip/messages.js'

interface Fixture {
  readonly clock: ManualClock
  /** The nodes that can neither send nor receive. */
  readonly cut: Set<string>
  readonly nodes: Map<string, Gossip>
  /** How often a node's timer went off. */
  ticks(node: string): number
  add(self: string, part: 'holder' | 'author', accepts?: (from: string, owner: string) => boolean): Gossip
}

function setUp(): Fixture {
  const clock = new ManualClock()
  const random = seededRandom(4)
  const nodes = new Map<string, Gossip>()
  const cut = new Set<string>()
  const ticks = new Map<string, number>()
  return {
    clock,
    cut,
    nodes,
    ticks: (node) => ticks.get(node) ?? 0,
    add(self, part, accepts = () => true) {
      const gossip = new Gossip({
        self,
        epoch: 1,
        clock: counting(clock, () => ticks.set(self, (ticks.get(self) ?? 0) + 1)),
        random,
        accepts: (_scope, from, owner) => accepts(from, owner),
        send: (to, bytes) => {
          if (cut.has(self) || cut.has(to)) return false
          clock.after(1, () => nodes.get(to)?.receive(self, bytes))
          return true
        },
      })
      gossip.join('managers', { part })
      gossip.start()
      nodes.set(self, gossip)
      return gossip
    },
  }
}

function counting(clock: Clock, count: () => void): Clock {
  return {
    now: () => clock.now(),
    wallMs: () => clock.wallMs(),
    every: (periodMs, action) => clock.every(periodMs, action),
    after: (delayMs, action) =>
      clock.after(delayMs, () => {
        count()
        action()
      }),
  }
}

/** The table `load` in the scope `managers` (a separately replicated set of tables). Its values are natural numbers. */
const loadTable = (gossip: Gossip) => gossip.table('managers', 'load', natural)

t.test('all managers learn the rows that each worker sends to one manager, and workers receive none', async (t) => {
  const w = setUp()
  const managers = ['m1', 'm2', 'm3'].map((id) => w.add(id, 'holder'))
  for (const manager of managers) manager.partners('managers', ['m1', 'm2', 'm3'])
  const workers = Array.from({ length: 30 }, (_each, n) => w.add(`w${n}`, 'author'))
  for (const [n, worker] of workers.entries()) {
    worker.partners('managers', [`m${1 + (n % 3)}`])
    loadTable(worker).set('cpu', n)
  }
  w.clock.advance(3_000)
  for (const manager of managers) {
    t.equal([...loadTable(manager).rows()].length, 30)
    t.equal(loadTable(manager).get('w7', 'cpu'), 7)
  }
  t.equal([...loadTable(workers[0] as Gossip).rows()].length, 1)
  loadTable(workers[7] as Gossip).set('cpu', 700)
  w.clock.advance(300)
  t.equal(loadTable(managers[0] as Gossip).get('w7', 'cpu'), 700, 'the update arrives within two flushes')
})

t.test('a worker that switches managers sends its rows, including changes made while it had no manager', async (t) => {
  const w = setUp()
  const m1 = w.add('m1', 'holder')
  const m2 = w.add('m2', 'holder')
  const worker = w.add('w1', 'author')
  worker.partners('managers', ['m1'])
  loadTable(worker).set('cpu', 1)
  w.clock.advance(500)
  t.equal(loadTable(m1).get('w1', 'cpu'), 1)
  worker.partners('managers', [])
  loadTable(worker).set('cpu', 2)
  loadTable(worker).set('mem', 3)
  w.clock.advance(500)
  worker.partners('managers', ['m2'])
  w.clock.advance(200)
  t.equal(loadTable(m2).get('w1', 'cpu'), 2)
  t.equal(loadTable(m2).get('w1', 'mem'), 3)
})

t.test('a worker can neither send nor receive another owner’s rows', async (t) => {
  const w = setUp()
  const manager = w.add('m1', 'holder', (from, owner) => !from.startsWith('w') || from === owner)
  const honest = w.add('w1', 'author')
  honest.partners('managers', ['m1'])
  loadTable(honest).set('cpu', 1)
  w.clock.advance(500)
  // A modified worker that stores and relays rows like a manager.
  const liar = w.add('w2', 'holder')
  liar.partners('managers', ['m1'])
  liar.receive('x', encodeGossip(forged('w1', 99)))
  t.equal(loadTable(liar).get('w1', 'cpu'), 99)
  w.clock.advance(10_000)
  t.equal(loadTable(manager).get('w1', 'cpu'), 1)
  t.equal([...loadTable(liar).rows()].filter(({ owner }) => owner === 'm1').length, 0)
})

function forged(owner: string, value: number) {
  const row = { table: 'load', key: 'cpu', version: 50, value: Uint8Array.of(value) }
  const delta = { owner, epoch: 7, from: 0, to: 50, gc: 0, max: 50, reset: false, rows: [row] as const }
  return { type: 'deltas' as const, scope: 'managers', deltas: [delta] as const, push: true }
}

t.test('watch reports old and new values, merges intermediate changes and omits reverted changes', async (t) => {
  const w = setUp()
  const gossip = w.add('a', 'holder')
  const table = loadTable(gossip)
  const stop = new AbortController()
  const watch = table.watch(stop.signal)
  const first = watch.next()
  table.set('k', 1)
  t.same((await first).value, [{ owner: 'a', key: 'k', prev: undefined, next: 1 }])
  table.delete('k')
  table.set('k', 2)
  table.set('other', 1)
  table.delete('other')
  t.same((await watch.next()).value, [{ owner: 'a', key: 'k', prev: 1, next: 2 }])
  const quiet = watch.next()
  table.set('k', 3)
  table.set('k', 2)
  table.set('j', 5)
  t.same((await quiet).value, [{ owner: 'a', key: 'j', prev: undefined, next: 5 }])
  const last = watch.next()
  stop.abort()
  t.equal((await last).done, true)
})

t.test('undecodable rows are hidden and undecodable messages are counted, without a crash', async (t) => {
  const w = setUp()
  const gossip = w.add('a', 'holder')
  gossip.table('managers', 'names', string).set('k', 'text')
  const other = w.add('b', 'holder')
  other.partners('managers', ['a'])
  gossip.partners('managers', ['b'])
  w.clock.advance(500)
  const numbers = other.table('managers', 'names', natural)
  for (let attempt = 0; attempt < 3; attempt++) t.same([...numbers.rows()], [])
  t.equal(numbers.get('a', 'k'), undefined)
  t.equal(other.counters.unreadable, 1, 'one row, however often it is looked at')
  gossip.table('managers', 'names', string).set('k', 'other')
  w.clock.advance(500)
  t.same([...numbers.rows()], [])
  t.equal(other.counters.unreadable, 2)
  gossip.receive('b', Uint8Array.of(1, 2, 3))
  gossip.receive(
    'b',
    encodeGossip({ type: 'digest', scope: 'elsewhere', range: { of: 'all' }, answer: 'wants-answer', owners: [] }),
  )
  // `strange` counts the messages for scopes that this node has not joined.
  t.match(gossip.counters, { malformed: 1, strange: 1 })
  other.leave('managers')
  t.equal(other.counters.unreadable, 2, 'a count never falls')
})

t.test('a row’s age uses the holder’s clock, and a hidden owner’s rows return unchanged', async (t) => {
  const w = setUp()
  const [a, b] = [w.add('a', 'holder'), w.add('b', 'holder')]
  a.partners('managers', ['b'])
  b.partners('managers', ['a'])
  loadTable(a).set('cpu', 1)
  w.clock.advance(200)
  t.equal(loadTable(b).get('a', 'cpu'), 1)
  w.clock.advance(5_000)
  t.ok((b.ageMs('a') ?? 0) >= 5_000)
  t.equal(b.ageMs('nobody'), undefined)
  b.setOwnerState('a', 'failed')
  t.equal(loadTable(b).get('a', 'cpu'), undefined)
  b.setOwnerState('a', 'alive')
  t.equal(loadTable(b).get('a', 'cpu'), 1)
})

t.test('the decoder refuses unordered versions, oversized rows and invalid names', async (t) => {
  const good = forged('w1', 1)
  t.same(decodeGossip(encodeGossip(good)), good)
  const [delta] = good.deltas
  const row = delta.rows[0] as (typeof delta.rows)[0]
  for (const bad of [
    { ...delta, rows: [row, row] },
    { ...delta, to: 49 },
    { ...delta, max: 10 },
    { ...delta, from: 60 },
    { ...delta, reset: true, from: 3 },
    { ...delta, rows: [{ ...row, value: new Uint8Array(16 * 1024 + 1) }] },
    { ...delta, rows: [{ ...row, key: 'a\u0000b' }] },
  ]) {
    t.throws(() => decodeGossip(encodeGossip({ ...good, deltas: [bad] })), { code: 'ERR_SKEIN_BAD_MESSAGE' })
  }
})

/** Three managers plus workers that are each linked to two managers, after gossip has converged. */
function settled(workersTotal: number): Fixture {
  const w = setUp()
  const managers = ['m1', 'm2', 'm3']
  for (const id of managers) w.add(id, 'holder').partners('managers', managers)
  for (let n = 0; n < workersTotal; n++) {
    const worker = w.add(`worker00000${n}`, 'author')
    worker.partners('managers', [`m${1 + (n % 3)}`, `m${1 + ((n + 1) % 3)}`])
    loadTable(worker).set('cpu', n)
  }
  w.clock.advance(30_000)
  return w
}

t.test('an idle worker wakes and sends only every eight seconds, and an idle manager sends every four', async (t) => {
  const w = settled(30)
  const [manager, worker] = [w.nodes.get('m1'), w.nodes.get('worker000003')] as [Gossip, Gossip]
  const before = { worker: worker.counters, manager: manager.counters, wakes: w.ticks('worker000003') }
  w.clock.advance(60_000)
  const sent = worker.counters.sent - before.worker.sent
  t.ok(sent >= 6 && sent <= 10, `${sent} messages of a worker in a minute`)
  t.equal(w.ticks('worker000003') - before.wakes, sent, 'its timer fires only when it has something to send')
  t.ok(worker.counters.sentBytes - before.worker.sentBytes < 60 * 15, 'less than 15 bytes a second')
  const managers = manager.counters.sent - before.manager.sent
  t.ok(managers >= 12 && managers <= 20, `${managers} messages of a manager in a minute`)
  t.ok((manager.counters.sentBytes - before.manager.sentBytes) / managers < 60, 'each message is only a hash of its state')
})

t.test('an update wakes an idle worker at once and triggers a comparison within two seconds', async (t) => {
  const w = settled(30)
  const worker = w.nodes.get('worker000003') as Gossip
  loadTable(worker).set('cpu', 99)
  w.clock.advance(110)
  t.equal(loadTable(w.nodes.get('m1') as Gossip).get('worker000003', 'cpu'), 99)
  const pushed = worker.counters.sent
  w.clock.advance(2_000)
  t.ok(worker.counters.sent - pushed >= 3, 'the second push to two managers, and a comparison')
})

t.test('an update dropped by a congested link is sent as soon as there is capacity, even after idling', async (t) => {
  const w = settled(3)
  const worker = w.nodes.get('worker000000') as Gossip
  w.cut.add('worker000000')
  loadTable(worker).set('cpu', 99)
  w.clock.advance(30_000)
  t.equal(loadTable(w.nodes.get('m1') as Gossip).get('worker000000', 'cpu'), 0)
  w.cut.delete('worker000000')
  w.clock.advance(150)
  t.equal(loadTable(w.nodes.get('m1') as Gossip).get('worker000000', 'cpu'), 99)
})

// Rows of a higher epoch replace an owner's earlier rows, so a node that rejoins a scope needs a new epoch.
t.test('leaving scopes keeps only one epoch, higher than all epochs used in them', async (t) => {
  const gossip = setUp().add('a', 'holder')
  const epochIn = (scope: string): number => {
    gossip.join(scope, { part: 'holder' })
    return gossip.epochOf(scope, 'a') ?? 0
  }
  const first = epochIn('one')
  t.equal(epochIn('two'), first)
  gossip.leave('one')
  gossip.leave('two')
  t.equal(epochIn('three'), first + 1)
  t.equal(epochIn('one'), first + 1)
})
