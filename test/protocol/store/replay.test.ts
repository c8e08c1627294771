// Replays recorded Raft logs, and compares digests of the cluster state with those that earlier releases computed. A difference
// means that managers of two releases would diverge on one log, so fix the code. `scripts/record-replay.mjs` shows the operations
// of each log.
import { testDirectories, testEntries } from './recordings.js'

for (const release of ['0.6.0', '0.7.0', '0.8.0'] as const) {
  testDirectories(release)
  testEntries(release, 'snapshots')
}
