/**
 * The long version of the first test in `rolling-deploys.test.ts`. Each deploy restarts three managers in turn, in virtual time,
 * while subscribers check that they receive every broadcast and queue event.
 */
import t from 'tap'
import { rollUnderTraffic } from './rolling-deploys.js'

t.setTimeout(600_000)
t.test('twenty rolling deploys lose no broadcast or queue event', { timeout: 600_000 }, (t) => rollUnderTraffic(t, 20))
