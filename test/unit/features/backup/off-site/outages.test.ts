/** Tests `withOutageRetries`, which wraps the storage target of off-site backups and retries calls while it is down. */
import t from 'tap'
import { systemClock } from '../../../../../lib/base/system.js'
import { targetOutage, withOutageRetries } from '../../../../../lib/features/backup/off-site/outages.js'
import { memoryTarget } from './support.js'

t.test('parallel uploads report each outage once', async (t) => {
  let [failures, reports] = [0, 0]
  const clock = { ...systemClock, after: (_ms: number, action: () => void) => systemClock.after(0, action) }
  const put = async () => {
    if (failures-- > 0) throw targetOutage('memory:', 'it is down')
  }
  const target = withOutageRetries({ ...memoryTarget(), put }, clock, () => reports++)
  for (const outages of [1, 2]) {
    failures = 4
    await Promise.all(['a', 'b'].map((key) => target.put(key, [])))
    t.equal(reports, outages)
  }
})
