/**
 * `defineMethod` declares one RPC method of the control API: its parameters, its result, who may call it, and how it is routed,
 * retried and audited. The client, the connections between peers and the API gate (which authorises and validates calls) act on
 * these declarations, never on a method's name.
 *
 * The defaults are the strictest choices: a method is a write that accepts no parameters and returns null, and a read is never
 * stale. Permissions and a write's target have no default.
 */
import type * as v from 'valibot'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { CallLane } from './call.js'
import type { NeededRole } from './principal.js'
import { nothing } from './schemas.js'

/** The methods that carry a batch of small writes. */
export type BatchMethod = 'kv.writes' | 'claims.writes'

export type AuditPolicy = 'changes' | 'always' | 'refusals'

interface Signature<Schema, Result> {
  readonly params: Schema
  /** The response, or one item of a stream. Write `returns<T>()`. */
  readonly result: Returns<Result>
}

interface Common<Params> {
  /**
   * The callers that are allowed without an access key. Some choices need a parameter, and do not compile without it.
   * - `operators`: managers, and clients with a manager's credentials.
   * - `ownNode`: operators, and a worker for its own node, which `ref` names. `agents`: the same, but no clients.
   * - `restricted`: everybody, but the method does less for a caller with a worker's credentials.
   */
  readonly access:
    | 'everybody'
    | 'operators'
    | 'managers'
    | (Params extends { readonly ref: string } ? 'ownNode' | 'agents' : never)
    | ('restrictedTo' extends keyof Params ? 'restricted' : never)
  /** The least role that an access key needs. `none` admits no key. See `keyRights`. */
  readonly keyRole: NeededRole
  /**
   * What the audit trail records. Default: `changes` for a write, except those of apps and agents, and otherwise `refusals`.
   * - `changes`: each command that the call writes carries an entry.
   * - `always`: an entry is stored before the leader acts. For methods that act outside the store, or hand out access or data.
   * - `refusals`: only calls that the caller may not make.
   */
  readonly audit?: AuditPolicy | { choose(params: Params): AuditPolicy }
  /** The parameter that names the namespace whose audit trail gets the entry. Default: the namespace of the call. */
  readonly auditedIn?: keyof Params & string
  /**
   * For a method that the last release lacks, `levelFor` of its capability. The operations that it writes have feature levels of
   * their own.
   */
  readonly level?: number
  /**
   * The class of calls whose in-flight limit it shares. Default `other`. A call in `upkeep` also bypasses the link's send queue,
   * which large writes may fill for seconds.
   */
  readonly lane?: CallLane
  /** An app may make any number of these calls at once, so the excess waits in the caller's `CallQueue`. */
  readonly isQueued?: true
  /** A stream of volume data, which gets a larger flow control window. */
  readonly isBulk?: true
  /** A field, at any depth, whose schema limits its size and is cheap to check. Its contents do not count towards `entriesMax`. */
  readonly uncounted?: string
  /** A parameter whose value must never appear in an error. */
  readonly hidden?: keyof Params & string
}

/** A read is linearizable and safe to retry. */
interface Read<Params, Result> {
  readonly effect: 'read'
  /**
   * What a manager without a quorum does.
   * - `marked`: it responds from its own tables, and marks the response as stale.
   * - `refused`: for responses on which programs base decisions.
   * - `ifAsked`: refused, but the parameter `stale` asks for this manager's own response at any time.
   * - `always`: the response is about this manager, and never needs the leader.
   */
  readonly stale:
    | 'refused'
    | 'always'
    | ([Result] extends [readonly unknown[]] ? never : [Result] extends [object] ? 'marked' : never)
    | (Params extends { readonly stale: boolean } ? 'ifAsked' : never)
  /** A follower that is up to date answers it from its own tables. Its handler may then throw `askLeader`. */
  readonly isOnFollowers?: true
  /** The response may be long, so the leader serves one such read in each turn of the event loop. */
  readonly isList?: true
  /** The cluster's admin may also ask about a removed namespace, as long as the audit trail has an entry of it. */
  readonly outlivesNamespace?: true
}

