/** An off-site run, which copies the volume and reads that copy. */
import { deferred } from '../../../lib/base/async/deferred.js'
import { completeRun } from '../../../lib/features/backup/off-site/manifest.js'
import { writeRun } from '../../../lib/features/backup/off-site/write-run.js'
import { isRunCopy } from '../../../lib/model/data/copy-volume.js'
import { key, memoryTarget } from '../../features/backup/off-site/support.js'
import { names } from '../world/shapes.js'
import type { Operation } from './operation.js'

export const backups = {
  backup: {
    verbs: [],
    shape: 'named-volume',
    async play(world, meanwhile) {
      const { operator, cluster, terminal, time } = world
      const saved = deferred()
      const over = {
        caller: terminal.caller,
        clock: time.clock,
        target: memoryTarget(),
        key,
        signal: new AbortController().signal,
      }
      const { ended } = await operator.give({
        words: 'back up',
        async write() {
          const run = writeRun({ ...over, emit: ({ type }) => type === 'saved' && saved.resolve() })
          await Promise.race([saved.promise, run])
          return { run: run.then(({ manifest, sizeBytes }) => completeRun({ ...manifest, run: 'R' }, sizeBytes).volumes) }
        },
        async wait({ run }) {
          if (!(await run).includes(names.volume))
            world.judge.finds({ promise: 'evidence', text: 'a complete run lacks the volume' })
        },
      })
      const unexplained = ended.then((error) => (world.ledger.faults === 0 ? error : undefined))
      await meanwhile()
      const failure = await unexplained
      if (failure !== undefined)
        world.judge.finds({ promise: 'due', text: `a run has failed without a fault: ${failure.message}` })
      const hasNoCopy = async () => !(await operator.insist(() => cluster.volumes.copies())).items.some(isRunCopy)
      if (!(await world.within(20_000, hasNoCopy))) world.judge.finds({ promise: 'settling', text: 'the copy of a run stays' })
    },
  },
} satisfies Record<string, Operation>
