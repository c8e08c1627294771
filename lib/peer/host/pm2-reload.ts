/**
 * `pm2 reload` starts an instance while its predecessor still holds the directory and the port. pm2 does not restart an instance
 * whose start has failed, but stops the predecessor all the same. So the new instance waits for that.
 */

import { isOneOf, messageOf } from '../../base/errors.js'
import { safeLogger, stderrLogger } from '../../base/loggers.js'
import { pause } from '../../base/pause.js'
import { systemClock } from '../../base/system.js'
import type { PeerOptions } from '../options.js'

const retryMs = 250
/** pm2's defaults. */
const timeoutsMs = { listen_timeout: 3_000, kill_timeout: 1_600 }
const marginMs = 10_000

/**
 * Retries `start` while the directory or port is in use, for pm2's timeouts plus a margin. Outside pm2's cluster mode, calls it
 * once.
 */
export async function afterPredecessor<T>(options: PeerOptions | undefined, start: () => Promise<T>): Promise<T> {
  const { env } = process
  if (env.pm_id === undefined || env.exec_mode !== 'cluster_mode') return await start()
  const waitMs = Object.entries(timeoutsMs).reduce((sum, [name, usualMs]) => sum + (Number(env[name]) || usualMs), marginMs)
  const untilMs = systemClock.now() + waitMs
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await start()
    } catch (error) {
      if (!isOneOf(error, ['ERR_SKEIN_DIR_IN_USE', 'ERR_SKEIN_PORT_IN_USE']) || systemClock.now() >= untilMs) throw error
      const logger = options?.logger === undefined ? stderrLogger() : safeLogger(options.logger)
      if (isFirst) logger.warn({ why: messageOf(error) }, 'waiting for pm2 to stop the previous instance')
      await pause(systemClock, retryMs, options?.signal)
    }
  }
}
