// Tests a rolling upgrade from release 0.6.0 (feature level 6), with old and new peers in one cluster. It is the last release
// without reason codes, and the last whose clients execute their own deploys.
import { testMixedCluster } from './mixed-cluster.js'

testMixedCluster('0.6.0', 6)
