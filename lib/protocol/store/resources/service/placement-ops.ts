/**
 * The Raft log operations that record a service's rebalance, which moves running tasks to spread them evenly, and its shortage,
 * which is the node capacity that its pending tasks lack. They keep the service's version, and skip a service that was removed.
 * Every manager applies them. Pure.
 */
import { isDeepStrictEqual } from 'node:util'
import { array, boolean, natural, number, object, oneOf, optional, record, string } from '../../../../base/wire/decode.js'
import type { Service } from '../../../../model/spec/service.js'
import type { RebalanceRecord } from '../../../../model/tasks/rebalance.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { taskOps } from '../task/ops.js'
import { steadyTaskOf } from '../task/task-counts.js'

const shortage = object({
  tasks: natural,
  nodes: natural,
  cpus: number,
  memoryBytes: number,
  generic: record(natural),
  driver: string,
  constraints: array(string),
})

export const placementOps = {
  /** Changes nothing while a rebalance is under way. */
  'rebalance.begin': operation({ fields: { id: string, isAutomatic: boolean } }, (draft, { id, isAutomatic }) => {
    const service = draft.tables.service(id)
    if (service === undefined || service.rebalance?.state === 'moving') return
    writeRebalance(draft, service, { state: 'moving', moved: 0, isAutomatic, moves: [] })
  }),
  /**
   * Begins the next wave: each task gets a successor on the given node. Skips a task or a node that has changed since the plan.
   * `moved` counts the moves of the earlier waves.
   */
  'rebalance.step': operation(
    {
      fields: {
        id: string,
        specVersion: natural,
        moved: natural,
        moves: array(object({ task: natural, node: string })),
        desired: oneOf('ready', 'running'),
      },
    },
    (draft, { id, specVersion, moved, moves: planned, desired }) => {
      const { tables } = draft
      const service = tables.service(id)
      if (service?.rebalance?.state !== 'moving' || service.specVersion !== specVersion) return
      const moves = planned.flatMap(({ task: from, node }) => {
        const [slot, target] = [tables.task(from)?.slot, tables.node(node)]
        // The task must still be healthy, and be the only unfinished task of its slot (replica).
        if (slot === undefined || steadyTaskOf([...tables.tasksOfSlot(id, slot)])?.handle !== from) return []
        if (target?.state !== 'ready' || target.availability !== 'active') return []
        // The handle (numeric key) that the new task is about to get.
        const to = tables.counters.nextHandle
        taskOps['tasks.create'].apply(draft, { service: id, specVersion, slotFrom: slot, slotTo: slot, desired })
        taskOps['tasks.assign'].apply(draft, { tasks: [to], nodes: [node] })
        return { from, to }
      })
      writeRebalance(draft, service, { ...service.rebalance, moved, moves })
    },
  ),
  /** With a `reason`, the rebalance has stopped early. */
  'rebalance.end': operation(
    { fields: { id: string, moved: natural, reason: optional(string) } },
    (draft, { id, moved, reason }) => {
      const service = draft.tables.service(id)
      if (service?.rebalance?.state !== 'moving') return
      const end = reason === undefined ? ({ state: 'done' } as const) : ({ state: 'stopped', reason } as const)
      writeRebalance(draft, service, { ...service.rebalance, ...end, moved, moves: [] })
    },
  ),
  /** Without `shortage`, the service no longer lacks nodes. */
  'service.shortage': operation({ fields: { id: string, shortage: optional(shortage) } }, (draft, { id, shortage }) => {
    const service = draft.tables.service(id)
    if (service === undefined || isDeepStrictEqual(service.shortage, shortage)) return
    const { shortage: _was, ...rest } = service
    draft.write({ kind: 'service', key: id, record: { ...rest, ...(shortage && { shortage }) } })
  }),
}

function writeRebalance(draft: StoreDraft, service: Service, rebalance: Omit<RebalanceRecord, 'atMs'>): void {
  draft.write({ kind: 'service', key: service.id, record: { ...service, rebalance: { ...rebalance, atMs: draft.atMs } } })
}
