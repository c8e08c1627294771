/**
 * The control API server that every manager runs. Calls arrive here after authorisation and validation. It runs their handlers on
 * the leader, retries them across leader changes, and applies namespace scoping, auditing and redaction. A method's traits
 * (`traitsOf`) declare whether it reads or writes, and whether a stale response is allowed.
 */
import { abortedError, isSkeinError, SkeinError } from '../../../base/errors.js'
import { pause } from '../../../base/pause.js'
import { retry, retryClassOf } from '../../../base/retry.js'
import { setImmediate } from '../../../base/timers.js'
import { isStalled } from '../../../model/nodes/stalled-disk.js'
import { defaultNamespace, type Visibility } from '../../../model/tenants/namespace.js'
import type { CallHead, StreamHead } from '../../../protocol/contract/call.js'
import { busyPauseMs } from '../../../protocol/contract/call.js'
import type { AnyMethod } from '../../../protocol/contract/control.js'
import {
  type ControlCaller,
  type MethodParams,
  type MethodResult,
  type StreamMethod,
  traitsOf,
  type UnaryMethod,
  unknownOutcome,
} from '../../../protocol/contract/control.js'
import { fingerprintsOf } from '../../../protocol/contract/fingerprint.js'
import { confinedNamespaceOf, type Principal } from '../../../protocol/contract/principal.js'
import type { Status } from '../../../protocol/contract/status.js'
import { rejectionOfKey } from '../../../protocol/store/resources/access-key/queries.js'
import { findNamespace } from '../../../protocol/store/resources/namespace/queries.js'
import { Auditor } from '../audit/auditor.js'
import { LeaderAbsence } from '../replica/leader-absence.js'
import type { ControlDeps } from './deps.js'
import { askLeader, FollowerReads } from './follower-reads.js'
import { Forwarder } from './forwarder.js'
import { coreHandlers, type FeatureHandlers } from './handler-table.js'
import type { CallContext, FollowerRead, Handlers, StreamContext } from './handlers.js'
import { redactionOf } from './redact.js'
import { requestIdIn, visibilityOf } from './visibility.js'
import { whileLed } from './while-led.js'

/** The longest wait between two attempts of a call after the leader was lost. */
const retryMs = 100

/** Ends an attempt for which no leader is known. Callers never see this error. */
const noLeader = new SkeinError('ERR_SKEIN_NOT_LEADER', 'no leader is known', { leader: undefined })

/**
 * Routes the calls that have passed the API gate, according to their declarations. The leader runs the handler, and a follower
 * forwards to the leader, except for reads of keys. Without a quorum, some reads are answered from the local tables and marked stale. Other calls then
 * fail with ERR_SKEIN_NO_QUORUM after a few election timeouts.
 */
export class ControlServer implements ControlCaller {
  readonly audit: Auditor
  readonly forwarder: Forwarder
  readonly #deps: ControlDeps
  readonly #handlers: Handlers<AnyMethod>
  readonly #followerReads: FollowerReads
  #lists: Promise<void> = Promise.resolve()
  readonly #absence: LeaderAbsence

  constructor(deps: ControlDeps, ofFeatures: FeatureHandlers) {
    this.#deps = deps
    this.forwarder = new Forwarder(deps)
    this.#followerReads = new FollowerReads(deps)
    // A follower with a stalled disk applies no entries, so its watches would deliver nothing. Treat that like having no leader.
    const isLed = (): boolean => deps.leaderNode() !== undefined && (deps.leading() || !isStalled(deps.load(deps.node)))
    this.#absence = new LeaderAbsence(deps.clock, deps.leaderWaitMs, isLed)
    this.#handlers = { ...coreHandlers(deps), ...ofFeatures }
    this.audit = new Auditor({ clock: deps.clock, logger: deps.logger, control: this, view: () => deps.store.view() })
  }

