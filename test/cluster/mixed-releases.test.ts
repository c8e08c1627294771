/**
 * Tests a rolling upgrade from the last release, with old and new peers and clients in one cluster. The number is that release's
 * feature level.
 */
import { lastRelease } from '../support/earlier-releases.js'
import { testMixedCluster } from './mixed-cluster.js'

testMixedCluster(lastRelease, 8)
