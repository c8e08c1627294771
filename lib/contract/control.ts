/**
 * The control API: the verbs that operators and embedding apps call. One table of parameters and results is shared by a peer's
 * `Cluster` object, remote clients and the manager that executes the verbs.
 */

import * as v from 'valibot'
import { SkeinError } from '../base/errors.js'
import type { NodeRole } from '../model/node.js'
import type { ServiceSpec } from '../model/service.js'
import type { ServicePlan } from '../model/service-plan.js'
import { hasProtoKey, mapOf, protoKeyWords } from '../model/validate.js'
import { type PassphraseKey, passphraseSaltBytes, sealKeyBytes } from '../security/index.js'
import { withoutMarks } from '../wire/known-fields.js'
import type { CertificateAuthority } from './authority.js'
import type { CallHead } from './call.js'
import { type ImageVerbs, imageSchemas } from './image-control.js'
import { byLease, type LeaseVerbs, leaseSchemas } from './lease-verbs.js'
import type { Grant } from './leases.js'
import type { LogLine, LogRequest } from './logs.js'
import { type MachineVerbs, machineSchemas } from './machine-verbs.js'
import type { Endpoint, Network } from './networks.js'
import type { Node } from './nodes.js'
import type { Filter, List, Version } from './objects.js'
import type { Config, ConfigWithData, Secret } from './payloads.js'
import { type TaskAnswer, type TaskRequest, taskRequestSchema } from './peers/task-access.js'
import type { ServiceVersion } from './rollouts.js'
import { type HttpVerbs, httpSchemas } from './routes.js'
import type { Service } from './service-state.js'
import { isWholeText, keySchema as key, restrictedTo, type StateVerbs, stateSchemas } from './state-verbs.js'
import type { Status } from './status.js'
import type { Task, Why } from './tasks.js'
import type { Change, Kind } from './watch.js'

