/**
 * Lets a new peer wait for the one that is still stopping on its directory, as after a file watcher's reload. The stopping peer
 * leaves a marker file. Without that file the holder is a live peer, and the new one is refused.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { pause } from '../../base/pause.js'
import { rm, writeFile } from '../../base/storage/queued-files.js'
import type { StateDir } from './state-dir.js'

export interface PredecessorDeps {
  readonly clock: Clock
  readonly logger: Pick<Logger, 'warn'>
  /** Ends the wait. */
  readonly signal: AbortSignal
}

/** The holder may not have handled its signal yet, or may be just about to close its database. */
const unmarkedMs = 500
/** The default timeout of a stop, and the time for aborted work to settle. */
const stoppingMs = 40_000
const pollIntervalMs = 100

const markerOf = (dir: StateDir): string => join(dir.path, 'stopping')

/** Never rejects. Without the marker, as on a full disk, a new peer is refused instead of waiting. */
export async function setStopping(dir: StateDir, isStopping: boolean): Promise<void> {
  await (isStopping ? writeFile(markerOf(dir), '') : rm(markerOf(dir), { force: true })).catch(() => undefined)
}

/**
 * Repeats `lock` while a stopping peer holds the directory.
 * @throws {SkeinError} ERR_SKEIN_DIR_IN_USE, and the other errors of `lock`
 */
export async function afterPredecessor<T>(dir: StateDir, lock: () => Promise<T>, deps: PredecessorDeps): Promise<T> {
  const { clock, logger, signal } = deps
  const beganMs = clock.now()
  let markedMs: number | undefined
  for (;;) {
    // A busy app may see a refusal long after the attempt, when the holder has gone.
    const triedMs = clock.now()
    try {
      const locked = await lock()
      await setStopping(dir, false) // a peer that was killed during its stop has left it
      return locked
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_DIR_IN_USE') || signal.aborted) throw error
      if (existsSync(markerOf(dir))) {
        if (markedMs === undefined)
          logger.warn({ dir: dir.path }, `waiting up to ${stoppingMs / 1_000} s for the peer that is stopping on this directory`)
        markedMs = clock.now()
      }
      if (triedMs >= (markedMs ?? beganMs) + unmarkedMs) throw error
      if (clock.now() >= beganMs + stoppingMs) throw stillStopping(dir, error)
      await pause(clock, pollIntervalMs, signal)
    }
  }
}

function stillStopping({ path, db }: StateDir, cause: unknown): SkeinError {
  const message = `${path} is held by a peer that is still stopping after ${stoppingMs / 1_000} s; start again when its process has ended`
  return new SkeinError('ERR_SKEIN_DIR_IN_USE', message, { dir: db }, { cause })
}
