/**
 * Tests `MachineCopy`, one manager's replica of an app's state machine, which applies commands and checkpoints (stored snapshots)
 * from the store's tables. `openHarness` gives a real store with a manual clock, `found` is the operation that bootstraps a
 * cluster, and `Ledger` is a state machine of account balances.
 */
import { deepStrictEqual } from 'node:assert'
import { setImmediate } from 'node:timers/promises'
import * as fc from 'fast-check'
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { seededRandom } from '../../../../lib/base/random.js'
import { type MachineCopy, OwnMachines } from '../../../../lib/features/machines/index.js'
import { CheckpointPieceWriter, chunksOf, pieceBytes } from '../../../../lib/features/machines/pieces.js'
import { snapshotSilenceMs } from '../../../../lib/features/machines/snapshots.js'
import type { ManualClock } from '../../../../lib/lab/testing/manual-clock.js'
import { brokenInvariants } from '../../../../lib/protocol/store/invariants.js'
import { Store } from '../../../../lib/protocol/store/store.js'
import type { Tables } from '../../../../lib/protocol/store/tables.js'
import { snapshotForms } from '../../../support/snapshot-forms.js'
import { found, newestLevel, openHarness } from '../../protocol/store/harness.js'
import { codec, Ledger } from './ledger.js'

const name = 'ledger'
const wait = { deadlineMs: 60_000 }

/** Starts a replica that follows `store`. `current` waits until it has caught up, and returns its balances. */
function startReplica(store: Store, clock: ManualClock, machine = new Ledger()) {
  const own = new OwnMachines({ clock, logger: silentLogger, isManager: () => true })
  own.add(name, machine)
  const attach = (store: Store) => own.attach({ store, confirm: async () => undefined })
  const copy = own.get(name) as MachineCopy
  return { machine, copy, attach, detach: attach(store), current: () => copy.at(copy.lastIndex, () => machine.balances, wait) }
}

async function leader() {
  const { store, clock, log, submit } = await openHarness()
  await submit(found, newestLevel)
  await submit({ op: 'machine.open', name })
  const own = startReplica(store, clock)
  const append = (to: string, amount = 1) => submit({ op: 'machine.append', name, data: codec.encode({ to, amount }) })
  /** Takes a snapshot and stores its piece. Returns the function that makes it the current checkpoint. */
  const capture = async () => {
    const { index, pieces } = await own.copy.capture(wait)
    const checkpoint = `c${log.length}`
    await submit({ op: 'machine.piece', name, checkpoint, index, number: 0, data: pieces[0] as Uint8Array })
    return () => submit({ op: 'machine.switch', name, checkpoint, pieces: 1 })
  }
  return { ...own, store, clock, log, append, capture }
}

t.test('every replica applies each command once, whatever happens to its tables', async (t) => {
  // `capture` takes a checkpoint, and `switch` makes it current. `send` replicates the log to the follower, and `install` a Raft
  // snapshot. `promote` gives the follower an empty store, as when it becomes a manager again. `turn` lets the event loop run.
  const step = fc.constantFrom('append', 'append', 'many', 'throw', 'capture', 'switch', 'send', 'install', 'promote', 'turn')
  const property = fc.property(fc.array(step, { minLength: 10, maxLength: 40 }), async (steps) => {
    const lead = await leader()
    const open = () => Store.open({ clock: lead.clock, random: seededRandom(2) })
    let store = await open()
    const follower = startReplica(store, lead.clock)
    const send = () => {
      for (let index = store.appliedIndex + 1; index <= lead.log.length; index++)
        store.apply(lead.log[index - 1] as Uint8Array, { index, term: 1 })
      store.applied(lead.log.length)
    }
    const expected = new Map<string, number>()
    const append = async (to: string) => {
      expected.set(to, (expected.get(to) ?? 0) + 1)
      return [await lead.append(to), expected.get(to)] as const
    }
    let finish: (() => Promise<unknown>) | undefined
    for (const [at, each] of steps.entries()) {
      if (each === 'append') await append(`a${at % 3}`)
      else if (each === 'many') for (let count = 0; count < 40; count++) await append('many')
      else if (each === 'throw') await lead.append('a0', -1)
      else if (each === 'capture') finish = await lead.capture()
      else if (each === 'switch') [finish] = [undefined, await finish?.()]
      else if (each === 'send') send()
      else if (each === 'install') await store.restore(lead.store.snapshot(), { index: lead.log.length })
      else if (each === 'turn') await setImmediate()
      else {
        follower.detach()
        store = await open()
        follower.detach = follower.attach(store)
      }
      deepStrictEqual(brokenInvariants(lead.store.view() as Tables), [])
    }
    const [index, value] = await append('a0')
    await finish?.()
    send()
    deepStrictEqual([...store.view().machines.rows()], [...lead.store.view().machines.rows()])
    for (const each of [lead, follower]) {
      deepStrictEqual(await each.current(), expected)
      deepStrictEqual((each.copy.resultAt(index) as { value: unknown }).value, value)
      deepStrictEqual(new Set(each.machine.applied.map((at) => at.index)).size, each.machine.applied.length)
    }
  })
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 60 }))
})

