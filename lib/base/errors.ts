/**
 * Every error code of skein with the type of its `detail`. A definite failure and an unknown outcome have different codes.
 * `docs/reference/errors.md` is generated from these comments. `error-advice.ts` says which errors to retry.
 */
export interface ErrorDetail {
  /** An option is missing, unknown, of a wrong type or out of range; the message names it and the remedy. */
  ERR_SKEIN_INVALID_OPTION: { readonly option: string; readonly got?: unknown }
  /** A service spec or another object is malformed; `path` is the key path inside it. */
  ERR_SKEIN_INVALID_SPEC: { readonly path: string; readonly got?: unknown }
  /** A stack file could not be read, parsed or understood. `problems` lists the first 200; the other fields repeat the first. */
  ERR_SKEIN_INVALID_STACK: {
    readonly file: string
    readonly path?: string
    readonly line?: number
    readonly problems?: readonly { readonly file: string; readonly line: number; readonly path: string; readonly why: string }[]
  }
  /** No object has this name, id or id prefix (six characters or more). */
  ERR_SKEIN_NOT_FOUND: { readonly kind: string; readonly ref: string }
  /** The reference is a prefix of several ids. */
  ERR_SKEIN_AMBIGUOUS: { readonly kind: string; readonly ref: string; readonly candidates: readonly string[] }
  /** The name is taken. */
  ERR_SKEIN_ALREADY_EXISTS: { readonly kind: string; readonly name: string }
  /**
   * Someone else changed the object since the version you saw. `overtakenBy` names the caller of a later deploy.
   * With `isApplied`, your change to a service was stored, and a newer one ended the wait for it.
   */
  ERR_SKEIN_VERSION_CONFLICT: {
    readonly expected: number
    readonly current: unknown
    readonly overtakenBy?: string
    readonly isApplied?: true
  }
  /** The call cannot succeed in the present state. `reason` says why, and the message says what to do first. */
  ERR_SKEIN_PRECONDITION: {
    readonly what: string
    readonly reason?: PreconditionReason
    readonly name?: string
    readonly holder?: string
  }
  /** This peer is not the leader; `leader` is the node id to ask, if known. */
  ERR_SKEIN_NOT_LEADER: { readonly leader: string | undefined; readonly address?: string }
  /** The cluster has lost quorum: a majority of managers is unreachable. The write was rejected and not applied. */
  ERR_SKEIN_NO_QUORUM: { readonly voters: number; readonly reachable: number }
  /** The write may or may not have happened; a retry with the same `requestId` is safe, within the next 32,768 commands (`skein/raft`: 10,000), unless the message says that it may apply twice. */
  ERR_SKEIN_OUTCOME_UNKNOWN: { readonly requestId: string }
  /** Too many requests are in progress. Retry later, after `retryAfterMs` if it is set. */
  ERR_SKEIN_BUSY: { readonly limit: string; readonly retryAfterMs?: number }
  /** The deadline passed before a response arrived. A write gets this code only if nothing was written, and otherwise ERR_SKEIN_OUTCOME_UNKNOWN. For a lock, `reason` says whether it was held. */
  ERR_SKEIN_TIMEOUT: {
    readonly what: string
    readonly timeoutMs: number
    readonly reason?: 'held' | 'no-answer'
    readonly holder?: string
  }
  /** The caller's signal was aborted. */
  ERR_SKEIN_ABORTED: { readonly what: string }
  /** The peer, connection or runner is stopped or stopping. */
  ERR_SKEIN_STOPPED: { readonly what: string }
  /** No peer responds at the address. */
  ERR_SKEIN_UNREACHABLE: { readonly address: string }
  /** The connection was lost before the response arrived. The request may or may not have been executed. */
  ERR_SKEIN_LINK_LOST: { readonly node: string }
  /** An address, a published port or a route's host is taken. */
  ERR_SKEIN_PORT_IN_USE: { readonly address: string; readonly reason?: PortInUseReason }
  /** Another running process holds this data directory. */
  ERR_SKEIN_DIR_IN_USE: { readonly dir: string }
  /** A file of skein or a native module cannot be loaded, usually because a bundler left it out. The message has the remedy. */
  ERR_SKEIN_MODULE_MISSING: { readonly module: string }
  /** The thread of a peer or client has crashed or is unresponsive. Start a new peer or client, or restart the process. */
  ERR_SKEIN_THREAD_FAILED: { readonly what: 'died' | 'silent' }
  /** The data directory cannot be created, read or written. */
  ERR_SKEIN_DIR_UNUSABLE: { readonly dir: string }
  /** The data directory, or the remote peer, belongs to another cluster. */
  ERR_SKEIN_OTHER_CLUSTER: { readonly ours: string; readonly theirs: string; readonly reason?: OtherClusterReason }
  /** A file under the data directory is damaged before its tail, or a backup was truncated or modified; the message names file, offset and remedy. */
  ERR_SKEIN_CORRUPT: { readonly file: string; readonly offset?: number }
  /** A disk, or the target of a backup, has failed or rejected a request. If it is a peer's own disk, the peer stops because it cannot guarantee durability. */
  ERR_SKEIN_STORAGE: { readonly file: string; readonly syscall?: string }
  /** The cluster rejected the join token; `part` is what is wrong with it: revoked, role or secret. */
  ERR_SKEIN_BAD_JOIN_SECRET: { readonly address?: string; readonly part?: 'revoked' | 'role' | 'secret' }
  /** The access key is no longer valid, or the cluster does not know it. An admin can create another. */
  ERR_SKEIN_BAD_ACCESS_KEY: { readonly reason: 'revoked' | 'expired' | 'unknown' }
  /** The join string or access key is not of the form `skein://TOKEN@host:port[,host:port]`. */
  ERR_SKEIN_BAD_JOIN_STRING: { readonly part: string }
  /** The certificate of either side of a connection was rejected. */
  ERR_SKEIN_BAD_CERTIFICATE: {
    readonly reason: 'malformed' | 'expired' | 'not-yet-valid' | 'unknown-root' | 'retired-root' | 'wrong-role' | 'missing'
  }
  /** The keys in the data directory, or a backup, are encrypted with a passphrase: provide it, or `skein unlock` the keys. */
  ERR_SKEIN_LOCKED: { readonly dir: string; readonly tried: boolean }
  /** The two sides have no wire protocol version in common; upgrade the older one. */
  ERR_SKEIN_WIRE_VERSION: { readonly ours: number; readonly theirs: number }
  /** The caller's role may not do this. */
  ERR_SKEIN_FORBIDDEN: { readonly role: string; readonly verb: string }
  /** The change would take a namespace over a quota, or the quota below its use. Nothing was changed. The cluster's admin sets quotas. */
  ERR_SKEIN_OVER_QUOTA: {
    readonly namespace: string
    readonly quota: string
    readonly limit: number
    readonly used: number
    readonly more: number
    readonly subject: string
  }
  /** The namespace may not use these settings, hosts or ports until the cluster's admin allows them. `path` identifies the first such setting. */
  ERR_SKEIN_NOT_ALLOWED: {
    readonly namespace: string
    readonly path: string
    readonly problems: readonly { readonly path: string; readonly why: string }[]
  }
  /** The node was removed from the cluster and may not come back under its id. `forgotten`: it had stayed away for a day. */
  ERR_SKEIN_REMOVED: { readonly node: string; readonly forgotten?: true }
  /** Bytes from a peer or a disk do not decode; `path` says where. */
  ERR_SKEIN_BAD_MESSAGE: { readonly path: string }
  /** A message, value or entry exceeds its size limit. */
  ERR_SKEIN_TOO_LARGE: { readonly what: string; readonly size: number; readonly limit: number }
  /** The remote peer does not support this method. */
  ERR_SKEIN_UNKNOWN_METHOD: { readonly method: string }
  /** The worker's session is unknown or expired; register again. */
  ERR_SKEIN_SESSION_INVALID: { readonly node: string }
  /** The process could not renew its lease, so it has lost its locks, singletons and running cron jobs. This is the `reason` of their signals. */
  ERR_SKEIN_LEASE_LOST: { readonly leaseMs: number }
  /** An app's state machine failed in `step`. With `apply` and `result`, the command is in the log. `code` is that of the app's error. */
  ERR_SKEIN_MACHINE_FAILED: {
    readonly machine: string
    readonly step: 'encode' | 'decode' | 'apply' | 'query' | 'result' | 'snapshot' | 'restore' | 'replay'
    readonly code?: string
  }
  /** The awaited job is a dead-letter job (state `dead`): it used up its attempts, threw a `FinalError`, or kept losing its worker. The message has its last error. */
  ERR_SKEIN_JOB_FAILED: { readonly queue: string; readonly id: string }
  /** The awaited job was cancelled. As the reason of a handler's signal: its job was cancelled or replaced. */
  ERR_SKEIN_JOB_CANCELLED: { readonly queue: string; readonly id: string }
  /** No driver of this name on the peer. */
  ERR_SKEIN_NO_DRIVER: { readonly driver: string; readonly available: readonly string[] }
  /** The driver could not prepare or start the task: the task becomes `rejected` or `failed` with this reason. */
  ERR_SKEIN_TASK_REJECTED: { readonly task: string }
  /** A rollout failed, and the service runs its last good version again; `lines` has the failed task's last log lines. */
  ERR_SKEIN_ROLLED_BACK: { readonly task: unknown; readonly reason: string; readonly lines: readonly string[] }
  /** A rollout or rollback is paused, after a failure or on request; or the manual canary of `canaryOf` waits for its promotion. */
  ERR_SKEIN_UPDATE_PAUSED: {
    readonly task: unknown
    readonly reason: string
    readonly lines: readonly string[]
    readonly canaryOf?: string
  }
  /** Slots used up their restart attempts; `task` is the failing one. */
  ERR_SKEIN_TASKS_EXHAUSTED: { readonly task: unknown }
  /** The wait timed out because a task is not running or a process has not exited. The change is not undone. */
  ERR_SKEIN_NOT_CONVERGED: { readonly service: string; readonly running: number; readonly desired: number }
  /** A server cannot be used, or a step on it has failed. `reason` is a machine-readable code, such as `changed-host-key`, `sudo`, `port` or `disk`. */
  ERR_SKEIN_SERVER: { readonly target: string; readonly reason: string }
  /** skein's files were replaced, as by `npm install`, while the process ran. Its tasks keep running. Restart the process. */
  ERR_SKEIN_REPLACED: Record<string, never>
  /** A Raft configuration change would be unsafe or is already under way. */
  ERR_SKEIN_CONF_CHANGE: { readonly what: string; readonly reason?: ConfChangeReason }
  /** The error happened on the other end and has no code of its own. */
  ERR_SKEIN_REMOTE: { readonly method: string }
}

