/** Causes each problem of the table of remedies in virtual time, runs the commands that it prints, and sees it go. */
import t from 'tap'
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeerOver } from '../../../../lib/peer/peer.js'
import { Calendar, dayMs } from '../../calendar.js'
import { clock, connect } from '../../support.js'
import { dataRows } from './remedies/data-rows.js'
import { hostRows } from './remedies/host-rows.js'
import { playAll, type World } from './remedies/play.js'
import { virtualRows } from './remedies/rows.js'

const calendar = new Calendar()

const world: World = {
  clock,
  connect,
  createPeer(options, timers) {
    const network = calendar.network()
    return createPeerOver({ ...network, clock: { ...network.clock, ...timers } }, { logger: silentLogger, ...options })
  },
  skipDays(days) {
    calendar.aheadMs += days * dayMs
  },
}

t.test('printed remedies work', { timeout: 600_000 }, async (t) => {
  t.afterEach(() => {
    calendar.aheadMs = 0
  })
  playAll(t, world, [...virtualRows, ...dataRows, ...hostRows])
})
