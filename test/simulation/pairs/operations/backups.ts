/**
 * Operations for the pairwise tests that take an off-site backup (a run) in each backup mode, while `meanwhile` runs the
 * overlapping operation. They check that the backup includes the volume unless it is skipped, and that its temporary snapshot (a
 * copy) is removed.
 */

import { completeRun } from '../../../../lib/features/backup/off-site/manifest.js'
import { writeRun } from '../../../../lib/features/backup/off-site/write-run.js'
import type { MountBackup } from '../../../../lib/model/data/backup-mode.js'
import { isBackupCopy } from '../../../../lib/model/data/copy-volume.js'
import { key, memoryTarget } from '../../../unit/features/backup/off-site/support.js'
import { names } from '../simulation/shapes.js'
import type { Operation } from './operation.js'

export const backups = {
  backup: backUp(),
  'backup-live': backUp({ mode: 'live' }),
  'backup-skip': backUp({ mode: 'skip' }),
  'backup-command': backUp({ mode: 'command', command: ['dump'] }),
} satisfies Record<string, Operation>

/** Without a setting, the volume keeps its mode, which is `pause` at first. */
function backUp(setting?: Omit<MountBackup, 'target'>): Operation {
  return {
    methods: [],
    shape: 'named-volume',
    async play(sim, meanwhile) {
      const { operator, cluster, terminal, time } = sim
      if (setting !== undefined)
        await operator.set(`choose the backup mode ${setting.mode}`, { backupModes: [{ target: '/data', ...setting }] })
      const modeNow = () => sim.ledger.settings.backupModes?.[0]?.mode
      const firstMode = modeNow()
      const saved = Promise.withResolvers<void>()
      const backupOptions = {
        caller: terminal.caller,
        clock: time.clock,
        target: memoryTarget(),
        key,
        signal: new AbortController().signal,
      }
      // `give` issues the command and resolves after `write`, while the backup may still be running. `ended` resolves after
      // `wait`.
      const { ended } = await operator.give({
        label: 'back up',
        async write() {
          const run = writeRun({ ...backupOptions, emit: ({ type }) => type === 'saved' && saved.resolve() })
          await Promise.race([saved.promise, run])
          return { run: run.then(({ manifest, sizeBytes }) => completeRun({ ...manifest, run: 'R' }, sizeBytes)) }
        },
        async wait({ run }) {
          const { volumes, skipped = [] } = await run
          // The overlapping operation may have changed the mode, so consider both the first and the current one.
          const skips = [firstMode, modeNow()].map((mode) => mode === 'skip')
          if (skips.every(Boolean) && volumes.includes(names.volume) && skipped.includes(names.volume))
            sim.checker.finds({ promise: 'evidence', text: 'a backup holds a volume that it reports as skipped' })
          if (!volumes.includes(names.volume) && !skips.some(Boolean) && !skipped.includes(names.volume))
            sim.checker.finds({ promise: 'evidence', text: 'a complete run lacks the volume' })
        },
      })
      await meanwhile()
      await ended
      const hasNoCopy = async () => !(await operator.insist(() => cluster.volumes.copies())).items.some(isBackupCopy)
      if (!(await sim.within(20_000, hasNoCopy))) sim.checker.finds({ promise: 'settling', text: 'the copy of a run stays' })
    },
  }
}