/** The `detail.reason` of ERR_SKEIN_PRECONDITION. Later releases may add reasons. */
export type PreconditionReason =
  | 'starting'
  | 'in-progress'
  | 'interrupted'
  | 'changed'
  | 'held'
  | 'build-limit'
  | 'task-not-running'
  | 'machine-not-ready'
  | 'name-held'
  | 'upgrade-required'
  | 'unsupported'
  | 'misconfigured'
  | 'not-applicable'
  | 'superseded'
  | 'service-stopped'
  | 'in-use'
  | 'not-empty'
  | 'quorum-at-risk'
  | 'availability-at-risk'
  | 'stranded'
  | 'data-left'
  | 'no-capacity'
  | 'variable-unset'
  | 'node-active'
  | 'node-unavailable'
  | 'node-not-removed'
  | 'no-rollout'
  | 'no-rollback'
  | 'access-rules'
  | 'build-failed'
  | 'engine-failed'
  | 'image-unavailable'
  | 'wrong-platform'
  | 'credentials-rejected'
  | 'data-unavailable'
  | 'data-would-be-hidden'
  | 'transfer-refused'
  | 'transfer-failed'
  | 'backup-incomplete'
  | 'certificate-failed'
  | 'webhook-failed'
  | 'task-access-failed'
  | 'machine-unavailable'
  | 'wrong-value'
  | 'commit-refused'
  | 'result-lost'

