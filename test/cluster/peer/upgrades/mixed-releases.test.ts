/**
 * Tests a rolling upgrade from the last release, with old and new managers, workers and clients in one cluster of real processes.
 * The stages are: only an old manager, an old leader with new followers, a new leader with an old follower, and only new
 * managers.
 *
 * Across them, the harness asserts that retried writes apply once, that failed health checks replace tasks and roll back updates
 * on workers of either release, and that the old follower reaches the same state as the new leader. The cluster's feature level,
 * which numbers the features that all managers support, must stay at the old release's (the second argument) until every manager
 * is upgraded.
 */
import { lastRelease } from '../../../support/earlier-releases.js'
import { testMixedCluster } from '../../mixed-cluster.js'

testMixedCluster(lastRelease, 9)
