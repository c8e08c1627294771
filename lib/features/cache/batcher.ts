/**
 * Sends the cache operations of one peer or client, in one namespace, to the leader. Only one batch is in flight at a time, which
 * preserves their order.
 *
 * Each response carries a pass: a single-use token for the next batch. The leader applies a `set` only with a pass that is recent
 * enough, so a delayed request cannot write after its deadline.
 */

import { nanoid } from 'nanoid'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import { setImmediate } from '../../base/timers.js'
import { sumBy } from '../../base/values/sum.js'
import {
  batchBytes,
  batchOpsMax,
  type CacheBatch,
  type CacheOp,
  type CacheResult,
  type CacheResults,
  isScan,
} from '../../model/apps/cache.js'
import { busyPauseMs } from '../../protocol/contract/call.js'
import { callClockOf, type HolderDeps } from '../coordination/deps.js'

export type BatcherDeps = Pick<HolderDeps, 'caller' | 'clock' | 'callClock' | 'busy'>

export interface CallLimits {
  readonly requestId: string
  readonly deadlineMs: number
  readonly endMs: number
  /**
   * If true, the operation resolves as a cache miss as soon as the leader is unresponsive. Has no effect on one that cannot miss.
   */
  readonly isHasty: boolean
  readonly signal: AbortSignal | undefined
}

interface PendingOp {
  readonly op: CacheOp
  readonly limits: CallLimits
  readonly resolve: (result: CacheResult) => void
  readonly reject: (error: unknown) => void
  /** The tick at which it was submitted. */
  readonly tick: number
  isSettled: boolean
  /** An attempt may have reached the leader, and has not been answered. */
  isInDoubt: boolean
}

/**
 * The time without a response is counted in timer ticks, so that an app that blocks its event loop does not mistake that for an
 * unresponsive leader.
 */
const [tickMs, silentTicksMax] = [50, 5]
const attemptMs = 5_000
const waitingMax = { ops: 100_000, bytes: 64 * 1024 * 1024 } as const

export class CacheBatcher {
  readonly clock: Clock
  readonly #deps: BatcherDeps
  #waiting: PendingOp[] = []
  #waitingBytes = 0
  #pass: { readonly id: string; readonly receivedMs: number } | undefined
  #tick = 0
  #lastResponseTick = 0
  /** Why the latest attempt failed, until one succeeds. */
  #failure: unknown
  #isDraining = false

  constructor(deps: BatcherDeps) {
    this.#deps = deps
    this.clock = callClockOf(deps)
  }

  async send<Op extends CacheOp>(op: Op, limits: CallLimits): Promise<CacheResults[Op['op']]> {
    if (this.#waiting.length >= waitingMax.ops || this.#waitingBytes + bytesOf(op) > waitingMax.bytes) {
      await pause(this.clock, busyPauseMs)
      if (mayMiss(op)) return null as CacheResults[Op['op']]
      const message = `cache: ${waitingMax.ops} calls or ${waitingMax.bytes} bytes are still unsent; await earlier calls first`
      throw new SkeinError('ERR_SKEIN_BUSY', message, { limit: 'calls' })
    }
    const result = await new Promise<CacheResult>((resolve, reject) => {
      this.#waiting.push({ op, limits, resolve, reject, tick: this.#tick, isSettled: false, isInDoubt: false })
      this.#waitingBytes += bytesOf(op)
      if (!this.#isDraining) void this.#drain()
    })
    return result as CacheResults[Op['op']]
  }

  /** Never rejects: errors go to the callers. */
  async #drain(): Promise<void> {
    this.#isDraining = true
    this.#deps.busy?.add(this)
    const cancel = this.clock.every(tickMs, () => this.#onTick())
    while (this.#waiting.length > 0) {
      await setImmediate() // the calls of one turn share a batch
      const batch = this.#nextBatch()
      if (batch.length > 0) await this.#attempt(batch)
      this.#dropSettled()
    }
    cancel()
    this.#deps.busy?.delete(this)
    this.#isDraining = false
  }

  #nextBatch(): readonly PendingOp[] {
    const batch: PendingOp[] = []
    const nowMs = this.clock.now()
    let bytes = 0
    for (const each of this.#waiting) {
      this.#settleIfExpired(each, nowMs)
      if (each.isSettled) continue
      bytes += bytesOf(each.op)
      if (batch.push(each) === batchOpsMax || bytes >= batchBytes || isScan(each.op)) break
    }
    return batch
  }

