/**
 * ControlApi: the verbs of operators and embedding apps, as data. One table of verbs with their parameters and results serves
 * the peer's own `Cluster` object, the client over a link and the manager that carries them out.
 */
import * as v from 'valibot'
import { SkeinError } from '../base/errors.js'
import type { NodeRole } from '../model/node.js'
import type { ServiceSpec } from '../model/service.js'
import { hasProtoKey, mapOf, protoKeyWords } from '../model/validate.js'
import { type PassphraseKey, passphraseSaltBytes, sealKeyBytes } from '../security/index.js'
import { withoutMarks } from '../wire/known-fields.js'
import type {
  CertificateAuthority,
  Change,
  Config,
  ConfigWithData,
  Endpoint,
  Filter,
  Kind,
  List,
  LogLine,
  Network,
  Node,
  Secret,
  Service,
  Status,
  Task,
  Version,
  Why,
} from './types.js'

/** verb → [parameters, result]. */
export interface ControlVerbs {
  status: [Record<never, never>, Status]
  invite: [{ readonly role: NodeRole }, string]
  /** The new join string; whoever has joined stays. */
  'tokens.rotate': [{ readonly role: NodeRole }, string]
  'ca.show': [Record<never, never>, CertificateAuthority]
  'ca.rotate': [Record<never, never>, CertificateAuthority]
  'nodes.list': [Record<never, never>, List<Node>]
  'nodes.get': [{ readonly ref: string }, Node]
  'nodes.availability': [{ readonly ref: string; readonly availability: 'active' | 'pause' | 'drain' }, Node]
  'nodes.label': [{ readonly ref: string; readonly labels: Readonly<Record<string, string | null>> }, Node]
  'nodes.role': [{ readonly ref: string; readonly role: NodeRole }, Node]
  'nodes.remove': [{ readonly ref: string; readonly force: boolean }, null]
  'services.create': [{ readonly spec: ServiceSpec }, Service]
  'services.get': [{ readonly ref: string }, Service]
  'services.list': [{ readonly filter: Filter }, List<Service>]
  'services.replace': [{ readonly ref: string; readonly spec: ServiceSpec; readonly version: Version }, Service]
  'services.scale': [{ readonly ref: string; readonly replicas: number }, Service]
  'services.restart': [{ readonly ref: string }, Service]
  'services.remove': [{ readonly ref: string }, null]
  'services.endpoints': [{ readonly ref: string }, List<Endpoint>]
  /**
   * All tasks, or with `after` a page of them: '' asks for the first, `next` of the answer for the one that follows. Pages also tell of the
   * tasks of a removed service that still end. Managers of the first release know no pages and refuse `after` with ERR_SKEIN_INVALID_OPTION.
   */
  'tasks.list': [{ readonly service?: string; readonly node?: string; readonly after?: string }, List<Task> & TaskPage]
  'tasks.get': [{ readonly ref: string }, Task]
  'tasks.why': [{ readonly ref: string }, Why]
  'secrets.create': [NewPayload, Secret]
  'secrets.get': [{ readonly ref: string }, Secret]
  'secrets.list': [{ readonly filter: Filter }, List<Secret>]
  'secrets.update': [{ readonly ref: string; readonly labels: Readonly<Record<string, string | null>> }, Secret]
  'secrets.remove': [{ readonly ref: string }, null]
  'configs.create': [NewPayload, Config]
  'configs.get': [{ readonly ref: string }, ConfigWithData]
  'configs.list': [{ readonly filter: Filter }, List<Config>]
  'configs.update': [{ readonly ref: string; readonly labels: Readonly<Record<string, string | null>> }, Config]
  'configs.remove': [{ readonly ref: string }, null]
  'networks.create': [{ readonly name: string; readonly labels: Readonly<Record<string, string>> }, Network]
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

/** What only a page says. */
interface TaskPage {
  /** Where the next page begins; absent with the last one. */
  readonly next?: string
  /** The manager's wall clock, by which tasks say since when they are what they are. */
  readonly atMs?: number
}

interface NewPayload {
  readonly name: string
  readonly data: Uint8Array
  readonly labels: Readonly<Record<string, string>>
}

/** Verbs that answer with a stream: verb → [parameters, item]. */
export interface ControlStreams {
  watch: [{ readonly kinds?: readonly Kind[]; readonly since?: Version }, Change]
  logs: [LogRequest, LogLine]
  /** The pieces of the file, sealed with this key. Managers before level 2 know no backup: ERR_SKEIN_UNKNOWN_METHOD. */
  backup: [PassphraseKey, Uint8Array]
}

export interface LogRequest {
  readonly service?: string
  readonly task?: string
  readonly follow: boolean
  readonly tail?: number
  readonly sinceMs?: number
  readonly streams?: readonly ('stdout' | 'stderr')[]
}

export type Verb = keyof ControlVerbs
export type StreamVerb = keyof ControlStreams

/** What travels beside the parameters. `requestId` makes a retried write exactly-once. */
export interface CallHead {
  readonly requestId: string
  readonly deadlineMs: number
  readonly signal?: AbortSignal
  /** The node in whose own name this is asked, always that of a worker's key: it says less than an operator. */
  readonly by?: string
}

/** Whoever can carry verbs to a manager: a link, or the manager itself. */
export interface ControlCaller {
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
  'nodes.list',
  'nodes.get',
  'services.get',
  'services.list',
  'services.endpoints',
  'tasks.list',
  'tasks.get',
  'tasks.why',
  'secrets.get',
  'secrets.list',
  'configs.get',
  'configs.list',
  'networks.get',
  'networks.list',
  'kv.get',
  'kv.list',
])

