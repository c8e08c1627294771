// Tests a rolling upgrade from release 0.6.0, the last without reason codes and the last whose clients execute their own deploys.
// The 6 is its feature level, the number of the feature set that it supports.
//
// `testMixedCluster` runs real peers and clients of both releases through these stages: only an old manager, an old leader with
// new followers, a new leader with an old follower, and all managers upgraded. Along the way it asserts that retried writes apply
// once, that health checks, readiness checks and automatic rollbacks work across releases, that a renamed service keeps its
// route, and that the old follower stores the same failed tasks as the new leader. The cluster's feature level must rise only in
// the last stage.
import { testMixedCluster } from '../../mixed-cluster.js'

testMixedCluster('0.6.0', 6)
