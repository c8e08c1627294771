import { tmpdir } from 'node:os'
import * as fc from 'fast-check'
import t from 'tap'
import { legacyDiskFull, legacyTransferText, transferReasonOf } from '../../../../lib/model/legacy-text/transfer.js'
import { isPlannedWait, type TransferReason } from '../../../../lib/model/reasons/transfer.js'
import { ReceiverDisk } from '../../../../lib/runtime/files/mirror/disk.js'

const task = 'db.1'
const texts: Record<string, TransferReason> = {
  'waits for other transfers of its nodes': { code: 'queued' },
  'waits: b is down': { code: 'blocked', why: 'b is down' },
  'waits for db.1 to end': { code: 'awaiting-task-exit', task },
  'waits for the rollout of db.1': { code: 'awaiting-rollout', task },
  'waits for the room that an incomplete copy takes': { code: 'awaiting-cleanup' },
  'waits 10 s after its warning; `skein volume move data --cancel` ends it': {
    code: 'grace-period',
    seconds: 10,
    cancelCommand: 'skein volume move data --cancel',
  },
  'waits for the cluster: ERR_SKEIN_TIMEOUT': { code: 'cluster-unavailable', error: 'ERR_SKEIN_TIMEOUT' },
  'tries again: no answer': { code: 'retrying', why: 'no answer' },
  'db.1 is about to start': { code: 'task-starting', task, state: 'about to start' },
  'db.1: waits for its data: x': { code: 'task-blocked', task, why: 'waits for its data: x' },
  'db.1 still waits for its volume logs; restore or import that too': { code: 'task-lacks-data', task, data: 'volume logs' },
  'db.1 failed on b: exited with code 1': { code: 'task-failed', task, nodeName: 'b', why: 'exited with code 1' },
  'the disk is full; free some space there': { code: 'disk-full', text: legacyDiskFull },
  'no space left on device': { code: 'disk-full', text: 'no space left on device' },
  'something new': { code: 'other', text: 'something new' },
}
const read = (reason: string) => transferReasonOf({ phase: 'copying', reason })

t.test('the texts of 0.6.0 translate in both directions', async (t) => {
  for (const [text, reason] of Object.entries(texts)) {
    t.strictSame(read(text), reason)
    t.equal(legacyTransferText(reason), text)
    if (reason.code !== 'cluster-unavailable') t.equal(isPlannedWait(reason), text.startsWith('waits'), text)
  }
  t.equal(read(''), undefined)
})

t.test('a failure on a node that is named like a task is still a failure', async (t) => {
  t.equal(transferReasonOf({ phase: 'failed', reason: 'rack.1: the disk is full' })?.code, 'disk-full')
})

t.test('no text is changed by a round trip, and no quoted text changes the code', async () => {
  const piece = fc.oneof(fc.constantFrom('\n', ' failed on ', ': ', ...Object.keys(texts)), fc.string({ minLength: 1 }))
  const survives = (pieces: string[]): boolean => {
    const why = pieces.join('')
    const quoting = Object.values(texts).flatMap((reason) => ('why' in reason ? { ...reason, why } : []))
    return (
      legacyTransferText(read(why) as TransferReason) === why &&
      quoting.every((reason) => read(legacyTransferText(reason))?.code === reason.code)
    )
  }
  await fc.assert(fc.property(fc.array(piece, { minLength: 1, maxLength: 4 }), survives), { seed: 1, numRuns: 2_000 })
})

t.test('the mover reports a full disk in the frozen words', async (t) => {
  t.throws(() => new ReceiverDisk([tmpdir()]).demand(Number.MAX_VALUE), /the disk is full/)
})
