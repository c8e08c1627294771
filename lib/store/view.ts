import type { Cluster } from '../model/cluster.js'
import type { Outcome } from '../model/command.js'
import type { Config } from '../model/config.js'
import type { RegistryLogin } from '../model/image.js'
import type { Network } from '../model/network.js'
import type { Node } from '../model/node.js'
import type { Secret } from '../model/secret.js'
import type { ResolvedServiceSpec, Service } from '../model/service.js'
import type { Task } from '../model/task.js'
import type { VolumeBinding } from '../model/volume.js'
import type { EventTable } from './nouns/event/table.js'
import type { LeaseView } from './nouns/lease/tables.js'
import type { MachineView } from './nouns/machine/tables.js'
import type { Census, Share } from './nouns/task/census.js'

/** A replicated key with its value. */
export interface KeyValue {
  readonly key: string
  readonly value: Uint8Array
  readonly version: number
  /** In the leader's time. */
  readonly expiresAtMs?: number
  /** The key is deleted when this lease ends. */
  readonly lease?: string
}

/**
 * Synchronous read access to the replicated tables, for planners and other readers. Records are frozen.
 * Iteration order is fixed (ids ascending; tasks by slot, then generation), so that equal tables give equal plans.
 */
export interface View {
  /** Raft index of the last applied entry. */
  readonly version: number
  readonly cluster: Cluster | undefined
  readonly counters: { readonly fenceBase?: number }
  readonly leases: LeaseView
  readonly machines: MachineView
  /** The outcome of this request, if it is among the last `requestsKept`. */
  outcomeOf(requestId: string): Outcome | undefined
  node(id: string): Node | undefined
  nodeByName(name: string): Node | undefined
  nodes(): Iterable<Node>
  service(id: string): Service | undefined
  serviceByName(name: string): Service | undefined
  services(): Iterable<Service>
  /** The spec a task was made from, defaults filled in; kept while a task refers to it. */
  spec(service: string, specVersion: number): ResolvedServiceSpec | undefined
  task(handle: number): Task | undefined
  taskById(id: string): Task | undefined
  tasks(): Iterable<Task>
  /** @param fromSlot The first slot to include. */
  tasksOfService(service: string, fromSlot?: number): Iterable<Task>
  /** Ids of services that have or had tasks, ascending. Includes removed services that still have tasks. */
  servicesOfTasks(): Iterable<string>
  /** Per node, the number of the service's tasks whose observed and desired states are both `running`. */
  runningOfService(service: string): ReadonlyMap<string, number>
  /** Generation ascending. */
  tasksOfSlot(service: string, slot: number): Iterable<Task>
  tasksOfNode(node: string): Iterable<Task>
  taskCount(): number
  /** Live counts over a service's tasks. */
  census(service: string): Census
  /** Live counts of the node's unfinished tasks, in no fixed order. */
  sharesOfNode(node: string): Iterable<Share>
  registry(id: string): RegistryLogin | undefined
  registries(): Iterable<RegistryLogin>
  volume(name: string): VolumeBinding | undefined
  volumes(): Iterable<VolumeBinding>
  secret(id: string): Secret | undefined
  secretByName(name: string): Secret | undefined
  secrets(): Iterable<Secret>
  config(id: string): Config | undefined
  configByName(name: string): Config | undefined
  configs(): Iterable<Config>
  network(id: string): Network | undefined
  networkByName(name: string): Network | undefined
  /** Includes the default network. */
  networks(): Iterable<Network>
  key(key: string): KeyValue | undefined
  /** The total size of all keys and values. */
  readonly keysBytes: number
  readonly keyLifetimes: { expiring(): Iterable<KeyValue> }
  readonly events: Pick<EventTable, 'newest' | 'values'>
  keys(prefix: string, after?: string): Iterable<KeyValue>
}
