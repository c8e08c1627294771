/**
 * Tests how skein handles bugs in an app's callbacks. Each public callback (a row) is run with each common mistake, such as
 * throwing, hanging or returning the wrong type. `table.ts` defines the mistakes and the possible outcomes.
 */
import t from 'tap'
import { rows } from './rows.js'
import { allMistakes, testCallbacks } from './table.js'

t.setTimeout(900_000)
testCallbacks(t, rows, allMistakes)
