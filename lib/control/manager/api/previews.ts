/** Runs dry runs for the handlers that show a plan, and for those that refuse a harmful change before they write it. */

import { abortedError, SkeinError } from '../../../base/errors.js'
import { setImmediate } from '../../../base/timers.js'
import type { Node } from '../../../model/nodes/node.js'
import { meetsConstraints } from '../../../model/spec/constraints.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { refusalOf } from '../../../model/tasks/eviction.js'
import type { DrainedService, ServicePlan } from '../../../model/tasks/service-plan.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { type DryRunOptions, dryRun, dryRunDrain, type EvictedService } from '../../orchestrator/index.js'
import type { ControlDeps } from './deps.js'
import type { CallContext } from './handlers.js'

type LabelChange = Readonly<Record<string, string | null>>

/** How long a plan may block the event loop, which raft heartbeats also need. */
const sliceMs = 8

/** @param specs Validated and prepared. */
export async function planSpecs(
  deps: ControlDeps,
  specs: readonly ServiceSpec[],
  context: CallContext,
  o: Pick<DryRunOptions, 'missing' | 'release'>,
): Promise<readonly ServicePlan[]> {
  const { store } = deps
  const { namespace } = context
  // The operations with which the deploy would bind volumes to nodes. They restrict where tasks can be placed.
  const bindings = await deps.features().offers.bindingsFor(specs, namespace)
  const options = { ...o, bindings, version: store.view().version, nowMs: store.time.peek(), namespace }
  return await inSlices(dryRun(store.rows(), specs, options), deps, context)
}

/** What a drain, or else the change of `labels`, would do to the node's tasks and their data. */
export async function planEviction(
  deps: ControlDeps,
  node: Node,
  context: CallContext,
  labels?: LabelChange,
): Promise<readonly DrainedService[]> {
  const { store } = deps
  // The tasks of such a node have been given up already.
  const isVacated = node.state === 'down' || node.availability === 'drain'
  if (labels !== undefined && (isVacated || !breaksConstraint(deps, node, labels))) return []
  const options = { version: store.view().version, nowMs: store.time.peek(), missing: 'refuse' } as const
  const isEmpty = ![...store.view().sharesOfNode(node.id)].some(({ meantToRun }) => meantToRun > 0)
  const moving = isEmpty ? [] : await inSlices(dryRunDrain(store.rows(), node, options, labels), deps, context)
  const resting = labels === undefined && !isVacated ? restingOn(store.view(), node, moving) : []
  const plans = [...moving, ...resting]
  const services = plans.flatMap(({ name, namespace }) => store.view().serviceByName(name, namespace) ?? [])
  const fates = await deps.features().offers.dataFates(services, node.id)
  return plans.flatMap((each) => {
    const { stranding, ...plan } = each
    const data = fates.filter(({ service, namespace }) => service === plan.name && namespace === plan.namespace)
    const isGlobal = store.view().serviceByName(plan.name, plan.namespace)?.spec.mode === 'global'
    const refusal = isVacated || isGlobal ? undefined : refusalOf(plan, stranding, data)
    if (refusal === undefined && resting.includes(each)) return []
    return { ...plan, ...(data.length > 0 && { data }), ...(refusal && { refusal }) }
  })
}

/**
 * The other services with a volume on the node that does not hold their tasks there. They are stopped, asleep or between two
 * tasks, and would next start elsewhere.
 */
function restingOn(view: StoreView, node: Node, moving: readonly DrainedService[]): readonly EvictedService[] {
  const ids = [...view.automaticVolumes()].flatMap((each) => (each.node === node.id && each.automatic?.service) || [])
  return [...new Set(ids)].flatMap((id) => {
    const { spec, namespace } = view.service(id) ?? {}
    if (spec === undefined || spec.mode?.job !== undefined) return []
    if (moving.some((each) => each.name === spec.name && each.namespace === namespace)) return []
    return { name: spec.name, ...inNamespace(namespace), steps: [], isCut: false, leastRunning: 0 }
  })
}

/** A cheap pre-check, because a plan copies the leader's tables. */
function breaksConstraint({ store }: ControlDeps, node: Node, change: LabelChange): boolean {
  const entries = Object.entries({ ...node.labels, ...change }).flatMap(([key, value]) => (value === null ? [] : [[key, value]]))
  const [view, changed] = [store.view(), { ...node, labels: Object.fromEntries(entries) }]
  return [...view.sharesOfNode(node.id)].some(({ service, specVersion, meantToRun }) => {
    const constraints = view.spec(service, specVersion)?.placement.constraints ?? []
    return meantToRun > 0 && meetsConstraints(node, constraints) && !meetsConstraints(changed, constraints)
  })
}

async function inSlices<T>(work: Generator<void, T>, { clock }: ControlDeps, { deadlineMs, signal }: CallContext): Promise<T> {
  const endMs = clock.now() + deadlineMs
  for (let fromMs = clock.now(); ;) {
    const next = work.next()
    if (next.done) return next.value
    if (clock.now() - fromMs < sliceMs) continue
    await setImmediate()
    fromMs = clock.now()
    if (signal?.aborted) throw abortedError('plan', 'the plan was aborted by its caller')
    if (fromMs > endMs)
      throw new SkeinError('ERR_SKEIN_TIMEOUT', 'the plan was not finished in time; allow more time', {
        what: 'plan',
        timeoutMs: deadlineMs,
      })
  }
}
