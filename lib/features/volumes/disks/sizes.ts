/**
 * Turns a node's disk report into store operations, for the leader. They record the volume sizes, and stop the tasks whose data
 * grew while their namespace is over its quota. A "hold" then keeps those services from starting again on the node.
 */

import { isMeantToRun } from '../../../control/orchestrator/task-predicates.js'
import { isPath, sourceOf, waitsForData } from '../../../model/data/volume.js'
import type { DataSize, WriteHold } from '../../../model/nodes/disk.js'
import { isTerminal, type Task, taskId } from '../../../model/tasks/task.js'
import { taskStatus } from '../../../model/tasks/task-status.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { Op } from '../../../protocol/store/command.js'
import { quotaOf } from '../../../protocol/store/resources/namespace/quotas.js'
import { occupantOf } from '../../../protocol/store/resources/transfer/queries.js'
import { dataOfTask, namespaceOfData, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { DiskReport } from '../../../runtime/drivers/engine-disk.js'
import { excessOf, mayCleanUp } from './holds.js'

interface Reading extends DataSize {
  /** The ids of the services that the node reports as writers of this data. */
  readonly writers: readonly string[]
  /** The ids of the tasks that are never blamed for its growth. */
  readonly idleTasks: readonly string[]
  /** The size that the store has recorded. */
  readonly was: { readonly sizeBytes: number; readonly atMs: number } | undefined
}

/** Without a quota, a change below this fraction is not worth a Raft entry. */
const recordedChangeMin = 0.01
/** A new volume takes some blocks before anything is written. */
const emptyBytes = 64 * 1_024
/**
 * A first measurement counts as growth only if the service is younger than this. Older data is also measured afresh after a move,
 * or a restore of the cluster.
 */
const youngMs = 120_000

/** By node, the names of the volumes and directories whose data the cluster has recorded there. Such a record is a "binding". */
export function bindingsByNode(view: StoreView): ReadonlyMap<string, readonly string[]> {
  const names = new Map<string, string[]>()
  for (const { name, hasData } of view.volumes()) {
    const node = hasData ? volumeOwnerOf(view, name)?.node : undefined
    if (node !== undefined && !names.get(node)?.push(name)) names.set(node, [name])
  }
  return names
}

/** @param bindings The names of the volumes and directories that the node was asked to measure. */
export function measuredOps(
  view: StoreView,
  node: string,
  bindings: readonly string[],
  report: DiskReport,
  nowMs: number,
): readonly Op[] {
  const { sizes = [], holds: oldHolds = [] } = view.disk(node) ?? {}
  const readings = readingsOf(view, node, bindings, report)
  const disks = [...[...view.disks()].filter((disk) => disk.node !== node), { node, sizes: readings }]
  const excesses = new Map<string, string | undefined>()
  const excessIn = (namespace: string): string | undefined =>
    (excesses.has(namespace) ? excesses : excesses.set(namespace, excessOf(view, namespace, disks))).get(namespace)
  const grown = readings.filter(
    ({ name, sizeBytes, was }) => sizeBytes > (was?.sizeBytes ?? emptyBytes) && excessIn(namespaceOfData(view, name)),
  )
  const { held, ops } = stopWriters(view, node, grown, excessIn, nowMs)
  const stillHeld = oldHolds.filter(
    ({ service, cause }) => cause === 'quota' && excessIn(namespaceOf(view.service(service) ?? {})),
  )
  // `report.fillers` lists the services that were filling the node's disk.
  const holds = [
    ...[...new Set([...stillHeld.map(({ service }) => service), ...held])].map(
      (service): WriteHold => ({ service, cause: 'quota' }),
    ),
    ...[...new Set(report.fillers)].flatMap((service): WriteHold[] =>
      view.service(service) ? [{ service, cause: 'disk' }] : [],
    ),
  ]
  const changed = readings.filter((reading) => isWorthNoting(view, reading)).map(({ name, sizeBytes }) => ({ name, sizeBytes }))
  const present = new Set(readings.map(({ name }) => name))
  const gone = sizes.flatMap(({ name }) => (present.has(name) ? [] : name))
  const isSame = changed.length + gone.length === 0 && JSON.stringify(holds) === JSON.stringify(oldHolds)
  return isSame ? ops : [{ op: 'disk.measured', node, changed, gone, holds }, ...ops]
}

/**
 * An unknown size keeps its recorded value. Data that a move or restore is writing, or has left behind, does not count as a
 * volume.
 */
function readingsOf(view: StoreView, node: string, bindings: readonly string[], { data }: DiskReport): readonly Reading[] {
  const recorded = new Map(view.disk(node)?.sizes.map((size) => [size.name, size]))
  const bySource = new Map<string, string[]>()
  for (const name of bindings) if (!bySource.get(sourceOf(name))?.push(name)) bySource.set(sourceOf(name), [name])
  return data.flatMap(({ source, sizeBytes: measured, writers, idleTasks = [] }) => {
    const names = bySource.get(source) ?? (isPath(source) || occupantOf(view, node, source) ? [] : [source])
    return names.flatMap((name) => {
      const was = recorded.get(name)
      const sizeBytes = measured ?? was?.sizeBytes
      return sizeBytes === undefined ? [] : { name, sizeBytes, writers, idleTasks, was }
    })
  })
}

function isWorthNoting(view: StoreView, { name, sizeBytes, was }: Reading): boolean {
  const share = quotaOf(view, namespaceOfData(view, name), 'volumeBytes') === undefined ? recordedChangeMin : 0
  return was === undefined || Math.abs(sizeBytes - was.sizeBytes) > share * was.sizeBytes
}

/** Finished tasks count too, because a short job may run entirely between two measurements. */
function stopWriters(
  view: StoreView,
  node: string,
  grown: readonly Reading[],
  excessIn: (namespace: string) => string | undefined,
  nowMs: number,
) {
  const held = new Set<string>()
  const ops: Op[] = []
  for (const task of grown.length === 0 ? [] : view.tasksOfNode(node)) {
    const service = view.service(task.service)
    const own = grown.filter((reading) => mayHaveWritten(view, task, reading, nowMs))
    if (service === undefined || own.length === 0) continue
    // A one-off job gets no hold, because that is how users delete files. It is failed only if the data grew while it ran.
    if (!mayCleanUp(service)) held.add(service.id)
    else {
      // Growth from before the job's start is not its own.
      if (task.observed !== 'running' || own.every(({ was }) => task.observedAtMs >= (was?.atMs ?? 0))) continue
      const status = taskStatus({ code: 'over-quota', detail: excessIn(namespaceOf(service)) ?? '' })
      ops.push({ op: 'tasks.observe', updates: [{ task: task.handle, state: 'failed', ...status }] })
    }
    if (isMeantToRun(task) && !isTerminal(task.observed) && !waitsForData(task))
      ops.push({ op: 'tasks.desire', tasks: [task.handle], desired: 'shutdown' })
  }
  return { held, ops }
}

function mayHaveWritten(view: StoreView, task: Task, { name, writers, idleTasks, was }: Reading, nowMs: number): boolean {
  if (idleTasks.includes(taskId(task))) return false
  if (was === undefined && nowMs - (view.service(task.service)?.createdAtMs ?? 0) > youngMs) return false
  if (namespaceOf(task) !== namespaceOfData(view, name)) return false
  if (isTerminal(task.observed) && task.observedAtMs < (was?.atMs ?? 0)) return false
  return (
    writers.includes(task.service) ||
    dataOfTask(view, task).some(({ source, isWritten }) => isWritten && source === sourceOf(name))
  )
}