t.test('chunks keep their boundaries across pieces', async (t) => {
  for (const sizes of [[0], [0, 0, 1], [pieceBytes - 4], [pieceBytes - 6, 3, 0], [1, 2 * pieceBytes + 1, 0]]) {
    const [writer, chunks] = [new CheckpointPieceWriter(), sizes.map((size, at) => Buffer.alloc(size, at + 1))]
    for (const chunk of chunks) writer.add(chunk)
    t.doesNotThrow(() => deepStrictEqual([...chunksOf(writer.finish())], chunks))
  }
})

t.test('a leader whose first checkpoint was lost starts from that of the next leader', async (t) => {
  const next = await leader()
  const deposed = startReplica(next.store, next.clock)
  deposed.machine.balances.set('ada', 100)
  await deposed.copy.capture(wait)
  await (await next.capture())()
  await next.append('ada')
  t.equal((await deposed.current()).get('ada'), 1)
})

t.test('a snapshot that hangs holds up commands only until it is abandoned', async (t) => {
  const { machine, copy, clock, append, current } = await leader()
  machine.snapshot = async function* () {
    yield await new Promise<Uint8Array>(() => undefined)
  }
  const failed = t.rejects(copy.capture(wait), { message: /ledger: snapshot failed: it yielded nothing/ })
  await append('ada')
  const late = t.rejects(copy.at(copy.lastIndex, String, { deadlineMs: 10 }), { message: /snapshot\(\) has not finished/ })
  await setImmediate()
  t.same(machine.applied, [])
  clock.advance(snapshotSilenceMs)
  await Promise.all([failed, late])
  t.equal((await current()).get('ada'), 1)
  t.equal(clock.pending, 0, 'no timer is left')
})

for (const [form, snapshotOf] of Object.entries(snapshotForms))
  t.test(`a snapshot from ${form} has no later command`, async (t) => {
    const { machine, copy, append, current } = await leader()
    machine.snapshot = snapshotOf(() => [Buffer.from(`ada has ${machine.balances.get('ada') ?? 0}`)]) as never
    const [{ pieces }] = await Promise.all([copy.capture(wait), append('ada')])
    t.match(Buffer.concat(pieces).toString(), /ada has 0/)
    t.ok(await current())
  })

t.test('a snapshot of the wrong type is refused', async (t) => {
  const { machine, copy } = await leader()
  for (const [snapshot, message] of [
    [() => ['text'], /each chunk as a Uint8Array, got string/],
    [() => Buffer.of(1), /an iterable of chunks/],
    [() => Promise.reject(new Error('late')), /snapshot failed: late/],
  ] as const) {
    machine.snapshot = snapshot as never
    await t.rejects(copy.capture(wait), { message })
  }
})

t.test('an app that overwrites its bytes does not change the tables', async (t) => {
  const lead = await leader()
  await lead.append('ada')
  await (await lead.capture())()
  await lead.append('ada')
  const vandal = new Ledger()
  vandal.codec.decode = (bytes) => [codec.decode(bytes), bytes.fill(0)][0] as never
  vandal.restore = async (chunks) => {
    for await (const chunk of chunks) new Uint8Array(chunk.buffer).fill(0)
  }
  await startReplica(lead.store, lead.clock, vandal).current()
  t.equal((await startReplica(lead.store, lead.clock).current()).get('ada'), 2)
})

t.test('a replica that cannot decode a command stops, until a checkpoint takes it past the command', async (t) => {
  const lead = await leader()
  const old = startReplica(lead.store, lead.clock)
  old.machine.codec.decode = () => JSON.parse('')
  await lead.append('ada')
  await t.rejects(old.current(), { message: /codec.decode threw for the command at index 3/, detail: { step: 'decode' } })
  await (await lead.capture())()
  t.equal((await old.current()).get('ada'), 1)
})