/** The `detail.reason` of ERR_SKEIN_PORT_IN_USE. Later releases may add reasons. */
export type PortInUseReason = 'address-taken' | 'port-taken' | 'host-taken' | 'no-free-port'

/** The `detail.reason` of ERR_SKEIN_OTHER_CLUSTER. Later releases may add reasons. */
export type OtherClusterReason = 'directory' | 'peer' | 'unrecognized'

/** The `detail.reason` of ERR_SKEIN_CONF_CHANGE. Later releases may add reasons. */
export type ConfChangeReason = 'in-progress' | 'catching-up' | 'quorum-at-risk' | 'invalid'

/** The `code` of a `SkeinError`. Programs should test it, and not the message. */
export type ErrorCode = keyof ErrorDetail

/** The one error class of skein: match on `code`, never on class or message. */
export class SkeinError<Code extends ErrorCode = ErrorCode> extends Error {
  /** Always `SkeinError`. Use `code` to tell errors apart. */
  override readonly name = 'SkeinError'
  /** Says what went wrong. Match on the code, because messages may change. */
  readonly code: Code
  /** Facts for a program. The fields depend on the code. */
  readonly detail: ErrorDetail[Code]
  /** Creates an error, for example in a custom driver or a test. `options.cause` keeps the underlying error. */
  constructor(code: Code, message: string, detail: ErrorDetail[Code], options?: ErrorOptions) {
    super(message, options)
    this.code = code
    this.detail = detail
  }
}