/** A write needs a quorum. If its response is lost, its outcome is unknown. */
interface Write<Params> {
  readonly effect: 'write'
  /**
   * The parameters that name what the write acts on, and those that select one of several public methods. A request id that is
   * reused with another method or target is rejected. Empty if there is only one such object, or the call names none.
   *
   * Its fingerprint is stored, so a target cannot change once it is released: retries across the upgrade would be rejected.
   */
  readonly target: readonly (keyof Params & string)[] | { of(params: Params): readonly unknown[] }
  readonly stale?: never
  /** The leader proposes the write to Raft at once. Cancelling could not undo that, so no AbortSignal is created for the call. */
  readonly isBrief?: true
  /** It changes only the leader's memory. Its handler confirms the leadership as for a read, so it is forwarded with a witness. */
  readonly isInLeaderMemory?: true
  /** The leader does not recognise a repeat, so only the caller may retry an attempt whose outcome is unknown. */
  readonly isSentOnce?: true
  /**
   * The caller's `WriteBatcher` may send several in one call of `method`, which must have the same access rules, audit policy and
   * lane. Without `isSmall`, every call is small enough.
   */
  readonly batch?: { readonly method: BatchMethod; isSmall?(params: Params): boolean }
  /** The response is a join token, which grants access to the cluster. With `replaced`, the call has changed the token. */
  readonly token?: 'shown' | 'replaced'
}

interface Stream<Params, Item> {
  readonly effect: 'stream'
  readonly stale?: never
  /** Any manager serves it from its own tables, or only the leader does. */
  readonly servedBy: 'manager' | 'leader'
  /** Lets the stream continue on another manager. Without a cursor, a broken stream fails. */
  cursor?(params: Params): StreamCursor<Params, Item> | undefined
  /** Its reader opens it again after a break, and misses nothing. So it can follow the calls to another manager. */
  readonly isReopened?: true
}

/** A reader's position in a stream. */
export interface StreamCursor<Params, Item> {
  /** The parameters that start or resume the stream. */
  request(): Params
  /** Moves past an item. False if the reader has already received it. */
  isNew(item: Item): boolean
  /** Whether `request` would now resume without any gap. Default: never. */
  isExact?(): boolean
}

interface Returns<Result> {
  readonly type?: Result
}

/** The traits of any method, whatever its types. */
export type MethodTraits = Signature<v.GenericSchema, unknown> &
  Common<AnyParams> &
  (Read<AnyParams, object> | Write<AnyParams> | Stream<unknown, unknown>)

interface AnyParams {
  readonly [name: string]: unknown
  readonly ref: string
  readonly stale: boolean
}

/** The type of a declaration, reduced to what type inference needs. `traitsOf` returns all its fields. */
export interface MethodDeclaration<Params, Result, Effect> {
  readonly effect: Effect
  /** For the compiler only. */
  readonly types?: readonly [Params, Result]
}

/** Makes a schema's output read-only. An optional field is absent or has a value, as on the wire. */
export type Validated<T> = T extends Uint8Array | ServiceSpec
  ? T
  : T extends object
    ? { readonly [K in keyof T]: Validated<Exclude<T[K], undefined>> }
    : T

type Of<Schema extends v.GenericSchema> = Validated<v.InferOutput<Schema>>

type Optional<T, Key extends keyof T> = Omit<T, Key> & Partial<Pick<T, Key>>

export function defineMethod<
  Schema extends v.GenericSchema = typeof nothing,
  Result = null,
  Effect extends MethodTraits['effect'] = 'write',
>(
  declaration: { readonly effect?: Effect } & Partial<Signature<Schema, Result>> &
    Common<NoInfer<Of<Schema>>> &
    NoInfer<Optional<Read<Of<Schema>, Result>, 'stale'> | Optional<Write<Of<Schema>>, 'effect'> | Stream<Of<Schema>, Result>>,
): MethodDeclaration<Of<Schema>, Result, Effect> {
  const effect = (declaration.effect ?? 'write') as Effect
  const defaults = { params: nothing, result: returns<null>(), ...(effect === 'read' && { stale: 'refused' }) }
  return { ...defaults, ...declaration, effect }
}

/** Names the type of a method's response. Responses come from managers, which are trusted, so they have no schema. */
export function returns<Result>(): Returns<Result> {
  return {}
}
