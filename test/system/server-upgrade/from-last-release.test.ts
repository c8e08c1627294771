/**
 * Runs `skein server upgrade` on three servers, from the previous release to this build. No HTTP request or database insert may
 * fail meanwhile.
 */
import { lastRelease } from '../../support/earlier-releases.js'
import { testUpgradeUnderTraffic } from './under-traffic.js'

testUpgradeUnderTraffic(lastRelease)
