/**
 * The format of the records (rows) in which nodes gossip the addresses of their running tasks. Only a task's node writes its row.
 * Each network has its own gossip scope, a set of rows that are replicated together.
 */

import { parseHostPort } from '../../../base/host-port.js'
import { sumBy } from '../../../base/values/sum.js'
import {
  array,
  badMessage,
  boolean,
  natural,
  object,
  oneOf,
  optional,
  type Reader,
  string,
  transform,
} from '../../../base/wire/decode.js'
import { isFailing, isUnready } from '../../../model/spec/health.js'
import { type Task, taskId } from '../../../model/tasks/task.js'
import { type InNamespace, inNamespace } from '../../../model/tenants/namespace.js'
import type { NetworkRef } from '../../../model/traffic/network.js'
import { hasOwnAddress, portNumberIn } from '../../../model/traffic/port.js'
import type { AssignedTask, TaskReport } from './session.js'

export const endpointTable = 'endpoints'
export const bundleTable = 'bundles'

const scopePrefix = 'network:'

/** The network's gossip scope. It is replicated to all managers and to nodes with a task on the network. */
export function scopeOf({ id }: Pick<NetworkRef, 'id'>): string {
  return `${scopePrefix}${id}`
}

/** The network's id, or undefined if this is not a network scope. */
export function networkOf(scope: string): string | undefined {
  return scope.startsWith(scopePrefix) ? scope.slice(scopePrefix.length) : undefined
}

/** One running task. Its key is the task's id, `service.slot.generation`: the service, the replica number and the attempt. */
export interface EndpointRow extends InNamespace {
  readonly serviceName: string
  /** The node's host, as the node advertises itself. */
  readonly host: string
  /** The ports of `host` on which the task is known to listen. */
  readonly ports: readonly number[]
  /** `draining`: the task is stopping and gets no new connections. */
  readonly state: 'ready' | 'draining'
  /** The task's last health probe failed. */
  readonly isFailing?: boolean
}

/** One row that replaces the identical rows of many tasks of a service. Its key is arbitrary. */
export interface BundleRow {
  readonly service: string
  readonly row: EndpointRow
  /** At most `bundleTasksMax` tasks together. */
  readonly runs: readonly SlotRun[]
}

/**
 * A compact list of `count` tasks of one generation, whose slots (replica numbers) are `step` apart. The scheduler assigns slots
 * round-robin, so a node needs few runs.
 */
export type SlotRun = readonly [first: number, step: number, count: number, generation: number]

/** This many tasks fit a row even if no two share a run. */
export const bundleTasksMax = 1_024
const portsMax = 16

const port = transform(natural, (value, path) => {
  if (value >= 1 && value <= 65_535) return value
  throw badMessage(path, 'a port from 1 to 65535', value)
})

export const readEndpointRow = object({
  serviceName: string,
  host: string,
  ports: array(port, { lengthMax: portsMax }),
  state: oneOf('ready', 'draining'),
  isFailing: optional(boolean),
  namespace: optional(string),
}) as Reader<EndpointRow>

const runs = transform(array(array(natural, { lengthMax: 4 }), { lengthMax: bundleTasksMax }), (all, path) => {
  const tasks = sumBy(all, (run) => (run.length === 4 ? (run[2] ?? 0) : Number.POSITIVE_INFINITY))
  if (tasks <= bundleTasksMax) return all as unknown as readonly SlotRun[]
  throw badMessage(path, `runs of four numbers, with at most ${bundleTasksMax} tasks`, all)
})

export const readBundleRow: Reader<BundleRow> = object({ service: string, row: readEndpointRow, runs })

export function runsOf(tasks: Iterable<Pick<Task, 'slot' | 'generation'>>): readonly SlotRun[] {
  const found: [number, number, number, number][] = []
  for (const { slot, generation } of [...tasks].sort((a, b) => a.generation - b.generation || a.slot - b.slot)) {
    const last = found.at(-1)
    // The second task of a run sets its step. A task that lies one step past the run's end extends it.
    if (last?.[3] === generation && last[2] === 1) last[1] = slot - last[0]
    if (last?.[3] === generation && slot === last[0] + last[1] * last[2]) last[2]++
    else found.push([slot, 0, 1, generation])
  }
  return found
}

export function* taskIdsOf({ service, runs }: Pick<BundleRow, 'service' | 'runs'>): Generator<string, void> {
  for (const [first, step, count, generation] of runs)
    for (let at = 0; at < count; at++) yield taskId({ service, slot: first + at * step, generation })
}

/** The row for a running task. Undefined if the task has no endpoint. */
export function endpointRowOf(task: AssignedTask, report: TaskReport, address: string): EndpointRow | undefined {
  // Tasks on an outbound-only peer cannot be reached.
  if (report.state !== 'running' || address === '' || isUnready(report)) return undefined
  const isStopping = task.desired === 'shutdown' || task.desired === 'remove'
  return {
    serviceName: task.serviceName,
    host: hostOf(address),
    ports: portsOf(task),
    state: isStopping ? 'draining' : 'ready',
    ...(isFailing(report) && { isFailing: true }),
    ...inNamespace(task.spec.namespace),
  }
}

/** The host of a peer's tasks, taken from its advertised address. */
export function hostOf(address: string): string {
  return parseHostPort(address)?.host ?? address
}

/** The task's ports on its node. For a task that declares none, the conventional `PORT` environment variable counts. */
function portsOf({ spec, ownPorts }: AssignedTask): readonly number[] {
  const declared = hasOwnAddress(spec) ? (spec.ports ?? []).flatMap(({ published }) => published ?? []) : ownPorts
  if (declared !== undefined) return [...new Set(declared)].slice(0, portsMax)
  return [portNumberIn(spec.env.PORT) ?? []].flat()
}
