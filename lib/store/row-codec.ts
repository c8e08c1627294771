/**
 * Converts rows to and from plain data. Each record is an array of its fields, which is compact and canonical. A decoded record
 * has the same keys in the same order as a record from apply, so a restored replica stays byte-equal with the others.
 */

import type { Access, NodeCertificate, Root } from '../model/access.js'
import type { Cluster, FormerNode } from '../model/cluster.js'
import type { Outcome } from '../model/command.js'
import type { Config } from '../model/config.js'
import { eventKinds, type StoredEvent } from '../model/event.js'
import type { RegistryLogin } from '../model/image.js'
import type { ClusterKey, Keyring } from '../model/keyring.js'
import type { Software } from '../model/level.js'
import { defaultNetwork, type Network, type NetworkRef } from '../model/network.js'
import { type Node, type NodeDescription, nodeStates } from '../model/node.js'
import type { PayloadRef } from '../model/payload.js'
import type { Secret } from '../model/secret.js'
import type { Ensured, ResolvedServiceSpec, Service, ServiceSpec } from '../model/service.js'
import { type Task, taskStates } from '../model/task.js'
import type { VolumeBinding } from '../model/volume.js'
import { anything, array, badMessage, boolean, bytes, integer, natural, number, oneOf, string } from '../wire/decode.js'
import { count, counts, type Form, fields, free, labels, list, listOr, maybe, openFields, plain, text, texts } from './forms.js'
import { leaseForms } from './nouns/lease/rows.js'
import { machineForms } from './nouns/machine/rows.js'
import { type AnsweredRequest, type Counters, type Row, type RowRef, rowKinds } from './rows.js'
import type { KeyValue } from './view.js'

