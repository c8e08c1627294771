// Checks that managers of this and of earlier releases compute the same cluster state from the same Raft log, as they must during
// an upgrade. `testEntries` applies each log recorded in test/data to an empty store, and hashes the outcome and the whole state
// after every entry. It fails if a digest differs from the one that the given release computed.
//
// `memory` means that the store is never restored from a snapshot on the way, unlike in replay.test.ts.
import { testEntries } from './recordings.js'

for (const release of ['0.6.0', '0.7.0', '0.8.0', '0.9.0', '0.10.0'] as const) testEntries(release, 'memory')
