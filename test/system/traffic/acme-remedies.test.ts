/** Causes each problem of the table of remedies that needs an ACME server, runs the commands that it prints, and sees it go. */
import t from 'tap'
import { acmeRows } from '../../remedies/acme-rows.js'
import { playAll } from '../../remedies/play.js'
import { realWorld } from '../../remedies/real-world.js'
import { hasPebble } from '../../support/pebble.js'

t.test('ACME', { skip: !hasPebble && 'needs pebble', timeout: 240_000 }, async (t) => playAll(t, realWorld, acmeRows))
