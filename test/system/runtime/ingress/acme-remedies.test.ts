/** Causes each problem of the table of remedies that needs an ACME server, runs the commands that it prints, and sees it go. */
import t from 'tap'
import { hasPebble } from '../../../support/pebble.js'
import { acmeRows } from '../../../virtual/features/problems/remedies/acme-rows.js'
import { playAll } from '../../../virtual/features/problems/remedies/play.js'
import { realWorld } from '../../../virtual/features/problems/remedies/real-world.js'

t.test('ACME', { skip: !hasPebble && 'needs pebble', timeout: 240_000 }, async (t) => playAll(t, realWorld, acmeRows))
