/**
 * Runs on the leader, and executes the step of a stack deploy that waits for migrations: jobs that must complete before other
 * services start. The updates of those services are "held" (not written) until this step passes.
 */

import { SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { awaitedVersions, type MigrationStep } from '../../../model/stacks/release-run.js'
import type { Store } from '../../../protocol/store/store.js'
import { migrationStepStatus } from './migration-status.js'
import { goalsOf, type StepContext } from './steps.js'

/** Any write of a service wakes the loop at once. Polling catches changes that affect only tasks or nodes. */
const pollMs = 250

/**
 * @throws {SkeinError} the error that the held services would have failed with, had they been written and waited for the
 * migration themselves
 */
export async function awaitMigrations(context: StepContext, store: Store, step: MigrationStep): Promise<void> {
  const { flow, planner, release, run } = context
  const { clock, call, remainingMs = Infinity } = flow
  const [endMs, subject] = [clock.now() + remainingMs, step.migration.held.join(', ')]
  const { dependencies } = step.migration
  const awaited = dependencies ? `update of ${dependencies.join(', ')}` : `migration ${step.names.join(', ')}`
  let stuckSinceMs: number | undefined
  for (;;) {
    flow.throwIfAborted()
    const status = migrationStepStatus(store.view(), planner, run, step)
    if (status.state === 'passed') return
    // Release the claim on the stack, so that other deploys can proceed during the wait.
    await release.rest('partial')
    if (status.state === 'failed') {
      await awaitWritten(context)
      const { reason } = status
      throw new SkeinError('ERR_SKEIN_TASKS_EXHAUSTED', `the release did not update ${subject}: ${reason}`, { task: undefined })
    }
    // `stuck` means that nothing under way will complete the migration. The held services' update policies decide how long that
    // may last, and whether it is reported as a pause or as a rollback.
    stuckSinceMs = status.state === 'stuck' ? (stuckSinceMs ?? clock.now()) : undefined
    if (status.state === 'stuck' && !status.isRetrying && clock.now() >= (stuckSinceMs ?? Infinity) + status.deadlineMs) {
      const reason = `no progress for ${status.deadlineMs / 1000} s: ${status.reason}`
      const code = status.isPausing ? 'ERR_SKEIN_UPDATE_PAUSED' : 'ERR_SKEIN_ROLLED_BACK'
      throw new SkeinError(code, `the release did not update ${subject}: ${reason}`, { task: undefined, reason, lines: [] })
    }
    if (clock.now() >= endMs) {
      const message = `the release did not update ${subject}, because the deploy timed out during the ${awaited}`
      throw new SkeinError('ERR_SKEIN_NOT_CONVERGED', message, { service: subject, running: 0, desired: 0 })
    }
    const changed = new AbortController()
    const unsubscribe = store.onWrite(['service'], () => changed.abort())
    await pause(clock, pollMs, AbortSignal.any([changed.signal, ...(call.signal ? [call.signal] : [])])).finally(unsubscribe)
  }
}

/** Gives each written service its outcome, and throws the migration's own error, which has its last log lines. */
async function awaitWritten({ flow, planner, outcomes, run }: StepContext): Promise<void> {
  const versions = awaitedVersions(planner.intent, run)
  const { items } = await flow.cluster.services.list({}, flow.call)
  for (const service of items) if (versions.get(service.name)?.id === service.id) outcomes.add(service)
  await outcomes.wait(goalsOf(planner.intent, run))
}