/** verb → [parameters, result]. */
export interface ControlVerbs extends StateVerbs, LeaseVerbs, MachineVerbs, ImageVerbs, HttpVerbs {
  status: [Record<never, never>, Status]
  invite: [{ readonly role: NodeRole }, string]
  /** Returns the new join string. Existing members are not affected. */
  'tokens.rotate': [{ readonly role: NodeRole }, string]
  'ca.show': [Record<never, never>, CertificateAuthority]
  'ca.rotate': [Record<never, never>, CertificateAuthority]
  'nodes.list': [Record<never, never>, List<Node>]
  'nodes.get': [{ readonly ref: string }, Node]
  /** `holdMs`: how long a drain lets tasks run that no other node can take. Releases before 0.3.0 refuse it. */
  'nodes.availability': [
    { readonly ref: string; readonly availability: 'active' | 'pause' | 'drain'; readonly holdMs?: number },
    Node,
  ]
  'nodes.label': [{ readonly ref: string; readonly labels: Readonly<Record<string, string | null>> }, Node]
  'nodes.role': [{ readonly ref: string; readonly role: NodeRole }, Node]
  /** Like `nodes.remove` with `force`, for a node that removes itself. */
  'nodes.leave': [{ readonly ref: string }, null]
  'nodes.remove': [{ readonly ref: string; readonly force: boolean }, null]
  'services.create': [{ readonly spec: ServiceSpec }, Service]
  'services.get': [{ readonly ref: string }, Service]
  'services.list': [{ readonly filter: Filter }, List<Service>]
  'services.replace': [
    {
      readonly ref: string
      readonly spec: ServiceSpec
      readonly version: Version
      readonly takeFrom?: readonly string[] | undefined
    },
    Service,
  ]
  'services.scale': [{ readonly ref: string; readonly replicas: number }, Service]
  'services.restart': [{ readonly ref: string }, Service]
  'rollouts.rollback': [{ readonly ref: string; readonly to?: number }, Service]
  'rollouts.steer': [{ readonly ref: string; readonly action: 'pause' | 'resume' }, Service]
  'rollouts.versions': [{ readonly ref: string }, { readonly items: readonly ServiceVersion[]; readonly stale?: boolean }]
  'rollouts.plan': [
    { readonly specs: readonly ServiceSpec[]; readonly missing: 'refuse' | 'assume' },
    { readonly items: readonly ServicePlan[] },
  ]
  'services.remove': [{ readonly ref: string }, null]
  'services.endpoints': [{ readonly ref: string }, List<Endpoint>]
  /**
   * Returns all tasks, or one page if `after` is set. Pass '' for the first page, then each answer's `next`. Pages include the
   * tasks of removed services that are still stopping. Release 0.1.0 has no paging and rejects `after` with
   * ERR_SKEIN_INVALID_OPTION.
   */
  'tasks.list': [{ readonly service?: string; readonly node?: string; readonly after?: string }, List<Task> & TaskPage]
  'tasks.get': [{ readonly ref: string }, Task]
  'tasks.why': [{ readonly ref: string }, Why]
  'secrets.create': [NewPayload, Secret]
  'secrets.get': [{ readonly ref: string }, Secret]
  'secrets.matches': [{ readonly ref: string; readonly data: Uint8Array }, boolean]
  'secrets.list': [{ readonly filter: Filter }, List<Secret>]
  'secrets.update': [{ readonly ref: string; readonly labels: Readonly<Record<string, string | null>> }, Secret]
  'secrets.remove': [{ readonly ref: string }, null]
  'configs.create': [NewPayload, Config]
  'configs.get': [{ readonly ref: string }, ConfigWithData]
  'configs.list': [{ readonly filter: Filter }, List<Config>]
  'configs.update': [{ readonly ref: string; readonly labels: Readonly<Record<string, string | null>> }, Config]
  'configs.remove': [{ readonly ref: string }, null]
  'networks.create': [
    { readonly name: string; readonly labels: Readonly<Record<string, string>>; readonly engine?: unknown },
    Network,
  ]
  'networks.get': [{ readonly ref: string }, Network]
  'networks.list': [{ readonly filter: Filter }, List<Network>]
  'networks.remove': [{ readonly ref: string }, null]
  'kv.get': [{ readonly key: string; readonly stale: boolean }, { readonly value: Uint8Array; readonly version: Version } | null]
  'kv.put': [{ readonly key: string; readonly value: Uint8Array; readonly ifVersion?: Version | 'absent' }, Version]
  'kv.delete': [{ readonly key: string; readonly ifVersion?: Version }, null]
  /** A page: the keys past `after`. */
  'kv.list': [
    { readonly prefix: string; readonly after?: string },
    List<{ readonly key: string; readonly value: Uint8Array; readonly version: Version }> & { readonly more: boolean },
  ]
}

/** Fields that only a paged answer has. */
interface TaskPage {
  /** Cursor of the next page. Absent on the last page. */
  readonly next?: string
  /** The manager's wall clock, for comparison with the timestamps of tasks. */
  readonly atMs?: number
}

interface NewPayload {
  readonly name: string
  readonly data: Uint8Array
  readonly labels: Readonly<Record<string, string>>
}

/** Verbs that answer with a stream: verb → [parameters, item]. */
export interface ControlStreams {
  watch: [{ readonly kinds?: readonly Kind[]; readonly prefix?: string; readonly since?: Version }, Change]
  logs: [LogRequest, LogLine]
  'tasks.exec': [{ readonly ref: string; readonly request: TaskRequest }, TaskAnswer]
  'tasks.stats': [{ readonly ref: string }, TaskAnswer]
  /** The grants of a lease, from the leader. If the stream breaks, the leader checks whether the holder has died. */
  lease: [{ readonly lease: string }, Grant]
  /** The chunks of the backup file, encrypted with this key. Managers below level 2 throw ERR_SKEIN_UNKNOWN_METHOD. */
  backup: [PassphraseKey, Uint8Array]
}

