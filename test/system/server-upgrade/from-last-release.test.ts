import { lastRelease } from '../../support/earlier-releases.js'
import { testUpgradeUnderTraffic } from './under-traffic.js'

testUpgradeUnderTraffic(lastRelease)
