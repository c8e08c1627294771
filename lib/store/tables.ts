/** The replicated tables and their indexes. Only apply and restore change them, through `write`. Pure. */

import { unreachable } from '../base/assert.js'
import type { Cluster } from '../model/cluster.js'
import type { Outcome } from '../model/command.js'
import type { Config } from '../model/config.js'
import type { RegistryLogin } from '../model/image.js'
import { defaultNetwork, type Network } from '../model/network.js'
import type { Node } from '../model/node.js'
import type { PayloadHead, PayloadKind } from '../model/payload.js'
import type { Secret } from '../model/secret.js'
import type { ResolvedServiceSpec, Service } from '../model/service.js'
import type { Task } from '../model/task.js'
import type { VolumeBinding } from '../model/volume.js'
import { joined, keyRows, requestRows, taskRows } from './many-rows.js'
import { NamedTable } from './named-table.js'
import { EventTable } from './nouns/event/table.js'
import { KeyLifetimes } from './nouns/kv/lifetimes.js'
import { LeaseTables } from './nouns/lease/tables.js'
import { MachineTables } from './nouns/machine/tables.js'
import type { Census, Share } from './nouns/task/census.js'
import { type LastGenerations, TaskIndex } from './nouns/task/task-index.js'
import { type AnsweredRequest, type Counters, type Row, type RowRef, specKey, splitKey } from './rows.js'
import { SortedTable } from './sorted-table.js'
import type { KeyValue, View } from './view.js'

/** The number of recent outcomes kept. A retry within this many commands is not applied twice. */
export const requestsKept = 32_768

export class Tables implements View {
  /** Raft index of the last applied entry. Apply and restore set it. */
  version = 0
  readonly leases = new LeaseTables()
  readonly machines = new MachineTables()
  #counters: Counters = Object.freeze({ nextHandle: 1, requests: 0 })
  #cluster: Cluster | undefined
  readonly #nodes = new NamedTable<Node>(({ name }) => name)
  #nodesBytes = 0
  readonly #services = new NamedTable<Service>(({ spec }) => spec.name)
  readonly #specs = new Map<string, ResolvedServiceSpec>()
  readonly #tasksPerSpec = new Map<string, number>()
  readonly #tasks = new TaskIndex()
  readonly #kv = new SortedTable<KeyValue>()
  #keysBytes = 0
  readonly keyLifetimes = new KeyLifetimes()
  readonly events = new EventTable()
  readonly #registries = new SortedTable<RegistryLogin>()
  readonly #volumes = new SortedTable<VolumeBinding>()
  readonly #secrets = new NamedTable<Secret>(({ name }) => name)
  readonly #configs = new NamedTable<Config>(({ name }) => name)
  readonly #networks = new NamedTable<Network>(({ name }) => name)
  /** A ring: see `Counters.requests`. */
  readonly #requests: (AnsweredRequest | undefined)[] = []
  readonly #outcomeByRequest = new Map<string, Outcome>()

  constructor() {
    this.#networks.set(defaultNetwork.id, defaultNetwork)
  }

