/**
 * A rollout monitors each new task for a while before it trusts it. The test suite shortens that period (`trialMs`) from the
 * default of 5 s to 1 s.
 */
import '../../support/short-watch.js'
import t from 'tap'
import { trialMs } from '../../../lib/control/client/follow/progress.js'
import { defaultMonitorMs } from '../../../lib/model/tasks/rollout.js'
import { startPeer } from '../support.js'

t.test('the shorter monitoring period of tests changes neither the stored spec nor the default of the store', async (t) => {
  const { services } = await startPeer(t, {})
  await services.create({ name: 'web', task: { command: ['sleep', '1000'] } }, { wait: true })
  const { spec, rollout } = await services.restart('web', { wait: true })
  t.same([trialMs, defaultMonitorMs, spec.update, rollout?.phase], [1_000, 5_000, undefined, 'completed'])
})