// `instanceof` also matches the errors of another copy of skein, such as the CommonJS build. A subclass keeps the usual rule.
const mark = Symbol.for('skein.SkeinError')
Object.defineProperty(SkeinError.prototype, mark, { value: true })
Object.defineProperty(SkeinError, Symbol.hasInstance, {
  value(this: unknown, value: unknown): boolean {
    return this === SkeinError ? mark in Object(value) : Function.prototype[Symbol.hasInstance].call(this, value)
  },
})

/**
 * Tests whether a value is a skein error, optionally with a given code, and narrows its type. Unlike `instanceof`, it also works
 * when two copies of skein are loaded.
 * @throws Never.
 * @example
 * import { isSkeinError } from 'skein'
 *
 * try {
 *   await cluster.services.remove('web')
 * } catch (error) {
 *   if (!isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) throw error
 * }
 */
export function isSkeinError<Code extends ErrorCode = ErrorCode>(error: unknown, code?: Code): error is SkeinError<Code> {
  // `errors.filter(isSkeinError)` passes an index.
  if (typeof code !== 'string') return error instanceof SkeinError
  return error instanceof Error && 'code' in error && error.code === code
}

/** As `isSkeinError`, for any of several codes. */
export function isOneOf(error: unknown, codes: readonly ErrorCode[]): boolean {
  return codes.some((code) => isSkeinError(error, code))
}

/** Unlike `instanceof`, also true for Node's own errors when skein runs in a `vm` context, as under Jest. */
export function isError(value: unknown): value is Error {
  return value instanceof Error || ['[object Error]', '[object DOMException]'].includes(Object.prototype.toString.call(value))
}

/** The message of any thrown value. Never throws. */
export function messageOf(error: unknown): string {
  try {
    return String(isError(error) ? error.message : error)
  } catch {
    return 'a value without a text' // such as an object without a prototype
  }
}

/** The `code` of any thrown error, such as `ENOENT`. */
export function codeOf(error: unknown): unknown {
  return isError(error) && 'code' in error ? error.code : undefined
}

/** The error of a batch that is written in parts. A part's own error would suggest that nothing has changed. */
export function batchError(call: string, done: number, total: number, error: unknown): unknown {
  if (done === 0 || !isSkeinError(error)) return error
  const message = `${call}: the first ${done} of ${total} items were applied, then the next part failed: ${error.message}`
  return new SkeinError(error.code, message, error.detail, { cause: error.cause })
}

export function unexpectedOption(option: string, got: unknown, expected: string): SkeinError<'ERR_SKEIN_INVALID_OPTION'> {
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `${option}: expected ${expected}, got ${messageOf(got)}`, { option, got })
}

/** @param what The call or the wait that was given up. */
export function abortedError(what: string, message: string, cause?: unknown): SkeinError<'ERR_SKEIN_ABORTED'> {
  return new SkeinError('ERR_SKEIN_ABORTED', message, { what }, cause === undefined ? undefined : { cause })
}