/** Reads that a manager without quorum answers from its own tables, marked stale. A key is not among them: code decides on its value. */
export const maybeStaleVerbs: ReadonlySet<Verb> = new Set(
  [...readVerbs].filter((verb) => verb !== 'kv.get' && verb !== 'kv.list'),
)

/** What a write ends with when nobody can say any more whether it was done. */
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
// The spec's own keys are checked by the model, which names the key path; here only that it is an object at all.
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
/** Half of a character has no UTF-8: two such keys would become one. */
const key = v.pipe(
  v.string(),
  v.check((text) => !/\p{Surrogate}/u.test(text), 'expected whole characters; it was cut through one'),
)
const newPayload = v.strictObject({ name: v.string(), data: bytes, labels })

const verbSchemas = {
  status: nothing,
  invite: v.strictObject({ role: v.picklist(['manager', 'worker']) }),
  'tokens.rotate': v.strictObject({ role: v.picklist(['manager', 'worker']) }),
  'ca.show': nothing,
  'ca.rotate': nothing,
  'nodes.list': nothing,
  'nodes.get': byRef,
  'nodes.availability': v.strictObject({ ref, availability: v.picklist(['active', 'pause', 'drain']) }),
  'nodes.label': v.strictObject({ ref, labels: labelChanges }),
  'nodes.role': v.strictObject({ ref, role: v.picklist(['manager', 'worker']) }),
  'nodes.remove': v.strictObject({ ref, force: v.boolean() }),
  'services.create': v.strictObject({ spec }),
  'services.get': byRef,
  'services.list': v.strictObject({ filter }),
  'services.replace': v.strictObject({ ref, spec, version: count }),
  'services.scale': v.strictObject({ ref, replicas: v.number() }),
  'services.restart': byRef,
  'services.remove': byRef,
  'services.endpoints': byRef,
  'tasks.list': v.strictObject({ service: v.optional(ref), node: v.optional(ref), after: v.optional(v.string()) }),
  'tasks.get': byRef,
  'tasks.why': byRef,
  'secrets.create': newPayload,
  'secrets.get': byRef,
  'secrets.list': v.strictObject({ filter }),
  'secrets.update': v.strictObject({ ref, labels: labelChanges }),
  'secrets.remove': byRef,
  'configs.create': newPayload,
  'configs.get': byRef,
  'configs.list': v.strictObject({ filter }),
  'configs.update': v.strictObject({ ref, labels: labelChanges }),
  'configs.remove': byRef,
  'networks.create': v.strictObject({ name: v.string(), labels }),
  'networks.get': byRef,
  'networks.list': v.strictObject({ filter }),
  'networks.remove': byRef,
  'kv.get': v.strictObject({ key, stale: v.boolean() }),
  'kv.put': v.strictObject({ key, value: bytes, ifVersion: v.optional(v.union([count, v.literal('absent')])) }),
  'kv.delete': v.strictObject({ key, ifVersion: v.optional(count) }),
  'kv.list': v.strictObject({ prefix: key, after: v.optional(key) }),
} as const satisfies Record<Verb, v.GenericSchema>

