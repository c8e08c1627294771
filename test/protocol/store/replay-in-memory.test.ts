// Checks that recorded Raft logs produce the same cluster state as in earlier releases. Unlike in replay.test.ts, the replica
// never restores a snapshot.
import { testEntries } from './recordings.js'

for (const release of ['0.6.0', '0.7.0', '0.8.0'] as const) testEntries(release, 'memory')
