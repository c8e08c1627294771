import t from 'tap'
import { testEndings } from './work-endings.js'

t.setTimeout(600_000)
for (const host of ['manager', 'worker', 'client', 'namespace'] as const) testEndings(t, host)