export type Verb = keyof ControlVerbs
export type StreamVerb = keyof ControlStreams

/** Delivers verbs to a manager, either over a link or within the process. */
export interface ControlCaller {
  /** Aborts when the peer or client that makes the calls stops. */
  readonly stopping?: AbortSignal
  call<V extends Verb>(verb: V, params: ControlVerbs[V][0], head: CallHead): Promise<ControlVerbs[V][1]>
  stream<V extends StreamVerb>(
    verb: V,
    params: ControlStreams[V][0],
    signal: AbortSignal | undefined,
  ): AsyncIterable<ControlStreams[V][1]>
}

/** Verbs that only read: safe to retry. */
export const readVerbs: ReadonlySet<Verb> = new Set<Verb>([
  'status',
  'ca.show',
  'duties.list',
  'nodes.list',
  'nodes.get',
  'services.get',
  'services.list',
  'services.endpoints',
  'rollouts.versions',
  'rollouts.plan',
  'tasks.list',
  'tasks.get',
  'tasks.why',
  'hosts.check',
  'images.pin',
  'images.credentials',
  'builds.read',
  'registries.list',
  'routes.why',
  'volumes.list',
  'volumes.get',
  'secrets.get',
  'secrets.matches',
  'secrets.list',
  'configs.get',
  'configs.list',
  'networks.get',
  'networks.list',
  'events.list',
  'machines.query',
  'machines.list',
  'kv.read',
  'kv.get',
  'kv.list',
])

/** The verbs whose result is an object, which can carry the mark `stale`. */
type MarkableVerb = {
  [V in Verb]: ControlVerbs[V][1] extends readonly unknown[] ? never : ControlVerbs[V][1] extends object ? V : never
}[Verb]

/**
 * Reads that a manager without quorum answers from its own tables, marked stale. Every other verb is refused. Reads of keys,
 * of machines and of a secret's value are left out, because programs base decisions on them.
 */
export const maybeStaleVerbs: ReadonlySet<Verb> = new Set<MarkableVerb>([
  'ca.show',
  'duties.list',
  'nodes.list',
  'nodes.get',
  'services.get',
  'services.list',
  'services.endpoints',
  'rollouts.versions',
  'tasks.list',
  'tasks.get',
  'tasks.why',
  'registries.list',
  'routes.why',
  'volumes.list',
  'volumes.get',
  'secrets.get',
  'secrets.list',
  'configs.get',
  'configs.list',
  'networks.get',
  'networks.list',
  'events.list',
  'machines.list',
])

/** A renewal overtakes the link's queue, which an app's large writes may fill for seconds. */
export function channelOf(verb: Verb): 'session' | 'rpc' {
  return verb === 'leases.renew' ? 'session' : 'rpc'
}

/** The error for a write that may or may not have been applied. */
export function unknownOutcome(
  verb: Verb,
  requestId: string,
  cause: unknown,
  why = 'no answer came',
): SkeinError<'ERR_SKEIN_OUTCOME_UNKNOWN'> {
  const words = `${verb}: ${why}; it may have happened. A retry with requestId ${requestId} is safe`
  return new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', words, { requestId }, { cause })
}

const ref = v.pipe(v.string(), v.nonEmpty('a name, id or id prefix'), v.maxLength(256))
const labels = mapOf(v.string(), v.string())
const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0))
const nothing = v.strictObject({})
const byRef = v.strictObject({ ref })
// Only checks that the spec is an object. The model validates the fields and reports their paths.
const spec = v.pipe(
  v.custom<ServiceSpec>((value) => typeof value === 'object' && value !== null && !Array.isArray(value), 'an object'),
  v.check((value) => !hasProtoKey(value), protoKeyWords),
)
const bytes = v.instance(Uint8Array)
const bytesOf = (length: number) =>
  v.pipe(
    v.instance(Uint8Array),
    v.check((value) => value.length === length, `expected ${length} bytes`),
  )