  async call<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    // When this manager may respond from its own tables: `always`, `ifAsked` (the caller passes `stale`), or `marked` (only
    // without a quorum, and the response says so).
    const { stale } = traitsOf(method)
    const wantsOwn = stale === 'ifAsked' && 'stale' in params && params.stale && !this.#deps.isStopped()
    if (stale === 'always' || wantsOwn) return await this.#handle(method, params, head)
    try {
      return await this.#callLeader(method, params, head)
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_BUSY')) await pause(this.#deps.clock, busyPauseMs)
      if (!isSkeinError(error, 'ERR_SKEIN_NO_QUORUM') || stale !== 'marked') throw error
      return await this.#stale(method, params, head).catch((absent: unknown) => {
        // An error cannot be marked as stale, and the object may exist in log entries that this manager lacks. Report the lost
        // quorum instead.
        throw isSkeinError(absent, 'ERR_SKEIN_NOT_FOUND') ? error : absent
      })
    }
  }

  /** Retries across leader changes, until the deadline or until there has been no leader for `leaderWaitMs`. */
  #callLeader<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    const { clock, leaderWaitMs } = this.#deps
    const endMs = clock.now() + head.deadlineMs
    let giveUpMs = Math.min(endMs, clock.now() + leaderWaitMs)
    let lastError: unknown
    const checkActive = (): void => {
      if (head.signal?.aborted) throw abortedError(method, `${method} was aborted by its caller`)
      if (this.#deps.isStopped()) throw this.#stopped(method, lastError)
    }
    let requestedAtMs = 0
    const attempt = () => {
      requestedAtMs = clock.now()
      const rest = { ...head, deadlineMs: Math.max(1, endMs - requestedAtMs) }
      return this.#mayReadHere(method) ? this.#readHere(method, params, rest) : this.#route(method, params, rest)
    }
    checkActive()
    return retry(attempt, async (error) => {
      // `unknown`: the attempt may have been executed. `refused`: it was rejected before any write. Undefined: the error is
      // final.
      const kind = retryClassOf(error)
      // The leader cannot recognise a repeat of an `isSentOnce` method, so it is not retried.
      if (kind === 'unknown' && 'isSentOnce' in traitsOf(method)) throw outcomeUnknown(method, head, error)
      // If an earlier attempt may have been executed, a later rejection does not settle the outcome.
      if (kind === 'refused' && mayHaveBeenWritten(method, lastError)) throw outcomeUnknown(method, head, lastError)
      if (kind === 'refused' || kind === undefined) throw error
      if (error !== noLeader && retryClassOf(lastError) !== 'unknown') lastError = error
      // There was a leader until now, so the wait for the next leader starts here.
      if (kind === 'unknown') giveUpMs = Math.min(endMs, Math.max(giveUpMs, clock.now() + leaderWaitMs))
      // Time that a leader spent on the call before it stepped down does not count as waiting for a leader.
      if (isSkeinError(error, 'ERR_SKEIN_NOT_LEADER')) giveUpMs = Math.min(endMs, giveUpMs + clock.now() - requestedAtMs)
      if (clock.now() >= giveUpMs) {
        if (mayHaveBeenWritten(method, lastError)) throw outcomeUnknown(method, head, lastError)
        throw withoutLeader(method, this.#deps.status().quorum, lastError)
      }
      await this.#deps.leaderChange(Math.min(retryMs, Math.max(1, giveUpMs - clock.now())), head.signal)
      // A slow leader may use the caller's whole deadline. The call ends early only if there is no leader.
      if (this.#deps.leading()) giveUpMs = endMs
      checkActive()
    })
  }

  #route<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    if (this.#deps.leading()) return this.carryOut(method, params, head)
    const leader = this.#deps.leaderNode()
    if (leader === undefined || leader === this.#deps.node) throw noLeader
    return this.forwarder.call(leader, method, params, head)
  }

  #mayReadHere(method: UnaryMethod): boolean {
    if (!('isOnFollowers' in traitsOf(method))) return false
    const leader = this.#deps.leaderNode()
    return leader !== undefined && leader !== this.#deps.node && this.#followerReads.areWorthTrying
  }

  async #readHere<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    const { clock } = this.#deps
    const endMs = clock.now() + head.deadlineMs
    const onFollower = await this.#followerReads.confirm(method, head)
    try {
      if (onFollower !== undefined) return await this.#handle(method, params, head, onFollower)
    } catch (error) {
      if (error !== askLeader) throw error
    }
    return await this.#route(method, params, { ...head, deadlineMs: Math.max(1, endMs - clock.now()) })
  }

  /** The error for a call on a stopped manager. The caller may retry on another manager with the same request id. */
  #stopped(method: UnaryMethod, lastError: unknown): SkeinError {
    if (!mayHaveBeenWritten(method, lastError))
      return new SkeinError('ERR_SKEIN_STOPPED', `${method}: this peer has stopped`, { what: 'peer' })
    const { node } = this.#deps.status()
    const message = `${method}: this peer stopped being a manager before the response arrived; it may have happened`
    return new SkeinError('ERR_SKEIN_LINK_LOST', message, { node }, { cause: lastError })
  }

  /** Executes a method on this manager, which must be the leader. @throws {SkeinError} ERR_SKEIN_NOT_LEADER */
  async carryOut<M extends UnaryMethod>(
    method: M,
    params: MethodParams<M>,
    head: CallHead & Pick<CallContext, 'amend'>,
  ): Promise<MethodResult<M>> {
    if (traitsOf(method).stale === 'always') return await this.#handle(method, params, head)
    if (!this.#deps.leading()) {
      const leader = this.#deps.leaderNode()
      throw new SkeinError('ERR_SKEIN_NOT_LEADER', `this manager is not the leader; ask ${leader ?? 'again later'}`, { leader })
    }
    const traits = traitsOf(method)
    if (traits.effect === 'read') {
      await this.#deps.linearizable(Math.min(head.deadlineMs, this.#deps.leaderWaitMs), head.witness)
      if (traits.isList) await this.#awaitListTick()
    } else this.#requireQuorum(method)
    return await this.#handle(method, params, head)
  }

  #handle<M extends UnaryMethod>(
    method: M,
    params: MethodParams<M>,
    head: CallHead,
    onFollower?: FollowerRead,
  ): Promise<MethodResult<M>> {
    const { reloading } = this.#deps.store
    if (reloading !== undefined && traitsOf(method).stale !== 'always')
      return reloading.then(() => this.#handle(method, params, head, onFollower))
    const unredacted = this.#handlers[method] as (params: MethodParams<M>, context: CallContext) => Promise<MethodResult<M>>
    const principal = head.principal ?? { role: 'manager', node: head.by }
    const redact = this.#checkAccessKey(method, principal)
    const handler: typeof unredacted = redact === undefined ? unredacted : (...call) => unredacted(...call).then(redact)
    const visibility = visibilityOf(principal, head.namespace, method)
    const audit = this.audit.entryOfChange(method, params, { principal, namespace: visibility.namespace })
    const isClusterWide = visibility.seesAll ?? (head.namespace === undefined && confinedNamespaceOf(principal) === undefined)
    // Digests of the method and its target, by which the store rejects a request id that is reused for another call.
    const fingerprints = fingerprintsOf(method, params)
    // A literal that begins with a spread and adds keys gets a new hidden class each time on Node 20.
    const context = Object.assign({}, head, visibility, { principal, audit, isClusterWide, fingerprints, onFollower })
    const handle = (own: CallContext) =>
      this.audit.before(method, params, own)?.then(() => handler(params, own)) ?? handler(params, own)
    if (visibility.namespace === defaultNamespace || traitsOf(method).stale === 'always') return handle(context)
    // The cluster's admin may still ask about a removed namespace, as long as the audit trail has an entry for it.
    if ('outlivesNamespace' in traitsOf(method) && confinedNamespaceOf(principal) === undefined) {
      const [entry] = this.#deps.store.view().audit.after(0, visibility.namespace)
      if (entry !== undefined) return handle(context)
    }
    return this.#handleInNamespace(method, head, visibility, (requestId) => handle({ ...context, requestId }))
  }

  /**
   * Checks an access key again where the handler runs, because a follower may not know of a revocation yet.
   * @returns The function that redacts responses for this caller, if any.
   * @throws {SkeinError} ERR_SKEIN_BAD_ACCESS_KEY
   */
  #checkAccessKey<M extends AnyMethod>(
    method: M,
    principal: Principal,
  ): ((response: MethodResult<M>) => MethodResult<M>) | undefined {
    const { store, clock } = this.#deps
    const rejection = principal.key && rejectionOfKey(store.view(), principal.key.id, clock.wallMs())
    // Accept an unknown key: the forwarding follower has verified it, and a new leader may not have applied its record yet.
    if (rejection !== undefined && rejection.detail.reason !== 'unknown') throw rejection
    return redactionOf(method, principal, () => store.view())
  }

  async #handleInNamespace<T>(
    method: UnaryMethod,
    head: CallHead,
    { namespace }: Visibility,
    handle: (requestId: string) => Promise<T>,
  ): Promise<T> {
    if (this.#deps.store.view().namespace(namespace) === undefined) await this.#awaitNamespace(namespace)
    try {
      return await handle(requestIdIn(this.#deps.store.view(), namespace, head.requestId))
    } catch (error) {
      // The handler's error names the namespace-scoped request id, but the caller needs its own id to retry.
      throw isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN') ? unknownOutcome(method, head.requestId, error) : error
    }
  }

  /** This manager's tables may lack a namespace that was just created. @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
  async #awaitNamespace(namespace: string): Promise<void> {
    await this.#deps.linearizable(this.#deps.leaderWaitMs)
    findNamespace(this.#deps.store.view(), namespace)
  }

  /** Serves one list per event loop turn. One Raft round can release hundreds of reads, which would delay heartbeats. */
  async #awaitListTick(): Promise<void> {
    this.#lists = this.#lists.then(() => setImmediate())
    await this.#lists
  }

  stream<M extends StreamMethod>(
    method: M,
    params: MethodParams<M>,
    signal: AbortSignal | undefined,
    head: StreamHead = {},
  ): AsyncIterable<MethodResult<M>> {
    const { leading, leaderNode, node } = this.#deps
    const leader = traitsOf(method).servedBy === 'leader' && !leading() ? leaderNode() : undefined
    if (leader === undefined || leader === node) return this.carryOutStream(method, params, signal, head)
    return this.#deps.forwardStream(leader, method, params, signal, head)
  }

  /** Like `stream`, for remote callers. A stream that another manager could continue ends after a few elections without a leader. */
  streamWhileLed<M extends StreamMethod>(
    method: M,
    params: MethodParams<M>,
    signal: AbortSignal | undefined,
    head: StreamHead = {},
  ): AsyncIterable<MethodResult<M>> {
    const { servedBy, cursor } = traitsOf(method)
    if (servedBy === 'leader' || cursor === undefined) return this.stream(method, params, signal, head)
    return whileLed(this.#absence, signal, (led) => this.carryOutStream(method, params, led, head))
  }

  async *carryOutStream<M extends StreamMethod>(
    method: M,
    params: MethodParams<M>,
    signal: AbortSignal | undefined,
    head: StreamHead = {},
  ): AsyncIterable<MethodResult<M>> {
    const handler = this.#handlers[method] as (params: MethodParams<M>, context: StreamContext) => AsyncIterable<MethodResult<M>>
    const { principal = { role: 'manager' } } = head
    const visibility = visibilityOf(principal, head.namespace, method)
    const { namespace } = visibility
    if (namespace !== defaultNamespace && this.#deps.store.view().namespace(namespace) === undefined)
      await this.#awaitNamespace(namespace)
    const context = { ...visibility, signal, principal }
    const redact = this.#checkAccessKey(method, principal)
    await this.audit.before(method, params, context)
    if (redact === undefined) return yield* handler(params, context)
    for await (const item of handler(params, context)) yield redact(item)
  }

  /** A leader that has lost its majority refuses writes at once. Proposing them would leave their outcome unknown. */
  #requireQuorum(method: UnaryMethod): void {
    const { voters, reachable } = this.#deps.quorum()
    if (reachable > voters / 2) return
    throw new SkeinError(
      'ERR_SKEIN_NO_QUORUM',
      `${method} refused: only ${reachable} of ${voters} managers respond. Bring managers back`,
      {
        voters,
        reachable,
      },
    )
  }

  /** Responds from this manager's own tables and marks the response as stale. */
  async #stale<M extends UnaryMethod>(method: M, params: MethodParams<M>, head: CallHead): Promise<MethodResult<M>> {
    // The wait for a leader may have used up the caller's deadline.
    const response = await this.#handle(method, params, { ...head, deadlineMs: this.#deps.leaderWaitMs })
    return { ...(response as object), stale: true } as MethodResult<M>
  }
}

/** True if an attempt left the outcome of a write unknown. Always false for a read. */
function mayHaveBeenWritten(method: UnaryMethod, lastError: unknown): boolean {
  return traitsOf(method).effect === 'write' && retryClassOf(lastError) === 'unknown'
}

function outcomeUnknown(method: UnaryMethod, { requestId }: CallHead, cause: unknown): SkeinError<'ERR_SKEIN_OUTCOME_UNKNOWN'> {
  return unknownOutcome(method, requestId, cause, 'the leader went away before it responded')
}

/** The error when no leader was found in time. Either too few managers are up, or this manager cannot reach the leader. */
function withoutLeader(
  method: UnaryMethod,
  { voters, reachable }: Status['quorum'],
  cause: unknown,
): SkeinError<'ERR_SKEIN_NO_QUORUM'> {
  const needed = Math.floor(voters / 2) + 1
  const reason =
    reachable < needed
      ? `the quorum is lost; ${reachable} of ${voters} managers reachable, ${needed} needed. Bring managers back, or if they are lost for good, run skein raft recover DIR`
      : `this manager knows no leader, though ${reachable} of ${voters} managers seem reachable: it may be cut off, or an election is in progress. Ask another manager, or try again`
  return new SkeinError('ERR_SKEIN_NO_QUORUM', `${method} refused: ${reason}`, { voters, reachable }, { cause })
}