const streamSchemas = {
  watch: v.strictObject({
    kinds: v.optional(v.array(v.picklist(['service', 'task', 'node', 'network', 'kv']))),
    // Of a change that is not the last of its command: between two integers.
    since: v.optional(v.pipe(v.number(), v.finite(), v.minValue(0))),
  }),
  logs: v.strictObject({
    service: v.optional(ref),
    task: v.optional(ref),
    follow: v.boolean(),
    tail: v.optional(count),
    sinceMs: v.optional(v.number()),
    streams: v.optional(v.array(v.picklist(['stdout', 'stderr']))),
  }),
  backup: v.strictObject({ salt: bytesOf(passphraseSaltBytes), key: bytesOf(sealKeyBytes) }),
} as const satisfies Record<StreamVerb, v.GenericSchema>

export const verbs = Object.keys(verbSchemas) as readonly Verb[]
export const streamVerbs = Object.keys(streamSchemas) as readonly StreamVerb[]

/** Reads a verb's parameters with suspicion. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION naming verb, path and what was expected */
export function readParams<V extends Verb>(verb: V, params: unknown): ControlVerbs[V][0] {
  refuseTooMany(verb, params)
  return read(verb, verbSchemas[verb], params) as ControlVerbs[V][0]
}

/** Reads a stream verb's parameters with suspicion. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function readStreamParams<V extends StreamVerb>(verb: V, params: unknown): ControlStreams[V][0] {
  return read(verb, streamSchemas[verb], params) as ControlStreams[V][0]
}

/**
 * Entries of all maps and lists in one request. Reading, checking and comparing this many takes a manager up to 100 ms each, in which it
 * answers nobody. More variables of usual length would not fit a command anyway.
 */
export const entriesMax = 20_000

/** Counted before anything is checked: a refusal has to cost less than the work. @throws {SkeinError} ERR_SKEIN_TOO_LARGE */
function refuseTooMany(verb: Verb, params: unknown): void {
  const size = countEntries(params, 0)
  if (size <= entriesMax) return
  const words = `${verb}: more than ${entriesMax} entries in one request; keep long lists in a config or a file`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', words, { what: 'entries', size, limit: entriesMax })
}

/** Stops soon after the limit. What is nested too deep is refused by the checks that follow. */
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

function read(verb: string, schema: v.GenericSchema, params: unknown): unknown {
  const known = 'entries' in schema ? (schema.entries as object) : {}
  const result = v.safeParse(schema, withoutMarks(params ?? {}, known))
  if (result.success) return result.output
  const issue = result.issues[0]
  const option = v.getDotPath(issue) ?? 'parameters'
  // What was got is repeated to whom asked, but not what may be a secret or is long, however wrong its type.
  const isPayload = (verb === 'secrets.create' || verb === 'configs.create') && option.startsWith('data')
  const words = isPayload ? 'expected bytes' : issue.message
  const detail = isPayload ? { option } : { option, got: issue.received }
  throw new SkeinError('ERR_SKEIN_INVALID_OPTION', `${verb}: ${option}: ${words}`, detail)
}
