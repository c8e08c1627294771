/**
 * A rollout monitors each new task for failures before it counts the task as updated. The test suite shortens the period that
 * rollouts actually wait (`trialMs`) to 1 s. This checks that the override is active, and that it changes neither the real
 * default (`defaultMonitorMs`, 5 s) nor a service's stored update policy.
 */
import '../../../support/short-watch.js'
import t from 'tap'
import { trialMs } from '../../../../lib/control/client/follow/progress.js'
import { defaultMonitorMs } from '../../../../lib/model/tasks/rollout.js'
import { startPeer } from '../../../support/cluster.js'

t.test('the shorter monitoring period of tests changes neither the stored spec nor the default of the store', async (t) => {
  const { services } = await startPeer(t, {})
  await services.create({ name: 'web', task: { command: ['sleep', '1000'] } }, { wait: true })
  const { spec, rollout } = await services.restart('web', { wait: true })
  t.same([trialMs, defaultMonitorMs, spec.update, rollout?.phase], [1_000, 5_000, undefined, 'completed'])
})