  async #attempt(batch: readonly PendingOp[]): Promise<void> {
    const [request, wereInDoubt] = [this.#requestOf(batch), batch.map(({ isInDoubt }) => isInDoubt)]
    const notRun = (each: PendingOp, at: number): void => {
      each.isInDoubt = wereInDoubt[at] === true
    }
    for (const each of batch) each.isInDoubt = true
    try {
      const { results, pass } = await this.#deps.caller.call('cache.batch', request, {
        requestId: nanoid(),
        deadlineMs: attemptMs,
      })
      this.#pass = { id: pass, receivedMs: this.clock.now() }
      this.#lastResponseTick = this.#tick
      this.#failure = undefined
      // The leader may stop early, as at a `set` without a valid pass; the rest is sent again. A `set` that was sent as a delete
      // resolves with false.
      for (const [at, each] of batch.entries()) {
        if (at >= results.length) notRun(each, at)
        else settle(each, each.op.op === request.ops[at]?.op ? (results[at] as CacheResult) : false)
      }
    } catch (error) {
      const kind = retryClassOf(error)
      const { stopping } = this.#deps.caller
      this.#failure = error
      // `unknown`: the batch may have been applied. Undefined: the error is permanent. Any other class is safe to retry.
      if (kind !== 'unknown') batch.forEach(notRun)
      if (kind === undefined || stopping?.aborted) for (const each of batch) fail(each, error)
      else await pause(this.clock, tickMs)
    }
  }

  /** The first attempt of a `set` may have been applied and then overwritten. Repeating it would bring the old value back. */
  #requestOf(batch: readonly PendingOp[]): CacheBatch {
    const ops = batch.map(({ op, isInDoubt }): CacheOp => (op.op === 'set' && isInDoubt ? { op: 'delete', key: op.key } : op))
    if (this.#pass === undefined) return { ops }
    const endMs = Math.min(...batch.filter((_, at) => ops[at]?.op === 'set').map(({ limits }) => limits.endMs))
    return { ops, pass: { id: this.#pass.id, ageMsMax: Number.isFinite(endMs) ? endMs - this.#pass.receivedMs : 0 } }
  }

  #onTick(): void {
    const nowMs = this.clock.now()
    this.#tick++
    for (const each of this.#waiting) {
      const isSilent = this.#tick - Math.max(each.tick, this.#lastResponseTick) >= silentTicksMax
      if (isSilent && each.limits.isHasty && mayMiss(each.op)) settle(each, null)
      this.#settleIfExpired(each, nowMs)
    }
    this.#dropSettled()
  }

  /** Settles an operation that has timed out or was aborted. The caller of an aborted one has already been rejected. */
  #settleIfExpired(waiting: PendingOp, nowMs: number): void {
    const { signal, endMs } = waiting.limits
    if (waiting.isSettled || (nowMs < endMs && !signal?.aborted)) return
    if (signal?.aborted || mayMiss(waiting.op)) settle(waiting, null)
    else fail(waiting, this.#timeoutError(waiting))
  }

  #timeoutError({ op: { op }, limits, isInDoubt }: PendingOp): unknown {
    const cause = this.#failure
    if (isInDoubt && op !== 'keys') {
      const message = `cache.${op}: no leader responded within ${limits.deadlineMs} ms; the old value may still be readable, so try again. That may apply it twice, which matters only if another caller writes the key in between; to order such writers, use a lock`
      return new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', message, { requestId: limits.requestId }, { cause })
    }
    if (cause !== undefined && retryClassOf(cause) !== 'unknown') return cause
    const message = `cache.${op}: no leader responded within ${limits.deadlineMs} ms; try again`
    return new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'cache', timeoutMs: limits.deadlineMs }, { cause })
  }

  #dropSettled(): void {
    this.#waiting = this.#waiting.filter(({ isSettled }) => !isSettled)
    this.#waitingBytes = sumBy(this.#waiting, ({ op }) => bytesOf(op))
  }
}

/** True for the operations that may resolve as a miss instead of failing, because dropping them leaves no stale value readable. */
function mayMiss({ op }: CacheOp): boolean {
  return op === 'get' || op === 'reserve' || op === 'fill'
}

function bytesOf(op: CacheOp): number {
  return 'value' in op ? op.value.length : 0
}

function settle(waiting: PendingOp, result: CacheResult): void {
  waiting.isSettled = true
  waiting.resolve(result)
}

function fail(waiting: PendingOp, error: unknown): void {
  waiting.isSettled = true
  waiting.reject(error)
}
