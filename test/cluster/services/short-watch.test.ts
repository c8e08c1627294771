import '../../support/short-watch.js'
import t from 'tap'
import { trialMs } from '../../../lib/control/client/follow/progress.js'
import { defaultMonitorMs } from '../../../lib/model/tasks/rollout.js'
import { startPeer } from '../support.js'

t.test('the setting of tests shortens the watching, and reaches neither a spec nor the default of the store', async (t) => {
  const { services } = await startPeer(t, {})
  await services.create({ name: 'web', task: { command: ['sleep', '1000'] } }, { wait: true })
  const { spec, rollout } = await services.restart('web', { wait: true })
  t.same([trialMs, defaultMonitorMs, spec.update, rollout?.phase], [1_000, 5_000, undefined, 'completed'])
})
