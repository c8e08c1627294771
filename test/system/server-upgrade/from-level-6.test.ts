/**
 * Runs `skein server upgrade` on three servers, from release 0.6.0 to this build. No HTTP request or database insert may fail
 * meanwhile.
 */
import { testUpgradeUnderTraffic } from './under-traffic.js'

testUpgradeUnderTraffic('0.6.0')
