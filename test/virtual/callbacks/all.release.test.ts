/**
 * Tests how skein handles bugs in an app's callbacks. Each of `rows` runs an operation that uses one public callback, such as a
 * job handler or a driver method, in virtual time. It is repeated with each mistake: the callback is async, throws, rejects,
 * returns nothing or the wrong type, settles late or never, awaits a stop of its owner, or erases its arguments.
 *
 * The harness observes whether the operation succeeds, fails or is still pending after 45 s, and whether a message names the
 * callback. That must match the outcome that the row declares. No rejection may go unhandled, and everything must then stop
 * within 90 s.
 */
import t from 'tap'
import { rows } from './rows.js'
import { allMistakes, testCallbacks } from './table.js'

t.setTimeout(900_000)
testCallbacks(t, rows, allMistakes)
