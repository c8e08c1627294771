// The tests of the adapters again, with the oldest versions of their packages.
import { register } from 'node:module'
// Loaded first, because each module costs more through a hook.
import 'tap'
import '../../../support/cluster.js'

/**
 * This hook resolves socket.io, express-session, @fastify/session and express-rate-limit to their oldest supported versions. The
 * suite then checks that sessions, rate limits and socket.io events are shared between three peers, and how each fails without a
 * quorum.
 */
register('./oldest.js', import.meta.url)
await import('./adapters.test.js')