/** The row as plain data, for the codec of `wire`. */
export function packRow({ kind, key, record: value }: Row): unknown {
  // A row's record always matches its kind, but TypeScript cannot infer that from the union.
  const form = forms[kind] as Form<unknown>
  return [rowKinds.indexOf(kind), key, form.pack(value)]
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE with the path of what is wrong */
export function unpackRow(value: unknown, path: string): Row {
  if (!Array.isArray(value) || value.length !== 3) throw badMessage(path, 'a row of three parts', value)
  const parts: readonly unknown[] = value
  const { kind, key } = unpackRef(parts[0], parts[1], path)
  return { kind, key, record: forms[kind].unpack(parts[2], `${path}.${kind}.${key}`) } as Row
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
function unpackRef(code: unknown, key: unknown, path: string): RowRef {
  const kind = rowKinds[integer(code, `${path}[0]`)]
  if (kind === undefined) throw badMessage(`${path}[0]`, `a kind of row below ${rowKinds.length}`, code)
  return { kind, key: kind === 'task' || kind === 'request' ? natural(key, `${path}[1]`) : string(key, `${path}[1]`) }
}

// The spec was validated before it was stored. It keeps the user's keys in the user's order.
const userSpec = plain<ServiceSpec>((value, path) => {
  if (typeof value === 'object' && value !== null && 'name' in value && 'task' in value) return value as ServiceSpec
  throw badMessage(path, 'a service spec', value)
})

const countersForm = openFields<Counters>({ nextHandle: count, requests: count })

const rootForm = fields<Root>({
  certificate: plain(bytes),
  cross: maybe(plain(bytes)),
  key: maybe(plain(bytes)),
  state: plain(oneOf('trusted', 'retired')),
})

const clusterKeyForm = fields<ClusterKey>({ id: count, secret: plain(bytes), removals: count })

const accessForm = fields<Access>({
  roots: list(rootForm),
  tokens: fields<Access['tokens']>({ manager: plain(bytes), worker: plain(bytes) }),
  revoked: texts,
  keyring: maybe(
    fields<Keyring>({ previous: maybe(clusterKeyForm), primary: clusterKeyForm, next: clusterKeyForm, rotatedAtMs: count }),
  ),
})

const clusterForm = openFields<Cluster>({
  id: text,
  createdAtMs: count,
  access: accessForm,
  settings: fields<Cluster['settings']>({
    heartbeatMs: count,
    graceFactor: plain(number),
    pauseToleranceMs: count,
    taskHistory: count,
  }),
  removedNodes: texts,
  removedRaftIds: counts,
  version: count,
  demotedNodes: listOr(text, []),
  formerNodes: listOr(fields<FormerNode>({ id: text, untilMs: count }), []),
  level: maybe(count),
})

const nodeForm = openFields<Node>({
  id: text,
  name: text,
  role: plain(oneOf('manager', 'worker')),
  availability: plain(oneOf('active', 'pause', 'drain')),
  labels,
  address: text,
  raftId: maybe(count),
  certificate: maybe(fields<NodeCertificate>({ key: text, root: text, notAfterMs: count, before: maybe(text) })),
  state: plain(oneOf(...nodeStates)),
  message: text,
  description: maybe(
    openFields<NodeDescription & { readonly software: Software | undefined }>({
      hostname: text,
      os: text,
      arch: text,
      pid: count,
      resources: fields<NodeDescription['resources']>({ cpuNanos: count, memoryBytes: count }),
      drivers: texts,
      software: maybe(fields<Software>({ version: text, level: count })),
    }) as Form<NodeDescription>,
  ),
  createdAtMs: count,
  stateAtMs: count,
  version: count,
  becoming: maybe(plain(oneOf('manager', 'worker'))),
  isEphemeral: maybe(plain(boolean)),
  isOwnAvailability: maybe(plain(boolean)),
})

const serviceForm = openFields<Service>(
  {
    id: text,
    spec: userSpec,
    previous: maybe(userSpec),
    specVersion: count,
    createdAtMs: count,
    updatedAtMs: count,
    version: count,
    restartedVersion: maybe(count),
    ensured: maybe(fields<Ensured>({ digests: texts, replicas: count })),
    scheduledAtMs: maybe(plain(number)),
    preDeployedVersion: maybe(count),
  },
  7,
)

const payloadRefForm = openFields<PayloadRef>({ id: text, target: text })

const networkRefForm = openFields<NetworkRef>({ id: text, name: text })

const specForm = openFields<ResolvedServiceSpec>({
  name: text,
  labels,
  task: openFields<ResolvedServiceSpec['task']>({
    driver: text,
    command: texts,
    env: labels,
    workingDir: maybe(text),
    stopSignal: text,
    stopGraceMs: count,
    reserve: openFields<ResolvedServiceSpec['task']['reserve']>({ cpuNanos: count, memoryBytes: count }),
    limit: openFields<ResolvedServiceSpec['task']['limit']>({ cpuNanos: maybe(count), memoryBytes: maybe(count) }),
    options: free,
    secrets: listOr(payloadRefForm, []),
    configs: listOr(payloadRefForm, []),
    networks: listOr(networkRefForm, [{ id: defaultNetwork.id, name: defaultNetwork.name }]),
    selfFenceAfterMs: maybe(count),
  }),
  mode: openFields<ResolvedServiceSpec['mode']>({ replicas: count }),
  placement: openFields<ResolvedServiceSpec['placement']>({ constraints: texts, spread: texts, maxPerNode: count }),
  restart: openFields<ResolvedServiceSpec['restart']>({
    when: plain(oneOf('any', 'on-failure', 'none')),
    delayMs: count,
    attemptsMax: count,
    windowMs: count,
  }),
})

/**
 * Packs a resolved spec for a command that also carries the user's spec. Fields that later releases add get their defaults when
 * an older command is applied. Variables, labels and options are omitted, because two copies might not fit in one command.
 */
export function packSpec(resolved: ResolvedServiceSpec): unknown {
  return specForm.pack({ ...resolved, labels: {}, task: { ...resolved.task, env: {}, options: undefined } })
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function unpackSpec(packed: unknown, { labels = {}, task }: ServiceSpec): ResolvedServiceSpec {
  const resolved = specForm.unpack(packed, 'resolved')
  return { ...resolved, labels, task: { ...resolved.task, env: task.env ?? {}, options: task.options } }
}

const taskForm = openFields<Task>(
  {
    handle: count,
    service: text,
    slot: count,
    generation: count,
    specVersion: count,
    node: maybe(text),
    desired: plain(oneOf('ready', 'running', 'shutdown', 'remove')),
    observed: plain(oneOf(...taskStates)),
    message: text,
    exitCode: maybe(plain(integer)),
    startAfterMs: maybe(plain(number)),
    createdAtMs: plain(number),
    observedAtMs: plain(number),
    version: count,
    pinnedNode: maybe(text),
  },
  14,
)

/** Written out, because a snapshot may hold millions of keys. A key without a lifetime has only three fields. */
const kvForm: Form<KeyValue> = {
  pack: ({ key, value, version, expiresAtMs, lease }) =>
    expiresAtMs === undefined && lease === undefined
      ? [key, value, version]
      : [key, value, version, expiresAtMs ?? null, lease ?? null],
  unpack: (parts, path) => {
    if (!Array.isArray(parts)) throw badMessage(path, 'an array of fields', parts)
    const record = { key: string(parts[0], path), value: bytes(parts[1], path), version: natural(parts[2], path) }
    if (parts.length === 3) return record
    return {
      ...record,
      ...(parts[3] !== null && { expiresAtMs: natural(parts[3], path) }),
      ...(parts[4] !== null && { lease: string(parts[4], path) }),
    }
  },
}

const eventForm = openFields<StoredEvent>({
  id: count,
  atMs: plain(number),
  by: text,
  kind: plain(oneOf(...eventKinds)),
  action: text,
  name: text,
  detail: text,
})

const secretForm = fields<Secret>({
  id: text,
  name: text,
  labels,
  sealed: plain(bytes),
  createdAtMs: count,
  updatedAtMs: count,
  version: count,
})

const configForm = fields<Config>({
  id: text,
  name: text,
  labels,
  data: plain(bytes),
  createdAtMs: count,
  updatedAtMs: count,
  version: count,
})

const networkForm = openFields<Network>({
  id: text,
  name: text,
  labels,
  createdAtMs: count,
  updatedAtMs: count,
  version: count,
})

const outcomeForm: Form<Outcome> = {
  pack: (outcome) => {
    if (!outcome.ok) return [outcome.code, outcome.message, outcome.detail ?? null]
    return outcome.result === undefined ? [outcome.version] : [outcome.version, outcome.result]
  },
  unpack: (value, path) => {
    const parts = array(anything)(value, path)
    if (parts.length === 1) return { ok: true, version: natural(parts[0], path) }
    if (parts.length === 2) return { ok: true, version: natural(parts[0], path), result: integer(parts[1], path) }
    return { ok: false, code: string(parts[0], path), message: string(parts[1], path), detail: parts[2] }
  },
}

const requestForm = fields<AnsweredRequest>({ id: text, outcome: outcomeForm })

const forms: { readonly [Kind in Row['kind']]: Form<NonNullable<Extract<Row, { kind: Kind }>['record']>> } = {
  counters: countersForm,
  ...leaseForms,
  ...machineForms,
  cluster: clusterForm,
  node: nodeForm,
  service: serviceForm,
  spec: specForm,
  slot: count,
  task: taskForm,
  kv: kvForm,
  event: eventForm,
  request: requestForm,
  registry: fields<RegistryLogin>({ id: text, username: text, sealed: plain(bytes), updatedAtMs: plain(number) }),
  volume: openFields<VolumeBinding>({ name: text, node: maybe(text), nodeName: text, hasData: plain(boolean) }),
  secret: secretForm,
  config: configForm,
  network: networkForm,
}