  get cluster(): Cluster | undefined {
    return this.#cluster
  }
  get counters(): Counters {
    return this.#counters
  }
  node(id: string): Node | undefined {
    return this.#nodes.get(id)
  }
  nodeByName(name: string): Node | undefined {
    return this.#nodes.byName(name)
  }
  nodes(): Iterable<Node> {
    return this.#nodes.values()
  }
  nodeCount(): number {
    return this.#nodes.size
  }
  /** The approximate encoded size of all nodes' names, addresses, labels and descriptions. */
  get nodesBytes(): number {
    return this.#nodesBytes
  }
  service(id: string): Service | undefined {
    return this.#services.get(id)
  }
  serviceByName(name: string): Service | undefined {
    return this.#services.byName(name)
  }
  services(): Iterable<Service> {
    return this.#services.values()
  }
  spec(service: string, specVersion: number): ResolvedServiceSpec | undefined {
    return this.#specs.get(specKey(service, specVersion))
  }
  task(handle: number): Task | undefined {
    return this.#tasks.get(handle)
  }
  taskById(id: string): Task | undefined {
    return this.#tasks.byId(id)
  }
  tasks(): Iterable<Task> {
    return this.#tasks.all()
  }
  tasksOfService(service: string, fromSlot?: number): Iterable<Task> {
    return this.#tasks.ofService(service, fromSlot)
  }
  servicesOfTasks(): Iterable<string> {
    return this.#tasks.services()
  }
  runningOfService(service: string): ReadonlyMap<string, number> {
    return this.#tasks.runningOfService(service)
  }
  /** Generation ascending. */
  tasksOfSlot(service: string, slot: number): Iterable<Task> {
    return this.#tasks.ofSlot(service, slot)
  }
  tasksOfNode(node: string): Iterable<Task> {
    return this.#tasks.ofNode(node)
  }
  census(service: string): Census {
    return this.#tasks.census(service)
  }
  sharesOfNode(node: string): Iterable<Share> {
    return this.#tasks.sharesOfNode(node)
  }
  taskCount(): number {
    return this.#tasks.size
  }
  taskCountOfService(service: string): number {
    return this.#tasks.countOfService(service)
  }
  /** The number of stored tasks that use this spec version. */
  taskCountOfSpec(service: string, specVersion: number): number {
    return this.#tasksPerSpec.get(specKey(service, specVersion)) ?? 0
  }
  lastGeneration(service: string, slot: number): number {
    return this.#tasks.lastGeneration(service, slot) ?? 0
  }
  slotsOfService(service: string): Iterable<LastGenerations[number]> {
    return this.#tasks.slots(service)
  }
  /** Deletes and returns the generation counters of a service that has no tasks. */
  forgetSlots(service: string): LastGenerations {
    return this.#tasks.takeGenerations(service)
  }
  registry(id: string): RegistryLogin | undefined {
    return this.#registries.get(id)
  }
  registries(): Iterable<RegistryLogin> {
    return this.#registries.values()
  }
  volume(name: string): VolumeBinding | undefined {
    return this.#volumes.get(name)
  }
  volumes(): Iterable<VolumeBinding> {
    return this.#volumes.values()
  }
  get hasVolumes(): boolean {
    return this.#volumes.size > 0
  }
  secret(id: string): Secret | undefined {
    return this.#secrets.get(id)
  }
  secretByName(name: string): Secret | undefined {
    return this.#secrets.byName(name)
  }
  secrets(): Iterable<Secret> {
    return this.#secrets.values()
  }
  config(id: string): Config | undefined {
    return this.#configs.get(id)
  }
  configByName(name: string): Config | undefined {
    return this.#configs.byName(name)
  }
  configs(): Iterable<Config> {
    return this.#configs.values()
  }
  payload(kind: PayloadKind, id: string): PayloadHead | undefined {
    return this.#payloads(kind).get(id)
  }
  payloadByName(kind: PayloadKind, name: string): PayloadHead | undefined {
    return this.#payloads(kind).byName(name)
  }
  network(id: string): Network | undefined {
    return this.#networks.get(id)
  }
  networkByName(name: string): Network | undefined {
    return this.#networks.byName(name)
  }
  /** Includes the default network. */
  networks(): Iterable<Network> {
    return this.#networks.values()
  }
  key(key: string): KeyValue | undefined {
    return this.#kv.get(key)
  }
  keys(prefix: string, after?: string): Iterable<KeyValue> {
    return this.#kv.valuesWithPrefix(prefix, after)
  }
  /** The total size of all keys and values. */
  get keysBytes(): number {
    return this.#keysBytes
  }
  /** The outcome of this request, if it is among the last `requestsKept`. */
  outcomeOf(requestId: string): Outcome | undefined {
    return this.#outcomeByRequest.get(requestId)
  }

