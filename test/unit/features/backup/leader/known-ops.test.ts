/**
 * Tests `lostBackups`, which compares the off-site backups ("runs") that the cluster has recorded with a listing of their storage
 * target. `write` stores a backup in an in-memory target.
 */
import t from 'tap'
import { lostBackups } from '../../../../../lib/features/backup/leader/known-ops.js'
import { listRuns } from '../../../../../lib/features/backup/off-site/read-run.js'
import { memoryTarget, write } from '../off-site/support.js'

t.test('a backup is forgotten only if its own target shows it as deleted or damaged', async (t) => {
  const target = memoryTarget()
  const [intact, damaged] = [(await write(target)).manifest.run, (await write(target)).manifest.run]
  target.objects.set(`runs/${damaged}/damaged`, Buffer.alloc(0))
  const entry = (run: string, target = 'here') => ({ run, target, atMs: 0, saved: [] })
  const known = [entry(intact), entry(damaged), entry('deleted'), entry('unlisted', 'elsewhere')]
  // `here` names the target that was listed, so the backup stored `elsewhere` cannot count as lost.
  t.same(lostBackups(known, 'here', await listRuns(target)), [damaged, 'deleted'])
})
