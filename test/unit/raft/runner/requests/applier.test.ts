/**
 * Tests `Applier`, which passes committed Raft entries to the state machine and then responds to the core. `run(ms)` works for
 * one time slice, and returns true if work remains. `ListMachine` is a state machine that lists the entries' texts.
 */
import t from 'tap'
import type { Clock } from '../../../../../lib/base/clock.js'
import { APPLY_THREAD, type ConfState, type Entry, type Message, makeMessage } from '../../../../../lib/raft/core/index.js'
import { Applier } from '../../../../../lib/raft/runner/requests/applier.js'
import { ListMachine, voters } from '../cluster.js'

/** A clock that advances one millisecond per reading. */
class AutoAdvancingClock implements Clock {
  #nowMs = 0
  now(): number {
    return this.#nowMs++
  }
  wallMs(): number {
    return 0
  }
  after(): () => void {
    throw new Error('not asked for')
  }
  every(): () => void {
    throw new Error('not asked for')
  }
}

function textEntry(index: number): Entry {
  return { type: 'EntryNormal', term: 2, index, data: Buffer.from(`text ${index}`) }
}

function applyMessage(entries: readonly Entry[]): Message {
  const response = makeMessage('MsgStorageApplyResp', APPLY_THREAD, 1, 0, { entries })
  return makeMessage('MsgStorageApply', 1, APPLY_THREAD, 0, { entries, responses: [response] })
}

/**
 * Builds an applier that has applied the log up to index 10. `machineIndex` is the index that the state machine has persisted
 * itself. `seen` records the indexes passed to the machine's `applied` hook (`notified`) and acknowledged to the core
 * (`responded`), each command as [index, result], and the indexes of empty entries and membership changes (`confs`).
 */
function setUp(machineIndex = 0) {
  const machine = new ListMachine()
  machine.appliedIndex = machineIndex
  const seen = {
    notified: [] as number[],
    responded: [] as number[],
    commands: [] as unknown[],
    empty: [] as number[],
    confs: [] as number[],
  }
  machine.applied = (index?: number) => void seen.notified.push(index as number)
  const changed: ConfState = voters(1, 2)
  const applier = new Applier(
    machine,
    new AutoAdvancingClock(),
    { index: 10, term: 1, conf: voters(1) },
    {
      command: (entry, result) => seen.commands.push([entry.index, result]),
      empty: (entry) => seen.empty.push(entry.index),
      conf: (entry) => {
        seen.confs.push(entry.index)
        return changed
      },
      respond: (responses) => seen.responded.push(...responses.map(({ entries }) => entries.at(-1)?.index ?? 0)),
    },
  )
  return { machine, applier, seen }
}

t.test('entries are applied in order, and the core is notified after the state machine', async (t) => {
  const { machine, applier, seen } = setUp()
  const empty: Entry = { type: 'EntryNormal', term: 2, index: 11, data: new Uint8Array(0) }
  const conf: Entry = { type: 'EntryConfChangeV2', term: 2, index: 13, data: Buffer.from('v2') }
  applier.push(applyMessage([empty, textEntry(12)]))
  applier.push(applyMessage([conf]))
  t.equal(applier.run(1000), false)
  t.strictSame(machine.texts, ['text 12'])
  t.strictSame(seen, { notified: [12, 13], responded: [12, 13], commands: [[12, 1]], empty: [11], confs: [13] })
  t.strictSame([applier.appliedIndex, applier.appliedTerm, applier.conf.voters], [13, 2, [1, 2]])
})

t.test('a slice ends when its time is up, and the next one goes on where it stopped', async (t) => {
  const { machine, applier, seen } = setUp()
  applier.push(applyMessage(Array.from({ length: 100 }, (_, i) => textEntry(11 + i))))
  t.equal(applier.run(0), true)
  const first = machine.texts.length
  t.ok(first > 0 && first < 100, `${first} in the first slice`)
  t.strictSame(seen.responded, [], 'the message is not done')
  t.strictSame(seen.notified, [10 + first], 'the machine may persist what it has')
  let slices = 1
  while (applier.run(0)) slices++
  t.strictSame(
    machine.texts,
    Array.from({ length: 100 }, (_, i) => `text ${11 + i}`),
  )
  t.ok(slices >= 5, `${slices} slices`)
  t.strictSame(seen.responded, [110])
})

t.test('commands that the state machine has persisted are not applied again, but membership changes are', async (t) => {
  const { machine, applier, seen } = setUp(12)
  t.equal(applier.canSnapshot, false, 'its state is ahead of the index')
  const conf: Entry = { type: 'EntryConfChangeV2', term: 2, index: 12, data: Buffer.from('v2') }
  applier.push(applyMessage([textEntry(11), conf]))
  applier.run(1000)
  t.equal(applier.canSnapshot, true)
  applier.push(applyMessage([textEntry(13)]))
  applier.run(1000)
  t.strictSame(machine.texts, ['text 13'])
  t.strictSame(seen.confs, [12])
  t.strictSame(seen.notified, [12, 13])
})

t.test('once a snapshot is being restored, the entries queued before it are not applied', async (t) => {
  const { machine, applier, seen } = setUp()
  const conf: Entry = { type: 'EntryConfChangeV2', term: 2, index: 12, data: Buffer.from('v2') }
  applier.push(applyMessage([textEntry(11), conf]))
  applier.restoring(50)
  t.equal(applier.run(1000), false)
  t.strictSame([machine.texts, seen.confs, seen.responded], [[], [], []], 'it waits for the snapshot')
  t.equal(applier.canSnapshot, false)
  // The snapshot has index 50 and term 4.
  applier.restored(50, 4, voters(1, 2, 3))
  applier.run(1000)
  t.strictSame([machine.texts, seen.confs], [[], []])
  t.strictSame(seen.responded, [12], 'the skipped entries are still acknowledged to the core')
  applier.push(applyMessage([textEntry(51)]))
  applier.run(1000)
  t.strictSame(machine.texts, ['text 51'])
  t.strictSame([applier.appliedIndex, applier.conf.voters], [51, [1, 2, 3]])
})

t.test('a gap between entries is a bug and stops everything', async (t) => {
  const { applier } = setUp()
  applier.push(applyMessage([textEntry(12)]))
  t.throws(() => applier.run(1000), { name: 'SkeinBug' })
})
