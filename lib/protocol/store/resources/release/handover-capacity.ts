/**
 * Records the CPU, memory and generic resources of a service that a deploy stops so that a successor can replace it, as in a
 * rename. `scheduler/handover` keeps that capacity free for the successor. It is stored as `room` in the stack's fence, the
 * record of its latest deploy. Pure.
 */

import { sumBy } from '../../../../base/values/sum.js'
import { amountOf, ofKind } from '../../../../model/nodes/generic.js'
import type { ResolvedServiceSpec } from '../../../../model/spec/service.js'
import type { HandoverCapacity, ReservedAmounts } from '../../../../model/stacks/release.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { quotaOf } from '../namespace/quotas.js'
import { sharesOf } from '../task/task-counts.js'
import type { StackIdentity } from './rows.js'

/**
 * How long the capacity stays reserved after the deploy's last write. A longer time wastes capacity after a deploy crashes; a
 * shorter one may expire before a slow service has stopped.
 */
const retentionMs = 5 * 60_000

/**
 * The stack's reserved capacity after a write of a deploy. `place` identifies the deploy, and `handover` names the stopped
 * service and its successors.
 */
export function handoverCapacityAfter(
  { tables, atMs }: StoreDraft,
  write: StackIdentity & { readonly place: number; readonly handover?: readonly string[] },
): HandoverCapacity | undefined {
  const [{ namespace, handover }, { room, writer } = {}] = [write, tables.stackFence(write)]
  const untilMs = atMs + retentionMs
  // Another write of the same deploy (`writer`) extends the reservation. A different deploy inherits it only until it expires.
  const was = room && (writer === write.place ? { ...room, untilMs } : room.untilMs > atMs ? room : undefined)
  if (handover === undefined) return was
  const withHandoverAdded = ({ services = [], nodes = {} }: Partial<HandoverCapacity>): HandoverCapacity => {
    const added = [...new Set(handover)].filter((name) => !services.includes(name))
    const sums = new Map(Object.entries(nodes))
    // `holding` is the number of the service's unfinished tasks of one version on one node.
    for (const service of added.flatMap((name) => tables.serviceByName(name, namespace) ?? []))
      for (const { node, specVersion, holding } of sharesOf(tables.taskCounts(service.id))) {
        const spec = tables.spec(service.id, specVersion)
        if (spec !== undefined && holding > 0) sums.set(node, withTasks(tables, sums.get(node) ?? {}, node, spec, holding))
      }
    return { services: [...services, ...added], nodes: sorted(sums), untilMs }
  }
  const all = withHandoverAdded(was ?? {})
  return isWithinBounds(tables, namespace, all) ? all : withHandoverAdded({})
}

/** Adds the reservations of `count` tasks on the node. A negative count subtracts them, down to zero. */
export function withTasks(
  view: StoreView,
  amounts: ReservedAmounts,
  node: string,
  { task }: ResolvedServiceSpec,
  count: number,
): ReservedAmounts {
  const { cpuNanos, memoryBytes, generic = {} } = task.reserve
  const offered = view.node(node)?.description?.generic
  const kinds = Object.entries(generic).map(([kind, need]) => [`generic ${kind}`, amountOf(need, ofKind(offered, kind))] as const)
  const sums = new Map(Object.entries(amounts))
  for (const [key, each] of [...Object.entries({ cpuNanos, memoryBytes }), ...kinds])
    sums.set(key, Math.max(0, (sums.get(key) ?? 0) + each * count))
  return sorted(sums)
}

/** One failed rename after another must not pile up more capacity than the quota allows. */
function isWithinBounds(view: StoreView, namespace: string | undefined, { services, nodes }: HandoverCapacity): boolean {
  const sum = (key: string): number => sumBy(Object.values(nodes), (amounts) => amounts[key] ?? 0)
  const uses = [
    ['cpus', sum('cpuNanos') / 1e9],
    ['memoryBytes', sum('memoryBytes')],
    ['services', services.length / 2],
  ] as const
  return uses.every(([quota, used]) => used <= (quotaOf(view, namespace, quota) ?? used))
}

/** Sorts the keys, because the task counts come in no fixed order and all managers must store the same bytes. */
function sorted<Value>(map: ReadonlyMap<string, Value>): Readonly<Record<string, Value>> {
  return Object.fromEntries([...map].sort(([a], [b]) => (a < b ? -1 : 1)))
}
