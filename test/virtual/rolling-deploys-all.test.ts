import t from 'tap'
import { rollUnderTraffic } from './rolling-deploys.js'

t.setTimeout(600_000)
t.test('twenty rolling deploys lose no broadcast or queue event', { timeout: 600_000 }, (t) => rollUnderTraffic(t, 20))