const filter = v.strictObject({ name: v.optional(v.string()), labels: v.optional(labels) })
const labelChanges = mapOf(v.string(), v.nullable(v.string()))
const newPayload = v.strictObject({ name: v.string(), data: bytes, labels })

const verbSchemas = {
  ...leaseSchemas,
  ...machineSchemas,
  status: nothing,
  invite: v.strictObject({ role: v.picklist(['manager', 'worker']) }),
  'tokens.rotate': v.strictObject({ role: v.picklist(['manager', 'worker']) }),
  'ca.show': nothing,
  'ca.rotate': nothing,
  'nodes.list': nothing,
  'nodes.get': byRef,
  'nodes.availability': v.strictObject({
    ref,
    availability: v.picklist(['active', 'pause', 'drain']),
    holdMs: v.optional(count),
  }),
  'nodes.label': v.strictObject({ ref, labels: labelChanges }),
  'nodes.role': v.strictObject({ ref, role: v.picklist(['manager', 'worker']) }),
  'nodes.leave': byRef,
  'nodes.remove': v.strictObject({ ref, force: v.boolean() }),
  'services.create': v.strictObject({ spec }),
  'services.get': byRef,
  'services.list': v.strictObject({ filter }),
  'services.replace': v.strictObject({ ref, spec, version: count, takeFrom: v.optional(v.array(ref)) }),
  'services.scale': v.strictObject({ ref, replicas: v.number() }),
  'services.restart': byRef,
  'services.remove': byRef,
  'services.endpoints': byRef,
  'rollouts.rollback': v.strictObject({ ref, to: v.optional(count) }),
  'rollouts.steer': v.strictObject({ ref, action: v.picklist(['pause', 'resume']) }),
  'rollouts.versions': byRef,
  'rollouts.plan': v.strictObject({ specs: v.array(spec), missing: v.picklist(['refuse', 'assume']) }),
  'tasks.list': v.strictObject({ service: v.optional(ref), node: v.optional(ref), after: v.optional(v.string()) }),
  'tasks.get': byRef,
  'tasks.why': byRef,
  ...imageSchemas,
  ...httpSchemas,
  'images.pin': v.strictObject({ spec, explain: v.exactOptional(v.literal(true)) }),
  'volumes.reserve': v.strictObject({ specs: v.array(spec) }),
  'secrets.create': newPayload,
  'secrets.get': byRef,
  'secrets.matches': v.strictObject({ ref, data: bytes }),
  'secrets.list': v.strictObject({ filter }),
  'secrets.update': v.strictObject({ ref, labels: labelChanges }),
  'secrets.remove': byRef,
  'configs.create': newPayload,
  'configs.get': byRef,
  'configs.list': v.strictObject({ filter }),
  'configs.update': v.strictObject({ ref, labels: labelChanges }),
  'configs.remove': byRef,
  'networks.create': v.strictObject({ name: v.string(), labels, engine: v.optional(v.unknown()) }),
  'networks.get': byRef,
  'networks.list': v.strictObject({ filter }),
  'networks.remove': byRef,
  ...stateSchemas,
  'services.ensure': v.strictObject({ spec, restrictedTo }),
  'kv.get': v.strictObject({ key, stale: v.boolean() }),
  'kv.put': v.strictObject({ key, value: bytes, ifVersion: v.optional(v.union([count, v.literal('absent')])) }),
  'kv.delete': v.strictObject({ key, ifVersion: v.optional(count) }),
  'kv.list': v.strictObject({ prefix: key, after: v.optional(key) }),
} as const satisfies Record<Verb, v.GenericSchema>

