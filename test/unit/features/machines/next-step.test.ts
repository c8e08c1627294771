/**
 * Tests `nextStep`, which decides whether a manager's replica of an app's state machine restores a checkpoint (a stored
 * snapshot), applies the commands after `index`, idles (`rest`) or halts. It compares the replica with the machine's record in
 * the cluster state (the "tables").
 *
 * All numbers are Raft log indexes. A machine's `id` is the index of its creation, so a recreated machine has a new one.
 * `lastIndex` is that of its newest command.
 */
import t from 'tap'
import { type MachineCopyState, nextStep } from '../../../../lib/features/machines/next-step.js'
import type { MachineRecord } from '../../../../lib/model/apps/machine.js'

const withoutCheckpoint = { id: 10, lastIndex: 30 } as MachineRecord
const withCheckpoint = { ...withoutCheckpoint, checkpoint: { id: 'c', index: 20 } } as MachineRecord
const fresh: MachineCopyState = { position: undefined, failed: undefined }
/** A replica that has applied the commands of the machine `id` up to `index`. */
const at = (index: number, id = 10): MachineCopyState => ({ position: { id, index }, failed: undefined })
const diverged = (to: number, isTolerated: boolean): MachineCopyState => ({ ...at(25), diverged: { to, isTolerated } })

t.test('the next step follows from the position and the record', async (t) => {
  // Each row has a title, the replica's state, the machine's record, the index that the tables have reached, and the expected
  // step. `failed` names the checkpoint that was current when the app's code failed. Only another one can repair the replica.
  const cases: readonly (readonly [string, MachineCopyState, MachineRecord | undefined, number, object])[] = [
    ['no record yet', fresh, undefined, 5, { type: 'rest', index: 0 }],
    ['a new object starts from the checkpoint', fresh, withCheckpoint, 40, { type: 'restore' }],
    ['without a checkpoint it starts as it is', fresh, withoutCheckpoint, 40, { type: 'apply', index: 10 }],
    ['behind the checkpoint', at(19), withCheckpoint, 40, { type: 'restore' }],
    ['at the checkpoint', at(20), withCheckpoint, 40, { type: 'apply', index: 20 }],
    ['at the end', at(30), withCheckpoint, 40, { type: 'rest', index: 30 }],
    ['ahead of the tables', at(30), undefined, 29, { type: 'rest', index: 30 }],
    ['removed', at(30), undefined, 40, { type: 'halt', reason: 'removed' }],
    ['created again, without a checkpoint', at(8, 5), withoutCheckpoint, 40, { type: 'halt', reason: 'removed' }],
    ['created again', at(8, 5), withCheckpoint, 40, { type: 'restore' }],
    [
      'failed with this checkpoint',
      { ...at(25), failed: { checkpoint: 'c' } },
      withCheckpoint,
      40,
      { type: 'halt', reason: 'failed' },
    ],
    ['diverged', diverged(25, false), withCheckpoint, 40, { type: 'wait', index: -1 }],
    ['diverged within the checkpoint', diverged(20, false), withCheckpoint, 40, { type: 'restore' }],
    ['diverged, and ahead of the tables', diverged(25, false), withCheckpoint, 24, { type: 'halt' }],
    ['diverged like all others', diverged(25, true), withCheckpoint, 40, { type: 'apply', index: 25 }],
    ['diverged like all others, until a checkpoint', diverged(20, true), withCheckpoint, 40, { type: 'restore' }],
    ['failed with an older checkpoint', { ...at(25), failed: { checkpoint: 'b' } }, withCheckpoint, 40, { type: 'restore' }],
    ['failed, and ahead of the tables', { ...at(25), failed: { checkpoint: 'd' } }, withCheckpoint, 24, { type: 'halt' }],
  ]
  for (const [name, state, record, version, step] of cases) t.match(nextStep(state, record, version), step, name)
})
