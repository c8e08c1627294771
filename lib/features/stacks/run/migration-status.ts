/**
 * Decides whether a stack deploy can continue past its migrations: jobs that must complete before other services are updated.
 * Those services are "held" meanwhile, and their update policies set the deadline. A "gate" is the state of such a dependency,
 * and is open once it is met.
 */

import { completionGate, dependencyUpdateGate, policyOf } from '../../../control/orchestrator/index.js'
import type { Service } from '../../../model/spec/service.js'
import type { ReleasePlanner } from '../../../model/stacks/release-planner.js'
import { awaitedVersions, type MigrationStep, type RunProgress } from '../../../model/stacks/release-run.js'
import type { StoreView } from '../../../protocol/store/view.js'

export type MigrationStepStatus =
  | { readonly state: 'passed' | 'running' }
  | { readonly state: 'failed'; readonly reason: string }
  /** The migration may never complete. The release fails if that lasts for `deadlineMs`, but not while a retry runs. */
  | {
      readonly state: 'stuck'
      readonly reason: string
      readonly deadlineMs: number
      readonly isPausing: boolean
      readonly isRetrying: boolean
    }

export function migrationStepStatus(
  view: StoreView,
  planner: ReleasePlanner,
  run: RunProgress,
  step: MigrationStep,
): MigrationStepStatus {
  const versions = awaitedVersions(planner.intent, run)
  // The update policy that each held service would have with its new spec.
  const policies = step.migration.held.flatMap((name) => {
    const [spec, service] = [planner.specs.get(name), view.service(planner.found.get(name)?.id ?? '')]
    const resolved = service && view.spec(service.id, service.specVersion)
    if (spec === undefined || service === undefined || resolved === undefined) return []
    const { rollout: _, ...updated } = { ...service, spec }
    return policyOf(view, updated, resolved)
  })
  const stuck = (reason: string, limits: typeof policies, isRetrying = false): MigrationStepStatus => ({
    state: 'stuck',
    reason,
    isRetrying,
    deadlineMs: Math.max(0, ...limits.map(({ progressDeadlineMs }) => progressDeadlineMs)),
    isPausing: policies.some(({ onFailure }) => onFailure !== 'rollback'),
  })
  const statuses = [...step.names, ...(step.migration.dependencies ?? [])].map((name): MigrationStepStatus => {
    const { id = '', specVersion = 0 } = versions.get(name) ?? {}
    const service = view.service(id)
    const isMigration = step.names.includes(name)
    const what = `${isMigration ? 'the migration' : 'its dependency'} ${name}`
    const failed = (reason: string): MigrationStepStatus =>
      step.migration.optional.includes(name) ? { state: 'passed' } : { state: 'failed', reason }
    if (service === undefined) return failed(`${what} was removed`)
    if (isUndone(service, specVersion)) return failed(`${what} was rolled back`)
    if (!isMigration && service.rollout?.phase === 'paused' && !service.rollout.isPausedByRequest)
      return failed(`the update of ${what} has failed`)
    const gate = isMigration ? completionGate(view, service) : dependencyUpdateGate(view, service)
    if (gate.state === 'failed') return failed(gate.reason)
    // A canary that needs manual promotion ends the deploy call. The held services are written, and their tasks wait for the
    // promotion.
    if (gate.state === 'open' || gate.canaryOf !== undefined) return { state: 'passed' }
    if (gate.isStuck || service.rollout?.phase === 'paused') return stuck(gate.reason, policies, gate.isRetrying)
    // `previousRunOf` is set while the migration is queued behind an earlier run. Only a deadline that the user has set limits
    // that wait.
    const withDeadline = gate.previousRunOf === undefined ? [] : policies.filter(({ isDeadlineExplicit }) => isDeadlineExplicit)
    return withDeadline.length > 0 ? stuck(gate.reason, withDeadline) : { state: 'running' }
  })
  const [worst] = ['failed', 'stuck', 'running'].flatMap((state) => statuses.filter((each) => each.state === state))
  return worst ?? { state: 'passed' }
}

/** A migration that is not a job has rollouts. After a rollback, its earlier version completes in its place. */
function isUndone({ rollout }: Service, specVersion: number): boolean {
  return rollout?.rollback !== undefined && rollout.specVersion > specVersion
}
