/** Encodes and decodes log entries. Decoding is strict, because all replicas must refuse the same entries. */

import { SkeinError } from '../base/errors.js'
import { checkNodeDescription } from '../model/check-node.js'
import type { Op, StoreCommand } from '../model/command.js'
import { eventKinds } from '../model/event.js'
import { runStates } from '../model/job-run.js'
import type { ClusterKey, Keyring } from '../model/keyring.js'
import { nodeStates } from '../model/node.js'
import { rolloutPhases } from '../model/rollout.js'
import type { ServiceSpec } from '../model/service.js'
import { taskStates } from '../model/task.js'
import { decode, encode } from '../wire/codec.js'
import {
  anything,
  array,
  boolean,
  bytes,
  integer,
  natural,
  number,
  object,
  oneOf,
  optional,
  type Read,
  type Reader,
  read,
  record,
  refine,
  string,
  tagged,
} from '../wire/decode.js'
import { leaseOpReaders } from './nouns/lease/rows.js'
import { machineOpReaders } from './nouns/machine/rows.js'

/** The largest encoded command: one value of maximum size plus headroom, as in Swarm's store. */
export const commandBytesMax = 1.5 * 1024 * 1024

/** @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
export function encodeCommand(command: StoreCommand): Uint8Array {
  const data = encode(command)
  if (data.length <= commandBytesMax) return data
  const words = `command: ${data.length} bytes, at most ${commandBytesMax}; split it into several`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', words, { what: 'command', size: data.length, limit: commandBytesMax })
}

/** @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE with the path of what is wrong, ERR_SKEIN_INVALID_SPEC */
export function decodeCommand(data: Uint8Array): StoreCommand {
  return read(commandReader, decode(data, commandBytesMax), 'command')
}

const availability = oneOf('active', 'pause', 'drain')
const desired = oneOf('ready', 'running', 'shutdown', 'remove')
const handles = array(natural)
const description = refine(anything, checkNodeDescription)
// Apply validates the spec, with better error messages than the decoder could give.
const spec = anything as Reader<ServiceSpec>

/** The leader has validated this spec. Check only that the fields which apply reads are present. */
const decidedSpec: Reader<ServiceSpec> = (value, path) => {
  const { name, task } = record(anything)(value, path)
  string(name, `${path}.name`)
  record(anything)(task, `${path}.task`)
  return value as ServiceSpec
}

const labelChange: Reader<string | null> = (value, path) => (value === null ? null : string(value, path))
const absentOrVersion: Reader<number | 'absent'> = (value, path) => (value === 'absent' ? value : natural(value, path))

/** A missing property is decoded as an explicit `undefined`. */
const raftId: Reader<number | undefined> = (value, path) =>
  value === undefined || value === null ? undefined : natural(value, path)

const settings = object({ heartbeatMs: number, graceFactor: number, pauseToleranceMs: number, taskHistory: number })

/** A missing property is decoded as an explicit `undefined`, so that the stored record has every property. */
const maybeBytes: Reader<Uint8Array | undefined> = (value, path) =>
  value === undefined || value === null ? undefined : bytes(value, path)

const clusterKey = object({ id: natural, secret: bytes, removals: natural })
const maybeKey: Reader<ClusterKey | undefined> = (value, path) =>
  value === undefined || value === null ? undefined : clusterKey(value, path)
const keyring = object({ previous: maybeKey, primary: clusterKey, next: clusterKey, rotatedAtMs: natural })
const maybeKeyring: Reader<Keyring | undefined> = (value, path) =>
  value === undefined || value === null ? undefined : keyring(value, path)

const access = object({
  roots: array(object({ certificate: bytes, cross: maybeBytes, key: maybeBytes, state: oneOf('trusted', 'retired') })),
  tokens: object({ manager: bytes, worker: bytes }),
  revoked: array(string),
  keyring: maybeKeyring,
})

const rollback = optional(object({ to: natural, failure: optional(string), failedTask: optional(string) }))

const rolloutStep = object({
  specVersion: natural,
  phase: oneOf(...rolloutPhases),
  done: natural,
  total: natural,
  failed: array(natural),
  deadlineAtMs: optional(number),
  stuckSinceMs: optional(number),
  reason: string,
  failedTask: optional(string),
})

