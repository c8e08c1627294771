// Replays the Raft logs recorded in test/data, and compares digests of the cluster state with those that earlier releases
// computed. A difference means that managers of two releases would diverge on one log, so fix the code.
// `scripts/record-replay.mjs` shows the operations of each log.
//
// `testDirectories` replays the logs in saved data directories of managers, and hashes each table at the end. `testEntries`
// applies lists of entries to an empty store, and hashes the outcome and the state after each. With `snapshots`, the store is
// restored from its own snapshot before each of the last three entries.
import { testDirectories, testEntries } from './recordings.js'

for (const release of ['0.6.0', '0.7.0', '0.8.0', '0.9.0', '0.10.0'] as const) {
  testDirectories(release)
  testEntries(release, 'snapshots')
}
