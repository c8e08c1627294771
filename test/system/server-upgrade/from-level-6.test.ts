import { testUpgradeUnderTraffic } from './under-traffic.js'

testUpgradeUnderTraffic('0.6.0')
