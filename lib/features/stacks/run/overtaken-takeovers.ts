/**
 * In a "takeover", a deploy stops a service ("sets it aside") so that a successor can use its volume or port. If a later deploy
 * interrupts it, that deploy normally inherits the takeover, but `docker stack deploy` cannot.
 *
 * For that case, this decides whether to restart the stopped service, remove it or its failed successor, or wait. A "rival" is
 * a service that cannot run together with the stopped one, and is "proven" once its version is known to work.
 */

import { isCurrent } from '../../../control/orchestrator/index.js'
import type { Service, ServiceSpec } from '../../../model/spec/service.js'
import type { Release } from '../../../model/stacks/release.js'
import { nextStep, type ReleaseRun, type ServiceTakeover } from '../../../model/stacks/release-run.js'
import { isProven, lastGood } from '../../../model/tasks/rollout.js'
import { isTerminal } from '../../../model/tasks/task.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import { cannotRunTogether, claimsOf, isSetAside } from '../../../model/traffic/handover.js'
import { rejectionOfKey } from '../../../protocol/store/resources/access-key/queries.js'
import { servicesOfStack } from '../../../protocol/store/resources/release/capture.js'
import { verdictOnReplaced } from '../../../protocol/store/resources/service/version-verdict.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { unfinishedTakeovers } from './submission.js'

export type TakeoverAction =
  | { readonly type: 'wait' }
  | { readonly type: 'remove'; readonly service: Service }
  | { readonly type: 'start'; readonly service: Service; readonly spec: ServiceSpec }

interface Instant {
  readonly nowMs: number
  readonly wallMs: number
}

/**
 * How long the stack must be unchanged before acting. Docker's client sends its services one by one, and does not signal when it
 * has finished.
 */
const quietMs = 20_000
const wait: TakeoverAction = { type: 'wait' }

/** The next step for each service that the release has left stopped. */
export function takeoverActionsOf(view: StoreView, release: Release, now: Instant): readonly TakeoverAction[] {
  const { run } = release
  if (run?.failure === undefined || run.takeovers.length === 0 || nextStep(run) !== undefined) return []
  // The fence records the stack's latest deploy or removal, and `place` is a deploy's sequence number.
  const fence = view.stackFence(release)
  const later = view.releasesOf(release).filter(({ number }) => number > release.number)
  const isOvertaken = [run.failure, ...run.results].some(({ error }) => error?.code === 'ERR_SKEIN_VERSION_CONFLICT')
  if (!isOvertaken || fence === undefined || fence.place <= run.place || fence.kind === 'removal') return []
  // A later release with a `run` was submitted to the leader, and has inherited the takeovers.
  if (later.some((each) => each.run !== undefined)) return []
  const isBusy =
    later.some(({ outcome, stage }) => outcome === 'under-way' && stage !== 'written') ||
    servicesOfStack(view, release).some(({ updatedAtMs }) => now.nowMs < updatedAtMs + quietMs)
  return run.takeovers.flatMap((takeover) => {
    const service = view.serviceByName(takeover.name, release.namespace)
    if (service === undefined || service.stopped || !isSetAside(service.spec)) return []
    return (isBusy ? wait : takeoverActionOf(view, { ...release, run }, takeover, service, now)) ?? []
  })
}

function takeoverActionOf(
  view: StoreView,
  release: Release & { readonly run: ReleaseRun },
  { name, undo, successors }: ServiceTakeover<string>,
  service: Service,
  { nowMs, wallMs }: Instant,
): TakeoverAction | undefined {
  const { intent, submitter, takeovers } = release.run
  // `undo` is the digest of the spec that starts the service again. `untried` lists successors that have never worked; a service
  // that is itself one of those is not restarted.
  const spec = view.releasedSpec(release, undo)
  if (spec === undefined || isSetAside(spec) || takeovers.some(({ untried }) => untried.includes(name))) return undefined
  // A service that has shared the volume all along is no rival.
  const isNewer = (other: Service): boolean => successors.includes(other.spec.name) || other.createdAtMs >= release.startedAtMs
  const needsSame = (other: ServiceSpec | undefined): boolean =>
    other !== undefined &&
    !isSetAside(other) &&
    other.mode?.job === undefined &&
    cannotRunTogether(claimsOf(spec), claimsOf(other))
  const others = [...view.servicesIn(namespaceOf(service))].filter(({ id }) => id !== service.id)
  const rivals = others.filter(
    (other) =>
      needsSame(other.spec) && (isNewer(other) || (other.updatedAtMs >= release.startedAtMs && !needsSame(other.previous))),
  )
  if (rivals.length === 0) return mayStillWrite(view, service, others.filter(isNewer)) ? wait : { type: 'start', service, spec }
  if (rivals.some((rival) => isProven(rival))) {
    const isPruned = intent.services.some((each) => each.name === name && each.action === 'prune')
    const isAllowed = submitter.key === undefined || rejectionOfKey(view, submitter.key.id, wallMs) === undefined
    return isPruned && isAllowed ? { type: 'remove', service } : undefined
  }
  // As in the release itself, a successor is removed again only if the release created it and it has never worked.
  const { untried = [] } = unfinishedTakeovers(view, release, release.run).find((each) => each.name === name) ?? {}
  const hasFailed = (rival: Service): boolean =>
    untried.includes(rival.spec.name) && lastGood(rival.kept) === undefined && verdictOnReplaced(view, rival, nowMs) === 'failed'
  return rivals.every(hasFailed) ? { type: 'remove', service: rivals[0] as Service } : wait
}

/** True while a removed service, or an earlier version of a successor, has a task that may use the volume. */
function mayStillWrite(view: StoreView, stopped: Service, successors: readonly Service[]): boolean {
  return [...view.servicesOfTasksIn(namespaceOf(stopped))].some((id) => {
    const service = view.service(id)
    if (service !== undefined && !successors.includes(service)) return false
    return [...view.tasksOfService(id)].some(
      (task) => task.node !== undefined && !isTerminal(task.observed) && !isCurrent(view, task),
    )
  })
}