const streamSchemas = {
  lease: byLease,
  watch: v.strictObject({
    kinds: v.optional(v.array(v.picklist(['service', 'task', 'node', 'network', 'kv']))),
    prefix: v.optional(key),
    // The version is fractional for a change that is not the last of its command.
    since: v.optional(v.pipe(v.number(), v.finite(), v.minValue(0))),
  }),
  'tasks.exec': v.strictObject({ ref, request: taskRequestSchema }),
  'tasks.stats': byRef,
  logs: v.strictObject({
    service: v.optional(ref),
    task: v.optional(ref),
    follow: v.boolean(),
    untilJobEnds: v.optional(v.boolean()),
    tail: v.optional(count),
    sinceMs: v.optional(v.number()),
    streams: v.optional(v.array(v.picklist(['stdout', 'stderr']))),
  }),
  backup: v.strictObject({ salt: bytesOf(passphraseSaltBytes), key: bytesOf(sealKeyBytes) }),
} as const satisfies Record<StreamVerb, v.GenericSchema>

export const verbs = Object.keys(verbSchemas) as readonly Verb[]
export const streamVerbs = Object.keys(streamSchemas) as readonly StreamVerb[]

/**
 * Validates a verb's untrusted parameters.
 * @param call the public name of the call, if that differs from the verb
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION naming call, path and what was expected
 */
export function readParams<V extends Verb>(verb: V, params: unknown, call: string = verb): ControlVerbs[V][0] {
  if (verb === 'kv.put' && isPlainPut(params)) return params as ControlVerbs[V][0]
  refuseTooMany(call, params)
  return read(call, verbSchemas[verb], params) as ControlVerbs[V][0]
}

/** The most frequent request needs no schema: a key of whole characters, a value, and nothing else. */
function isPlainPut(params: unknown): boolean {
  if (typeof params !== 'object' || params === null || !('key' in params && 'value' in params)) return false
  const { key, value } = params
  return typeof key === 'string' && isWholeText(key) && value instanceof Uint8Array && Object.keys(params).length === 2
}

/** Validates a stream verb's untrusted parameters. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function readStreamParams<V extends StreamVerb>(verb: V, params: unknown, call: string = verb): ControlStreams[V][0] {
  return read(call, streamSchemas[verb], params) as ControlStreams[V][0]
}

/**
 * Limit on the entries of all maps and lists in one request. At this size, decoding, validating and comparing each block a
 * manager for up to 100 ms. More environment variables of typical length would not fit in a command anyway.
 */
export const entriesMax = 20_000

/** Runs before validation, so that rejecting a huge request is cheap. @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
function refuseTooMany(call: string, params: unknown): void {
  const size = countEntries(params, 0)
  if (size <= entriesMax) return
  const words = `${call}: more than ${entriesMax} entries in one request; keep long lists in a config or a file`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', words, { what: 'entries', size, limit: entriesMax })
}

/** Stops counting soon after the limit. Later validation rejects values that are nested too deeply. */
function countEntries(value: unknown, depth: number): number {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array || depth > 32) return 0
  const items: readonly unknown[] = Array.isArray(value) ? value : Object.values(value)
  let count = items.length
  for (const item of items) {
    if (count > entriesMax) break
    if (typeof item === 'object') count += countEntries(item, depth + 1)
  }
  return count
}

function read(call: string, schema: v.GenericSchema, params: unknown): unknown {
  const known = 'entries' in schema ? (schema.entries as object) : {}
  const result = v.safeParse(schema, withoutMarks(params ?? {}, known))
  if (result.success) return result.output
  const issue = result.issues[0]
  const option = v.getDotPath(issue) ?? 'parameters'
  // The error echoes the received value, except payload data, which may be secret or long.
  const isPayload = (call === 'secrets.create' || call === 'configs.create') && option.startsWith('data')
  const words = isPayload ? 'expected bytes' : issue.message
  const detail = isPayload ? { option } : { option, got: issue.received }
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${call}: ${option}: ${words}`, detail)
}
