/**
 * Plans the remaining steps of a release (one deploy of a stack) after a step has failed. A "takeover" has stopped a service to
 * make way for its successors, and these steps may start it again. Pure.
 */

import { isSetAside } from '../traffic/handover.js'
import { inPhase, note, noteIf, type ReleasePlanner } from './release-planner.js'
import {
  isMigrationStep,
  type ReleaseAction,
  type ReleaseStep,
  type RunFailure,
  type RunProgress,
  type ServiceTakeover,
  writtenBy,
} from './release-run.js'

/** The steps after a failure. They undo only unfinished takeovers: other updates continue, and nothing is pruned. */
export function restoringSteps(planner: ReleasePlanner, run: RunProgress, failure: RunFailure): readonly ReleaseStep[] {
  const end = { type: 'end', phase: 'done' } as const
  if (run.steps.slice(0, failure.at).some(({ type }) => type === 'prove')) return [end]
  const { late } = planner.addressHolders()
  const begun = new Set(run.steps.slice(0, failure.at + 1).map((step) => 'name' in step && step.takeover))
  const stopped = planner.takeovers.filter(
    ({ name }) => begun.has(name) || planner.intent.inherited.some((each) => each.name === name),
  )
  const retained = [...planner.pruned, ...late].filter((name) => !stopped.some((each) => each.name === name))
  const untried = planner.takeovers.flatMap((each) => each.untried)
  const failed = run.steps[failure.at]
  const held = isMigrationStep(failed) ? failed.migration.held : []
  return [
    ...inPhase('restoring', [
      ...noteIf(held.length > 0, `${held.join(', ')}: not updated, because the migration has not succeeded`, 'rollout'),
      ...noteIf(
        retained.length > 0,
        `${retained.join(', ')}: left as before, with all ports and routes, until a deploy succeeds`,
      ),
    ]),
    ...stopped
      .filter(({ name }) => !untried.includes(name))
      .flatMap((takeover) => inPhase('restoring', restore(planner, takeover, run, failure), takeover.name)),
    end,
  ]
}

/** The steps after a failure that has left out only removals. */
export function stepsWithoutRemovals({ steps, results }: RunProgress): readonly ReleaseStep[] {
  const names = steps.slice(results.length).flatMap((step) => (step.type === 'remove' ? step.name : []))
  const text = `${names.join(', ')}: not removed, because the deploy ended first; prune with a later deploy`
  const warning = { type: 'warning', about: 'prune', text, phase: 'pruning' } as const
  return [...(names.length > 0 ? [warning] : []), { type: 'end', phase: 'done', isWritten: true }]
}

/**
 * The steps that undo a takeover after a failure: remove the new successors and restart the stopped service, unless a successor
 * works or still has its port or volume.
 */
function restore(
  planner: ReleasePlanner,
  { name, successors, untried, undo }: ServiceTakeover,
  run: RunProgress,
  { at, verdicts }: RunFailure,
): readonly ReleaseAction[] {
  const written = writtenBy(run, 'write')
  const writeOf = (each: string) =>
    run.steps
      .slice(0, at + 1)
      .filter((step) => step.type === 'write')
      .find((step) => step.name === each)
  const staysStopped = (reason: string) => noteIf(!written.has(name), `${name} stays stopped, because ${reason}`)
  // A verdict is the `prove` step's result for one service. Without an error, that service works.
  const verdictOn = (each: string) => verdicts.find((verdict) => verdict.name === each)
  if (successors.some((each) => verdictOn(each) && !verdictOn(each)?.error))
    return staysStopped(`${successors.join(', ')} has taken its place`)
  // Two writers would corrupt a volume, and only a rollback takes it from a service that has existed before.
  const holder = successors
    .filter((each) => planner.found.has(each) && !untried.includes(each))
    .find(
      (each) =>
        planner.alreadyShares(planner.initialClaims(name), each) ||
        (written.has(each) && verdictOn(each)?.error?.code !== 'ERR_SKEIN_ROLLED_BACK'),
    )
  if (holder !== undefined)
    return staysStopped(`${holder} still has its port or its volume; to go back, deploy the earlier files`)
  // The failed write counts too, because it may succeed after its deadline.
  const created = successors.filter((each) => untried.includes(each) || (!planner.found.has(each) && writeOf(each)))
  return [
    ...created.map((each) => ({ type: 'remove', name: each }) as const),
    ...(created.length > 0 ? [{ type: 'wait', until: 'removed', names: created } as const] : []),
    // An earlier deploy may have left a successor of its own, which still has the volume.
    isSetAside(undo)
      ? note(`${name} stays stopped, as an earlier deploy left it; to go back, deploy the earlier files with --prune`)
      : { type: 'restart', name },
  ]
}
