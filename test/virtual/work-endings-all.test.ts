/**
 * Tests that an interrupted queue job or cron callback is never recorded as done. Runs every kind of interruption (stop, kill,
 * lost lease and timeout) in every place where an app can run such work.
 */
import t from 'tap'
import { testEndings } from './work-endings.js'

t.setTimeout(600_000)
for (const host of ['manager', 'worker', 'client', 'namespace'] as const) testEndings(t, host)
