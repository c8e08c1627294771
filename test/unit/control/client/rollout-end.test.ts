/**
 * Tests which pauses, rollbacks and later deploys interrupt a client that waits for a service's rolling update (rollout) to
 * finish. `rolloutInterruptionOf` returns the reason why the wait fails, or undefined if there is none.
 */
import t from 'tap'
import { rolloutInterruptionOf } from '../../../../lib/control/client/follow/rollout-end.js'
import type { Rollout } from '../../../../lib/protocol/contract/service-state.js'

t.test('a wait fails only for a rollout that concerns its caller', async (t) => {
  // Version 2 failed and was rolled back to the spec of version 1, which returns as version 3 because versions only rise.
  // `isDismissed` below means that the service has been deployed or scaled since the rollback.
  const back = { specVersion: 3, phase: 'rolled-back', rollback: { from: 2, to: 1, isAutomatic: true } }
  const requested = { ...back, rollback: { ...back.rollback, isAutomatic: false } }
  // Columns: the case, the service's rollout, the spec version that the caller waits for (if any), and the expected interruption.
  for (const [what, rollout, awaited, expected] of [
    ['its own rollout', { specVersion: 2, phase: 'updating' }, 2, undefined],
    ['a later deploy', { specVersion: 3, phase: 'updating' }, 2, 'superseded'],
    ['a pause', { specVersion: 2, phase: 'paused' }, undefined, 'paused'],
    ['a rollback under way', { ...back, phase: 'rolling-back' }, 2, undefined],
    ['the rollback of its version', { ...back, isDismissed: true }, 2, 'rolled-back'],
    ['a rollback that ended before converge was called', back, undefined, 'rolled-back'],
    ['a rollback before the last deploy', { ...back, isDismissed: true }, undefined, undefined],
    ['a rollback before its own change', back, 3, undefined],
    ['the rollback that it asked for', requested, 3, undefined],
    ['a rollback that another operator asked for', requested, 2, 'superseded'],
  ] as const)
    t.equal(rolloutInterruptionOf({ rollout: rollout as Rollout }, awaited), expected, what)
})