const opReader = tagged('op', {
  ...leaseOpReaders,
  ...machineOpReaders,
  'cluster.found': object({ id: string, access, settings }),
  'cluster.settings': object({ settings }),
  'cluster.access': object({ access, ifVersion: natural }),
  'cluster.level': object({ level: natural, expect: optional(natural), fencesFromMs: optional(number) }),
  'cluster.recover': object({ keep: string }),
  'node.create': object({
    id: string,
    name: string,
    role: oneOf('manager', 'worker'),
    availability,
    labels: record(string),
    address: string,
    raftId,
    isEphemeral: optional(boolean),
    isOwnAvailability: optional(boolean),
  }),
  'node.update': object({
    id: string,
    availability: optional(availability),
    labels: optional(record(labelChange)),
    name: optional(string),
    address: optional(string),
    raftId: optional(natural),
    ifVersion: optional(natural),
  }),
  'node.desire': object({ id: string, role: oneOf('manager', 'worker') }),
  'node.become': object({ id: string, role: oneOf('manager', 'worker'), raftId: natural }),
  'node.certify': object({ id: string, key: string, root: string, notAfterMs: natural, before: optional(string) }),
  'node.seen': object({ id: string, key: string }),
  'node.status': object({
    id: string,
    state: oneOf(...nodeStates),
    message: string,
    description: optional(description),
    address: optional(string),
  }),
  'node.remove': object({ id: string }),
  'nodes.forget': object({ nodes: array(string) }),
  'service.create': object({ id: string, spec }),
  'service.update': object({ id: string, spec, ifVersion: optional(natural), rollback }),
  'service.restart': object({ id: string, tasks: oneOf('failed', 'all') }),
  'service.write': object({
    id: string,
    spec: decidedSpec,
    resolved: anything,
    was: optional(natural),
    isNewSpec: boolean,
    rollback,
  }),
  'service.remove': object({ id: string }),
  'job.start': object({ id: string, specVersion: natural, wallMs: number, forMs: optional(number) }),
  'job.record': object({
    id: string,
    specVersion: natural,
    run: object({ specVersion: natural, state: oneOf(...runStates), why: optional(string), exitCode: optional(integer) }),
  }),
  'job.skip': object({ id: string, specVersion: natural, times: object({ fromMs: number, toMs: number, why: string }) }),
  'service.proved': object({ id: string, specVersion: natural }),
  'service.certified': object({ id: string }),
  'service.preDeployed': object({ id: string, specVersion: natural }),
  'service.retire': object({ id: string }),
  'rollout.step': object({ id: string, step: rolloutStep }),
  'rollout.steer': object({ id: string, action: oneOf('pause', 'resume', 'dismiss') }),
  'node.drain': object({ id: string, timeoutMs: natural, isHolding: boolean }),
  'node.drained': object({ id: string, untilMs: number, stopped: array(string), isExpired: boolean }),
  'tasks.create': object({
    service: string,
    specVersion: natural,
    slotFrom: natural,
    slotTo: natural,
    desired,
    startAfterMs: optional(number),
    pinnedNode: optional(string),
  }),
  'tasks.assign': object({ tasks: handles, nodes: array(string) }),
  'tasks.desire': object({ tasks: handles, desired }),
  'tasks.observe': object({
    updates: array(object({ task: natural, state: oneOf(...taskStates), message: string, exitCode: optional(integer) })),
  }),
  'tasks.remove': object({ tasks: handles }),
  'tasks.progress': object({ tasks: handles, message: string }),
  'registry.login': object({ id: string, username: string, sealed: bytes }),
  'registry.logout': object({ id: string }),
  'volume.adopt': object({ name: string, node: optional(string) }),
  'volume.forget': object({ name: string }),
  'volume.bind': object({
    name: string,
    node: string,
    hasData: boolean,
    mark: optional(string),
    awaits: optional(oneOf('writers', 'creation')),
  }),
  'service.imageVolumes': object({ id: string, specVersion: natural }),
  'volume.mark': object({ name: string, node: string, mark: string }),
  'secret.create': object({ id: string, name: string, labels: record(string), sealed: bytes }),
  'secret.update': object({ id: string, labels: record(labelChange) }),
  'secret.remove': object({ id: string }),
  'config.create': object({ id: string, name: string, labels: record(string), data: bytes }),
  'config.update': object({ id: string, labels: record(labelChange) }),
  'config.remove': object({ id: string }),
  'network.create': object({ id: string, name: string, labels: record(string), engine: optional(record(anything)) }),
  'network.remove': object({ id: string }),
  'service.ensured': object({ name: string, ensured: object({ digests: array(string), replicas: natural }) }),
  'events.add': object({
    events: array(
      object({ kind: oneOf(...eventKinds), action: string, name: string, detail: string, lines: optional(array(string)) }),
    ),
  }),
  'kv.check': object({ key: string, version: optional(absentOrVersion), value: optional(bytes) }),
  'kv.lifetime': object({ key: string, ttlMs: optional(natural), lease: optional(string) }),
  'kv.increment': object({ key: string, by: integer, ttlMs: optional(natural) }),
  'kv.expire': object({ count: natural }),
  'kv.put': object({ key: string, value: bytes, ifVersion: optional(absentOrVersion) }),
  'kv.delete': object({ key: string }),
})

/** A caller's request id has at most 128 characters. A retried transaction appends the attempt number. */
const requestIdMax = 140

const requestId = refine(string, (id, path) => {
  if (id.length >= 1 && id.length <= requestIdMax) return id
  throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', `${path}: expected 1 to ${requestIdMax} characters, got ${id.length}`, { path })
})

const commandReader = object({
  requestId,
  atMs: number,
  wallMs: optional(number),
  by: string,
  who: optional(string),
  ops: array(opReader),
}) as Reader<StoreCommand>

// Compiles only while every operation of the model has a reader here.
type Missing = Exclude<Op['op'], Read<typeof opReader>['op']>
const _complete: [Missing] extends [never] ? true : Missing = true
