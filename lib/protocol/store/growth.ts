/**
 * Estimates by how much a user's command would grow the tables. An operation that is not listed here is never refused for lack of
 * memory: it frees memory, recovery needs it, or its table has a small limit of its own. Pure.
 */

import { sumBy } from '../../base/values/sum.js'
import { type JobGraph, linkBytes, waitsOf } from '../../model/apps/job-flow.js'
import { keyIn } from '../../model/apps/lease.js'
import { commandExtraBytes } from '../../model/apps/machine.js'
import { jobKey, type NewJob } from '../../model/apps/queue.js'
import type { Footprint } from '../../model/nodes/manager-memory.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import type { Op } from './command.js'
import { overheadBytes, weigh } from './footprint.js'
import type { StoreView } from './view.js'

type OpOf<Name extends Op['op']> = Extract<Op, { op: Name }>

/** An ordinary update of a service may add this much to its spec. */
const specSlackBytes = 16 * 1024
/** A counter's value, which is a small part of its key's overhead. */
const counterValue = new Uint8Array()

/** Negative parts stand for memory that the command frees. */
export function growthOf(view: StoreView, ops: readonly Op[]): Footprint {
  const growth = { heapBytes: 0, bufferBytes: 0 }
  // The sizes of the values that earlier operations of this command have written. Undefined stands for a deleted key.
  let written: Map<string, number | undefined> | undefined
  const writeKey = (key: string, namespace: string | undefined, value: Uint8Array | undefined): void => {
    const was = written?.has(key) ? written.get(key) : view.key(key, namespace)?.value.length
    if (value === counterValue && was !== undefined) return
    growth.heapBytes += (Number(value !== undefined) - Number(was !== undefined)) * (overheadBytes.key + key.length)
    growth.bufferBytes += (value?.length ?? 0) - (was ?? 0)
    if (ops.length > 1) written = (written ?? new Map()).set(key, value?.length)
  }
  for (const op of ops) {
    if (op.op === 'kv.put') writeKey(op.key, op.namespace, op.value)
    else if (op.op === 'kv.increment' || op.op === 'kv.count') writeKey(op.key, op.namespace, counterValue)
    else if (op.op === 'kv.delete') writeKey(op.key, op.namespace, undefined)
    else growth.heapBytes += heapGrowthOf(view, op)
    if (op.op !== 'queue.add') continue
    for (const { key, value, increment } of op.keys?.writes ?? [])
      writeKey(key, op.namespace, increment === undefined ? value : counterValue)
  }
  return growth
}

/** The growth by the keys that an attempt commits, and by its step. */
export function growthByEnd(
  view: StoreView,
  { queue, namespace }: Pick<OpOf<'queue.exchange'>, 'queue' | 'namespace'>,
  { id, keys, step: { data, graph } = {} }: OpOf<'queue.exchange'>['ends'][number],
): Footprint {
  const growth = growthOf(view, [{ op: 'queue.add', queue, jobs: [], ...(keys && { keys }), ...inNamespace(namespace) }])
  const dataBytes = data === undefined ? 0 : data.length - (view.queues.index(keyIn(namespace, queue)).get(id)?.data.length ?? 0)
  return { ...growth, heapBytes: growth.heapBytes + dataBytes + growthByGraph(graph) }
}

function heapGrowthOf(view: StoreView, op: Op): number {
  switch (op.op) {
    case 'queue.add':
      return growthByJobs(view, op) + growthByGraph(op.graph)
    case 'queue.schedule': {
      const was = view.queues.schedules.get(jobKey(keyIn(op.namespace, op.queue), op.job[0]))
      return was === undefined ? overheadBytes.schedule + textBytesOf(op.job) : op.job[1].length - was.data.length
    }
    case 'service.write':
      return growthByService(view, op)
    case 'claim.ask':
      return view.leases.claim(keyIn(op.namespace, op.ticket)) === undefined ? overheadBytes.claim : 0
    case 'machine.open':
      return view.machines.get(op.name) === undefined ? weigh(op) : 0
    case 'machine.append':
      return op.data.length + commandExtraBytes
    case 'secret.create':
    case 'config.create':
    case 'network.create':
    case 'namespace.create':
      return weigh(op)
    default:
      return 0
  }
}

/** A job whose id exists is skipped or replaced. */
function growthByJobs({ queues }: StoreView, { queue, namespace, jobs, replace }: OpOf<'queue.add'>): number {
  const index = queues.index(keyIn(namespace, queue))
  return sumBy(jobs, (job) => {
    const was = index.get(job[0])
    if (was === undefined) return overheadBytes.job + textBytesOf(job)
    return replace === undefined ? 0 : Math.max(0, job[1].length - was.data.length)
  })
}

function growthByGraph(graph: JobGraph | undefined): number {
  if (graph === undefined) return 0
  const jobs = sumBy(graph.prepared, ([, job]) => overheadBytes.job + textBytesOf(job))
  return jobs + sumBy(waitsOf(graph), ([after]) => after.length * linkBytes)
}

function textBytesOf([id, data, , , group]: NewJob): number {
  return id.length + data.length + group.length
}

/** The leader creates the tasks later, so they count with the write that asks for them. */
function growthByService(view: StoreView, { id, spec, rollback }: OpOf<'service.write'>): number {
  if (rollback !== undefined) return 0
  const was = view.service(id)?.spec
  const tasks = (tasksOf(view, spec) - (was === undefined ? 0 : tasksOf(view, was))) * overheadBytes.task
  // The spec is stored twice: as it was given, and with its defaults.
  return (
    tasks +
    (was === undefined ? overheadBytes.service + 2 * weigh(spec) : 2 * Math.max(0, weigh(spec) - weigh(was) - specSlackBytes))
  )
}

function tasksOf(view: StoreView, { mode = { replicas: 1 } }: ServiceSpec): number {
  if (typeof mode === 'string' || mode.job === 'global') return view.nodeCount()
  return mode.replicas ?? mode.job.completions ?? mode.job.parallel ?? 1
}
