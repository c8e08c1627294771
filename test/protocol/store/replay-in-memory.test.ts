// The logs of replay.test.ts, on a replica that never restores a snapshot.
import { testEntries } from './recordings.js'

for (const release of ['0.6.0', '0.7.0', '0.8.0'] as const) testEntries(release, 'memory')
