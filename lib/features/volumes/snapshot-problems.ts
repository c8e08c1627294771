/**
 * Raises built-in alerts ("problems") for scheduled volume snapshots that pause their tasks for a long time, or lack disk space.
 */
import { formatMemory } from '../../base/text/size-text.js'
import { type FoundProblem, joinNonEmpty, type ProblemContext } from '../../control/manager/problem-context.js'
import { closedBecause, type ProblemOutcome, recovered } from '../../control/manager/problem-outcome.js'
import { keepOf, schedulesOf } from '../../control/orchestrator/volumes/schedules.js'
import { longPauseMs, pauseText, snapshotModesAdvice } from '../../model/data/restore-point.js'
import { describeData } from '../../model/data/volume.js'
import { namespaceOf } from '../../model/tenants/namespace.js'
import { copiesOf } from '../../protocol/store/resources/transfer/queries.js'

export function* findSnapshotCosts({ view }: ProblemContext): Generator<FoundProblem> {
  const seen = new Set<string>()
  for (const { names, service } of schedulesOf(view)) {
    const name = names.find((each) => !seen.has(each))
    if (name === undefined) continue
    for (const each of names) seen.add(each)
    const copies = copiesOf(view, name)
    const common = { kind: 'copies', severity: 'warning', scope: namespaceOf(service), service: service.id } as const
    const { id, pausedMs = 0 } = copies[0] ?? {}
    if (pausedMs >= longPauseMs)
      yield {
        ...common,
        id: `snapshotPause/${name}`,
        title: `The snapshot of the ${describeData(name)} paused its tasks for ${pauseText(pausedMs)}`,
        detail: `the snapshot ${id} read every changed file during the pause`,
        remedy: snapshotModesAdvice,
      }
    // Snapshots may alternate between nodes, so the newest scheduled snapshot of each node counts.
    const newestOn = (node: string) => copies.find((each) => each.isScheduled && each.node === node)
    const { shortage, nodeName } = copies.find((each) => each.shortage && each === newestOn(each.node)) ?? {}
    if (shortage === undefined) continue
    const keep = keepOf(view, names)
    const detail = joinNonEmpty(
      shortage.deleted > 0 &&
        copies.length < keep &&
        `the oldest scheduled snapshots were deleted, which leaves ${copies.length} of ${keep}`,
      shortage.lackingBytes > 0 && `restoring the newest snapshot there needs ${formatMemory(shortage.lackingBytes)} more`,
    )
    if (detail !== '')
      yield {
        ...common,
        id: `snapshotSpace/${name}`,
        title: `Too little disk space on ${nodeName} for the snapshots of the ${describeData(name)}`,
        detail,
        remedy: `free some space or lower keep; or ${snapshotModesAdvice}`,
      }
  }
}

export function endOfSnapshotCost({ view }: ProblemContext, name: string): ProblemOutcome {
  if (!schedulesOf(view).some(({ names }) => names.includes(name))) return closedBecause('the data no longer has a schedule')
  return copiesOf(view, name).length > 0 ? recovered : closedBecause('its snapshots were removed')
}
