/** Real time and sockets for the table of remedies. */
import { silentLogger } from '../../../../../lib/base/logger.js'
import { systemClock } from '../../../../../lib/base/system.js'
import { connect, createPeer } from '../../../../../lib/index.js'
import type { World } from './play.js'

export const realWorld: World = {
  clock: systemClock,
  connect,
  createPeer: (options) => createPeer({ logger: silentLogger, ...options }),
}
