/**
 * Affinity (`placement.with`) and anti-affinity (`placement.apartFrom`) between services of one namespace, read from their
 * current specs. `apartFrom` constrains both services. `with` constrains only the follower: the service that has the rule, and
 * must run on the nodes of the other. Pure.
 */
import type { ResolvedServiceSpec, Service } from '../model/spec/service.js'
import { isTerminal } from '../model/tasks/task.js'
import { type NodeVersionTasks, sharesOf } from '../protocol/store/resources/task/task-counts.js'
import type { StoreView } from '../protocol/store/view.js'

/** A rule, with the ids of the nodes that have a task of the other service. */
export interface ResolvedAffinityRule {
  readonly kind: 'with' | 'apartFrom'
  readonly service: string
  /** False for an `apartFrom` in the other service's spec. */
  readonly isOwn: boolean
  readonly nodes: ReadonlySet<string>
}

/**
 * The nodes to which the current scheduling pass has assigned each service's tasks, by `affinityKeyOf`. The store may not show
 * them yet.
 */
export type PlannedNodes = ReadonlyMap<string, ReadonlySet<string>>

/** The services that name a given service in `with` (followers) or in `apartFrom` (avoiders). */
interface AffinityDependents {
  readonly followers: Service[]
  readonly avoiders: Service[]
}

const indexes = new WeakMap<StoreView, { readonly version: number; readonly named: ReadonlyMap<string, AffinityDependents> }>()

export function affinityKeyOf(namespace: string | undefined, name: string): string {
  return `${namespace ?? ''}/${name}`
}

/** Has an entry for every service that has a rule or is named in one, by `affinityKeyOf`. */
export function affinitiesOf(view: StoreView): ReadonlyMap<string, AffinityDependents> {
  const known = indexes.get(view)
  if (known?.version === view.version) return known.named
  const named = new Map<string, AffinityDependents>()
  for (const service of view.services()) {
    const { name, placement } = service.spec
    if (placement?.with === undefined && placement?.apartFrom === undefined) continue
    const entryOf = (other: string): AffinityDependents => {
      const key = affinityKeyOf(service.namespace, other)
      const entry = named.get(key) ?? { followers: [], avoiders: [] }
      named.set(key, entry)
      return entry
    }
    entryOf(name)
    for (const other of placement.with ?? []) entryOf(other).followers.push(service)
    for (const other of placement.apartFrom ?? []) entryOf(other).avoiders.push(service)
  }
  indexes.set(view, { version: view.version, named })
  return named
}

/**
 * The rules that decide where a new task of this spec may go. A stopping task still keeps others apart, but attracts no follower.
 * A task of an earlier version obeys only the rules that the current version has too, so that a mistyped rule stops nothing.
 */
export function rulesForPlacing(
  view: StoreView,
  { name, task, placement }: ResolvedServiceSpec,
  planned?: PlannedNodes,
): readonly ResolvedAffinityRule[] {
  const { namespace } = task
  const named = affinitiesOf(view).get(affinityKeyOf(namespace, name))
  if (named === undefined) return []
  const current = view.serviceByName(name, namespace)?.spec.placement
  const own = (kind: ResolvedAffinityRule['kind']) => (placement[kind] ?? []).filter((other) => current?.[kind]?.includes(other))
  const rule = (kind: ResolvedAffinityRule['kind'], service: string, isOwn: boolean): ResolvedAffinityRule => {
    const hosts = nodesOf(view, view.serviceByName(service, namespace), (share) => kind !== 'with' || share.meantToRun > 0)
    return { kind, service, isOwn, nodes: new Set([...hosts, ...(planned?.get(affinityKeyOf(namespace, service)) ?? [])]) }
  }
  return [
    ...own('with').flatMap((other) => (isAsleep(view, view.serviceByName(other, namespace)) ? [] : rule('with', other, true))),
    ...own('apartFrom').map((other) => rule('apartFrom', other, true)),
    ...named.avoiders.map(({ spec }) => rule('apartFrom', spec.name, false)),
  ]
}

/**
 * The rules that decide where a service's placed tasks may stay. A node keeps its followers while a slot of the other service is
 * between two tasks there, because that slot is likely to return.
 */
export function rulesForStaying(
  view: StoreView,
  { task: { namespace }, placement }: ResolvedServiceSpec,
): readonly ResolvedAffinityRule[] {
  const rules: ResolvedAffinityRule[] = []
  for (const service of placement.with ?? []) {
    const other = view.serviceByName(service, namespace)
    if (isAsleep(view, other)) continue
    rules.push({ kind: 'with', service, isOwn: true, nodes: new Set([...nodesOf(view, other), ...vacatedBy(view, other)]) })
  }
  for (const service of placement.apartFrom ?? [])
    rules.push({ kind: 'apartFrom', service, isOwn: true, nodes: new Set(nodesOf(view, view.serviceByName(service, namespace))) })
  return rules
}

export function breaksAffinity({ kind, nodes }: ResolvedAffinityRule, node: string): boolean {
  return nodes.has(node) !== (kind === 'with')
}

/** The ids of the nodes on which other services run with this one. */
export function nodesOfFollowers(view: StoreView, { name, task }: ResolvedServiceSpec): ReadonlySet<string> {
  const followers = affinitiesOf(view).get(affinityKeyOf(task.namespace, name))?.followers ?? []
  // A global follower goes wherever the service goes.
  const bound = followers.filter(({ spec }) => spec.mode !== 'global')
  return new Set(bound.flatMap((follower) => nodesOf(view, follower, ({ meantToRun }) => meantToRun > 0)))
}

/**
 * Whether the autoscaler has scaled the service to zero. A follower's requests may be all that can wake it, so the follower must
 * not wait for it.
 */
function isAsleep(view: StoreView, service: Service | undefined): boolean {
  return service?.spec.autoscale !== undefined && view.spec(service.id, service.specVersion)?.mode.replicas === 0
}

/**
 * The nodes with unfinished tasks of the service. `counts` filters the shares, each of which is one version's tasks on one node.
 * A share's `meantToRun` is the number that are not being stopped.
 */
function nodesOf(view: StoreView, service: Service | undefined, counts = (_share: NodeVersionTasks) => true): readonly string[] {
  return service === undefined ? [] : [...sharesOf(view.taskCounts(service.id))].filter(counts).map(({ node }) => node)
}

/**
 * The nodes on which a slot (replica) of the service has ended its last task, and has no placed successor yet. Only `unsteady`
 * slots, those that do not simply run one healthy task, can qualify.
 */
function* vacatedBy(view: StoreView, service: Service | undefined): Generator<string> {
  if (service === undefined) return
  for (const slot of view.taskCounts(service.id).unsteady.unordered) {
    const last = [...view.tasksOfSlot(service.id, slot)].findLast(({ node }) => node !== undefined)
    if (last?.node !== undefined && last.desired !== 'remove' && isTerminal(last.observed)) yield last.node
  }
}
