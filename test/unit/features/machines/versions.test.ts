/**
 * Tests rolling upgrades of an app's replicated state machine, when the managers' replicas ("copies") have different
 * `codec.version`s. One version must apply all commands since the last checkpoint (the "tail"), so a switch of version first
 * needs a checkpoint. Older code can read neither newer commands nor newer checkpoints. Version 0 means unversioned.
 *
 * Also tests the digests of results, which reveal replicas that have diverged.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { MachineDigests } from '../../../../lib/features/machines/digests.js'
import {
  type CopyCandidate,
  type CopyChoice,
  chooseForCommand,
  chooseUpgrade,
} from '../../../../lib/features/machines/hub/choose-copy.js'
import { resultOf } from '../../../../lib/features/machines/results.js'
import type { Op } from '../../../../lib/protocol/store/command.js'
import { found, newestLevel, node, openHarness } from '../../protocol/store/harness.js'

/**
 * Parses a list of replicas such as `2b 1w`. Each is a version and a state: w (working), c (working but closing), r (restoring),
 * b (waiting) or s (stopped). Nodes are named by their position.
 */
function copiesOf(text: string): readonly CopyCandidate[] {
  const states = { w: 'working', c: 'working', r: 'restoring', b: 'waiting', s: 'stopped' } as const
  return text.split(' ').map(([version, letter], at) => ({
    node: `n${at}`,
    version: Number(version),
    state: states[letter as keyof typeof states],
    isClosing: letter === 'c',
  }))
}

/** The machine's stored record, from its current version, the version that wrote its checkpoint, and the length of its tail. */
function recordOf(version: number, checkpoint: number, tailCommands: number) {
  return { version, tailCommands, checkpoint: { id: 'c', index: 1, pieces: 1, sizeBytes: 1, version: checkpoint } }
}

const describe = (choice: CopyChoice | undefined): string =>
  Object.values(choice ?? {})
    .join(' ')
    .trim()

t.test('which replica serves a command', async (t) => {
  // Each row has the expected choice, the machine's record, the command's version, and the replicas. `switch 2 n1` changes to
  // version 2 after n1 has written a checkpoint. `last resort n1` means that no replica can serve now, so n1 gets the call, and
  // waits or returns an error.
  const table = [
    ['serve n0', recordOf(0, 0, 5), 0, '0w 0w'],
    ['serve n2', recordOf(0, 0, 5), 0, '0s 0r 0w'],
    ['last resort n1', recordOf(0, 0, 5), 0, '0s 0r'],
    ['serve n1', recordOf(1, 1, 5), 1, '2b 1w'],
    ['switch 2 n1', recordOf(1, 1, 5), 2, '2b 1w'],
    ['switch 2 n1', recordOf(1, 1, 5), 1, '2b 1c'],
    ['last resort n0', recordOf(1, 1, 5), 2, '2b 1s'],
    ['last resort n0', recordOf(1, 1, 5), 2, '1w 1w'],
    ['serve n1', recordOf(2, 1, 5), 1, '1s 2w'],
    ['switch 1', recordOf(2, 1, 0), 1, '1w 1w'],
    ['last resort n0', recordOf(2, 2, 0), 1, '1w'],
    ['switch 1 n0', recordOf(0, 0, 5), 1, '1w'],
    ['serve n1', undefined, 2, '1w 2w'],
  ] as const
  for (const [choice, record, needed, copies] of table)
    t.equal(describe(chooseForCommand(record, needed, copiesOf(copies))), choice, `${copies}, command of version ${needed}`)
  // Without a command, the leader upgrades once the new version has as many replicas as the old, if an old one can still write
  // the checkpoint. '' means no upgrade.
  const upgrades = ['2b 1w 1w', '2b 2b 1w', '2b 2b'].map((copies) => describe(chooseUpgrade(recordOf(1, 1, 5), copiesOf(copies))))
  t.strictSame(upgrades, ['', 'switch 2 n2', ''])
})

t.test('digests agree wherever two replicas began, and differ if one result does', async (t) => {
  const results = fc.array(fc.oneof(fc.integer(), fc.string()), { minLength: 3, maxLength: 30 })
  const property = fc.property(results, fc.nat(), fc.nat(), (values, a, b) => {
    const [from, changed] = [a % values.length, b % values.length]
    const [full, late, other] = [new MachineDigests(0), new MachineDigests(3 * from), new MachineDigests(0)]
    for (const [at, value] of values.entries()) {
      const [index, result] = [3 * (at + 1), resultOf('apply', () => value)]
      full.add(index, result)
      if (at >= from) late.add(index, result)
      other.add(index, at === changed ? resultOf('apply', () => [value]) : result)
    }
    full.forgetUpTo(3 * from)
    const [own, restored, differing] = [full, late, other].map((each) => each.between(3 * from, 3 * values.length))
    return own !== undefined && own === restored && (own === differing) === changed < from && late.between(-1, 3) === undefined
  })
  await t.resolves(fc.assert(property, { seed: 35 }))
})

// `machine.piece` stores part of a checkpoint, and `machine.switch` makes it current.
t.test('versions change only at a checkpoint, and survive a snapshot', async (t) => {
  const { store, submit } = await openHarness()
  const [name, data] = ['m', new Uint8Array(1)]
  await submit(found, { ...newestLevel, expect: 3 } as Op, ...node('a'))
  const open: Op = { op: 'machine.open', name, version: 2 }
  const index = await submit(open)
  await submit({ op: 'machine.piece', name, checkpoint: 'c', index, number: 0, data })
  await t.rejects(submit({ op: 'machine.switch', name, checkpoint: 'c', pieces: 1, version: 3 }), /too new/)
  await submit({ op: 'machine.switch', name, checkpoint: 'c', pieces: 1, version: 2 })
  await t.rejects(submit({ op: 'machine.version', name, version: 1 }), /a newer version has written/)
  await t.rejects(submit({ op: 'machine.append', name, data, version: 3 }), /older version/)
  const to = await submit({ op: 'machine.append', name, data, version: 1 })
  await t.rejects(submit({ op: 'machine.version', name, version: 3 }), /after a checkpoint/)
  await submit({ op: 'machine.digest', name, digest: { from: index, to, value: 7, by: 'a' } })
  const rows = [...store.view().machines.rows()]
  await store.restore(store.snapshot(), { index: store.appliedIndex })
  t.same([...store.view().machines.rows()], rows)
  t.match(rows, [{ record: { version: 2, checkpoint: { version: 2 }, digest: { to } } }, {}, { record: [{ version: 1 }] }])
  t.equal(store.view().cluster?.expect, 3)
})
