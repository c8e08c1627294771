/**
 * Tests that subscribers lose nothing during twenty rolling deploys, in virtual time. Each deploy gracefully restarts three
 * managers in turn, and so changes the leader.
 *
 * Meanwhile a client keeps broadcasting numbered messages and running queue jobs, in two namespaces. Subscribers on the client
 * and on a worker must receive exactly the messages and job events that were sent, in order, and no notice of a gap. A subscriber
 * on each manager must miss nothing while that manager runs.
 */
import t from 'tap'
import { rollUnderTraffic } from './rolling-deploys.js'

t.setTimeout(600_000)
t.test('twenty rolling deploys lose no broadcast or queue event', { timeout: 600_000 }, (t) => rollUnderTraffic(t, 20))
