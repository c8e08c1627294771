// Release 0.6.0 is the last one without reason codes, and the last whose clients execute their own deploys.
import { testMixedCluster } from './mixed-cluster.js'

testMixedCluster('0.6.0', 6)
