import { lastRelease } from '../support/earlier-releases.js'
import { testMixedCluster } from './mixed-cluster.js'

testMixedCluster(lastRelease, 8)
