/** Tests how long a new peer waits for the holder of its directory. */
import t from 'tap'
import { SkeinError } from '../../../lib/base/errors.js'
import { pause } from '../../../lib/base/pause.js'
import { afterPredecessor, setStopping } from '../../../lib/peer/directory/predecessor.js'
import { stateDirAt } from '../../../lib/peer/directory/state-dir.js'
import { clock } from '../support.js'

for (const [holder, isStopping, heldMs, outcome, attemptMs = 0] of [
  ['that is about to close', false, 300, /^locked$/],
  ['that closes while a busy app delays the refusal', false, 300, /^locked$/, 1_000],
  ['that is live', false, 2_000, /^held$/],
  ['that is stopping', true, 30_000, /^locked$/],
  ['whose stop hangs', true, 60_000, /still stopping after 40 s/],
] as const)
  t.test(`the wait for a holder ${holder}`, async (t) => {
    const dir = stateDirAt(t.testdir())
    await setStopping(dir, isStopping)
    const freeAtMs = clock.now() + heldMs
    const lock = async (): Promise<string> => {
      const isHeld = clock.now() < freeAtMs
      await pause(clock, attemptMs)
      if (isHeld) throw new SkeinError('ERR_SKEIN_DIR_IN_USE', 'held', { dir: dir.db })
      return 'locked'
    }
    const deps = { clock, logger: { warn: () => undefined }, signal: new AbortController().signal }
    t.match(await afterPredecessor(dir, lock, deps).catch((error: Error) => error.message), outcome)
  })
