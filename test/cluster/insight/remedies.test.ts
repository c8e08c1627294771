/** Causes each problem of the table of remedies that needs real sockets, runs the commands that it prints, and sees it go. */
import t from 'tap'
import { silentLogger } from '../../../lib/base/logger.js'
import { systemClock } from '../../../lib/base/system.js'
import { connect, createPeer } from '../../../lib/index.js'
import { playAll } from '../../remedies/play.js'
import { socketRows } from '../../remedies/socket-rows.js'

t.jobs = 6
playAll(t, { clock: systemClock, connect, createPeer: (options) => createPeer({ logger: silentLogger, ...options }) }, socketRows)