  read({ kind, key }: RowRef): Row {
    const text = key as string
    switch (kind) {
      case 'counters':
        return { kind, key: '', record: this.#counters }
      case 'cluster':
        return { kind, key: '', record: this.#cluster }
      case 'node':
        return { kind, key: text, record: this.#nodes.get(text) }
      case 'service':
        return { kind, key: text, record: this.#services.get(text) }
      case 'spec':
        return { kind, key: text, record: this.#specs.get(text) }
      case 'slot':
        return { kind, key: text, record: this.#tasks.lastGeneration(...splitKey(text)) }
      case 'task':
        return { kind, key: key as number, record: this.#tasks.get(key as number) }
      case 'kv':
        return { kind, key: text, record: this.#kv.get(text) }
      case 'event':
        return { kind, key: text, record: this.events.get(text) }
      case 'request':
        return { kind, key: key as number, record: this.#requests[key as number] }
      case 'registry':
        return { kind, key: text, record: this.#registries.get(text) }
      case 'volume':
        return { kind, key: text, record: this.#volumes.get(text) }
      case 'secret':
        return { kind, key: text, record: this.#secrets.get(text) }
      case 'config':
        return { kind, key: text, record: this.#configs.get(text) }
      case 'network':
        return { kind, key: text, record: this.#networks.get(text) }
      case 'lease':
      case 'claim':
      case 'duty':
        return this.leases.read(kind, text)
      case 'machine':
      case 'piece':
      case 'page':
        return this.machines.read(kind, text)
      default:
        return unreachable(kind)
    }
  }

  write(row: Row): void {
    // Tasks and keys hold no nested objects, and there may be very many of them.
    if (row.kind === 'task' || row.kind === 'kv') Object.freeze(row.record)
    else deepFreeze(row.record)
    switch (row.kind) {
      case 'counters':
        this.#counters = row.record ?? Object.freeze({ nextHandle: 1, requests: 0 })
        break
      case 'cluster':
        this.#cluster = row.record
        break
      case 'node':
        this.#nodesBytes += nodeBytes(row.record) - nodeBytes(this.#nodes.get(row.key))
        put(this.#nodes, row.key, row.record)
        break
      case 'service':
        put(this.#services, row.key, row.record)
        break
      case 'spec':
        put(this.#specs, row.key, row.record)
        break
      case 'slot':
        this.#tasks.setLastGeneration(...splitKey(row.key), row.record)
        break
      case 'task':
        this.#writeTask(row.key, row.record)
        break
      case 'kv':
        this.#writeKey(row.key, row.record)
        break
      case 'event':
        put(this.events, row.key, row.record)
        break
      case 'request':
        this.#writeRequest(row.key, row.record)
        break
      case 'registry':
        put(this.#registries, row.key, row.record)
        break
      case 'volume':
        put(this.#volumes, row.key, row.record)
        break
      case 'secret':
        put(this.#secrets, row.key, row.record)
        break
      case 'config':
        put(this.#configs, row.key, row.record)
        break
      case 'network':
        put(this.#networks, row.key, row.record)
        break
      case 'lease':
      case 'claim':
      case 'duty':
        this.leases.write(row)
        break
      case 'machine':
      case 'piece':
      case 'page':
        this.machines.write(row)
        break
      default:
        unreachable(row)
    }
  }

  /**
   * All rows as of this call, in a fixed order. Later changes do not affect the iteration. Tasks, keys and requests can be very
   * many, so their rows are made lazily from flat copies and from a copy-on-write iterator.
   */
  rows(): Generator<Row> {
    return joined(
      [...this.#firstRows()],
      taskRows(this.#tasks.capture()),
      keyRows(this.#kv.values()),
      requestRows(this.#requests.slice(0, requestsKept)),
      [...this.#lastRows(), ...this.leases.rows(), ...this.machines.rows()],
    )
  }

  *#firstRows(): Generator<Row> {
    yield { kind: 'counters', key: '', record: this.#counters }
    if (this.#cluster !== undefined) yield { kind: 'cluster', key: '', record: this.#cluster }
    for (const record of this.#nodes.values()) yield { kind: 'node', key: record.id, record }
    for (const record of this.#services.values()) yield { kind: 'service', key: record.id, record }
    for (const key of [...this.#specs.keys()].sort()) yield { kind: 'spec', key, record: this.#specs.get(key) }
  }

  *#lastRows(): Generator<Row> {
    for (const record of this.#secrets.values()) yield { kind: 'secret', key: record.id, record }
    for (const record of this.#configs.values()) yield { kind: 'config', key: record.id, record }
    for (const record of this.#networks.values()) if (record !== defaultNetwork) yield { kind: 'network', key: record.id, record }
    for (const record of this.#registries.values()) yield { kind: 'registry', key: record.id, record }
    for (const record of this.#volumes.values()) yield { kind: 'volume', key: record.name, record }
    for (const record of this.events.values()) yield { kind: 'event', key: String(record.id), record }
  }

  #payloads(kind: PayloadKind): NamedTable<Secret> | NamedTable<Config> {
    return kind === 'secret' ? this.#secrets : this.#configs
  }

  #writeKey(key: string, record: KeyValue | undefined): void {
    const was = this.#kv.get(key)
    this.#keysBytes += was && record ? record.value.length - was.value.length : keyBytes(record) - keyBytes(was)
    this.keyLifetimes.replace(was, record)
    put(this.#kv, key, record)
  }

  #writeTask(handle: number, task: Task | undefined): void {
    const was = this.#tasks.get(handle)
    if (was !== undefined && task === undefined) this.#countSpec(was, -1)
    if (was === undefined && task !== undefined) this.#countSpec(task, 1)
    if (task === undefined) this.#tasks.delete(handle)
    else this.#tasks.set(task)
  }

  #countSpec({ service, specVersion }: Task, by: 1 | -1): void {
    const key = specKey(service, specVersion)
    const count = (this.#tasksPerSpec.get(key) ?? 0) + by
    if (count === 0) this.#tasksPerSpec.delete(key)
    else this.#tasksPerSpec.set(key, count)
  }

  #writeRequest(place: number, request: AnsweredRequest | undefined): void {
    const was = this.#requests[place]
    if (was !== undefined) this.#outcomeByRequest.delete(was.id)
    if (request !== undefined) this.#outcomeByRequest.set(request.id, request.outcome)
    this.#requests[place] = request
  }
}

function keyBytes(record: KeyValue | undefined): number {
  return record === undefined ? 0 : Buffer.byteLength(record.key) + record.value.byteLength
}

/** The length prefix of each encoded string. It matters when a node has many short labels. */
const lengthBytes = 3

/** Excludes `message`, which the leader writes and keeps short. */
function nodeBytes(node: Node | undefined): number {
  if (node === undefined) return 0
  const { name, address, labels, description } = node
  const { hostname = '', os = '', arch = '', drivers = [], driverStatus, driverAbilities } = description ?? {}
  // Reserve `aboutBytesMin` from the start, so that a node that has joined has room for a typical description.
  return (
    Math.max(
      aboutBytesMin,
      bytesOf([
        address,
        hostname,
        os,
        arch,
        ...drivers,
        ...[driverStatus, driverAbilities].flatMap((each) => (each ? JSON.stringify(each) : [])),
      ]),
    ) + bytesOf([name, ...Object.entries(labels).flat()])
  )
}

const aboutBytesMin = 200

function bytesOf(texts: readonly string[]): number {
  return texts.reduce((sum, text) => sum + Buffer.byteLength(text) + lengthBytes, 0)
}

function put<Key, T>(table: { set(key: Key, item: T): unknown; delete(key: Key): unknown }, key: Key, item: T | undefined): void {
  if (item === undefined) table.delete(key)
  else table.set(key, item)
}

function deepFreeze(value: unknown): void {
  // Typed arrays cannot be frozen. Readers must not modify them.
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || Object.isFrozen(value)) return
  Object.freeze(value)
  for (const key in value) deepFreeze((value as Readonly<Record<string, unknown>>)[key])
}
