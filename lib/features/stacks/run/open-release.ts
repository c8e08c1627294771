/**
 * A deploy's handle on its release, the entry that it adds to the stack's history. The client uses it first, and the leader after
 * submission.
 *
 * While a deploy writes, it holds an expiring claim on the stack, and other deploys wait. Each write also carries the deploy's
 * sequence number, `place`, as a fencing token. Once a later deploy has written, it has "overtaken" this one, whose writes are
 * then rejected.
 */

import { isOneOf, isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { isPromotionError } from '../../../control/client/follow/canary-wait.js'
import { timeoutCodes } from '../../../control/client/waiting/goals.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { truncateEventText } from '../../../model/event.js'
import type { Note } from '../../../model/stacks/note.js'
import { claimMs, type Release, type ReleaseStage } from '../../../model/stacks/release.js'
import { storedWarnings } from '../../../model/stacks/release-warnings.js'
import type { Call } from '../../../protocol/contract/call.js'
import { withFence } from '../../../protocol/contract/call-options.js'
import type { MethodParams } from '../../../protocol/contract/control.js'
import { releasesOver } from '../releases.js'

/** The last report has its own deadline, because that of the deploy may be used up. An aborted caller waits for it. */
const lastReportWithinMs = 800

/** A deploy of a stack, which has read the store at the version `since`. */
type Attempt = Pick<MethodParams<'releases.begin'>, 'stack' | 'since' | 'place'>
type Report = Omit<MethodParams<'releases.report'>, 'stack' | 'id'>

export class OpenRelease {
  /** Undefined for a deploy that changes nothing. */
  number: number | undefined
  readonly #flow: Workflow
  readonly #attempt: Attempt
  readonly #ref: { readonly stack: string; readonly id: string } | undefined
  /** `writing` holds the claim. `partial` has released it with more to write, and `written` has written everything. */
  #stage: ReleaseStage = 'writing'
  #claimedAtMs: number
  #hasEnded = false
  #warningCount = 0

  /** @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if another deploy of the stack has written since it was read */
  static async begin(flow: Workflow, params: MethodParams<'releases.begin'>): Promise<OpenRelease> {
    const begun = await releasesOver(flow.calls).begin(params, flow.call)
    return new OpenRelease(flow, params, begun)
  }

  /** The leader's handle on a submitted release. @param nowMs By the store's clock. */
  static resume(flow: Workflow, record: Release, place: number, nowMs: number): OpenRelease {
    const release = new OpenRelease(flow, { stack: record.stack, since: record.version, place }, record)
    release.#stage = record.stage
    release.#claimedAtMs -= nowMs - record.stageAtMs
    return release
  }

  constructor(flow: Workflow, attempt: Attempt, begun?: { readonly id: string; readonly number: number }) {
    this.number = begun?.number
    this.#flow = flow
    this.#attempt = attempt
    this.#ref = begun && { stack: attempt.stack, id: begun.id }
    this.#claimedAtMs = flow.clock.wallMs()
  }

  /**
   * Identifies the release in a submission to the leader. Undefined if no release was opened, or the deploy has no sequence
   * number.
   */
  get ticket(): { readonly stack: string; readonly id: string; readonly place: number } | undefined {
    const { place } = this.#attempt
    return this.#ref === undefined || place === undefined ? undefined : { ...this.#ref, place }
  }

  /** From now on the leader reports on the release. */
  handOver(): void {
    this.#hasEnded = true
  }

  /**
   * Tells the leader how the last wait for a submitted release has ended, so that it judges the release now. Never rejects.
   * @param error Absent if the services have converged.
   */
  async askForVerdict(error?: unknown): Promise<void> {
    if (error === undefined) await this.#report({ stage: 'written', outcome: 'succeeded' })
    else if (!hasGivenUp(error)) await this.#report(this.#failureOf(error))
  }

  /**
   * Takes or renews the claim if necessary, and returns the call options for a write.
   * @param handover A service that the write stops, and its successors. Their capacity on the nodes stays reserved for them.
   * @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if a later deploy or a removal has taken over
   */
  async claim(call = this.#flow.call, handover?: readonly string[]): Promise<Call> {
    const [{ calls, clock }, { place }] = [this.#flow, this.#attempt]
    // Use wall time: the claim also ages while the app blocks the event loop, which `clock.now()` may not count.
    const requestedAtMs = clock.wallMs()
    if (this.#ref !== undefined && (this.#stage !== 'writing' || Math.abs(requestedAtMs - this.#claimedAtMs) >= claimMs / 3)) {
      const report = { ...this.#ref, stage: 'writing', ...(place !== undefined && { place }) } as const
      // The wait must outlast the claim of a deploy that has died.
      this.number = (await releasesOver(calls).report(report, { deadlineMs: 3 * claimMs, ...call })) ?? this.number
      this.#claimedAtMs = requestedAtMs
      this.#stage = 'writing'
    }
    return this.fenced(call, handover)
  }

  /** Adds the fencing token to call options, without claiming the stack. */
  fenced(call: Call, handover?: readonly string[]): Call {
    const { stack, place } = this.#attempt
    return withFence(
      call,
      place === undefined
        ? undefined
        : { stack, place, ...(this.#ref && { release: this.#ref.id }), ...(handover && { handover }) },
    )
  }

  /** The options for a write that changes no spec. It is refused once the deploy is overtaken, but overtakes nobody. */
  get aside(): Call {
    const { stack, place } = this.#attempt
    return withFence(this.#flow.call, place === undefined ? undefined : { stack, place })
  }

  /** Overtakes the earlier deploys. @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if another deploy has written meanwhile */
  async succeedUnchanged(): Promise<void> {
    await this.#leave({ isUnchanged: true })
  }

  /** The error that names another deploy which has written meanwhile. Never rejects. */
  async conflict(): Promise<unknown> {
    return await this.#leave({ isUnchanged: false }).catch((error: unknown) =>
      isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT') ? error : undefined,
    )
  }

  /** A write was so slow that another deploy has claimed the stack meanwhile, without overtaking this one. */
  isDisplacedBy(error: unknown): boolean {
    const { stack, place } = this.#attempt
    if (place === undefined || !isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) return false
    return error.detail.overtakenBy === undefined && (error.detail.current as { id?: string } | undefined)?.id === stack
  }

  async #leave(o: { readonly isUnchanged: boolean }): Promise<void> {
    const { stack, since, place } = this.#attempt
    if (place !== undefined) await releasesOver(this.#flow.calls).leave({ stack, since, place, ...o }, this.#lastCall)
  }

  /** Releases the claim. Call it before a long wait, so that a deploy with a fix need not wait for a rollout that hangs. */
  async rest(stage: Exclude<ReleaseStage, 'writing'>): Promise<void> {
    if (this.#ref === undefined || this.#stage !== 'writing') return
    try {
      await releasesOver(this.#flow.calls).report({ ...this.#ref, stage }, this.#flow.call)
      this.#stage = stage
    } catch {
      // Ignored, because the wait must survive a loss of quorum. The final report makes up for this one.
    }
  }

  /** @param hasConverged False after a deploy that did not wait. The cluster then evaluates the release. */
  async finish(hasConverged: boolean): Promise<void> {
    if (hasConverged || this.#stage === 'writing')
      await this.#end({ stage: 'written', ...(hasConverged && { outcome: 'succeeded' }) })
  }

  async fail(error: unknown): Promise<void> {
    // The cluster continues to roll out what was written, whether or not the caller waits.
    if (!this.#hasEnded && !(hasGivenUp(error) && this.#stage === 'written')) await this.#end(this.#failureOf(error))
  }

  #failureOf(error: unknown): Report {
    const isAborted = isSkeinError(error, 'ERR_SKEIN_ABORTED')
    const outcome = isAborted ? 'interrupted' : isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT') ? 'superseded' : 'failed'
    const [firstLine = ''] = messageOf(error).split('\n', 1)
    const ofError = outcome === 'failed' && error instanceof SkeinError && { code: error.code }
    return { stage: 'partial', outcome, reason: isAborted ? '' : truncateEventText(firstLine), ...ofError }
  }

  /** Stores the warnings that are new since the last call. Never rejects, because the caller has them in its result. */
  async warn(warnings: readonly Note[]): Promise<void> {
    if (this.#ref === undefined || warnings.length === this.#warningCount) return
    this.#warningCount = warnings.length
    const stored = storedWarnings(warnings)
    await releasesOver(this.#flow.calls)
      .warn({ ...this.#ref, warnings: [...stored.warnings], omitted: stored.omitted }, this.#lastCall)
      .catch(() => undefined)
  }

  async #end(report: Report): Promise<void> {
    if (this.#hasEnded) return
    this.#hasEnded = true
    await this.#report(report)
  }

  /** Never rejects. Without this report, the cluster evaluates the release by its services. */
  async #report(report: Report): Promise<void> {
    if (this.#ref === undefined) return
    await releasesOver(this.#flow.calls)
      .report({ ...this.#ref, ...report }, this.#lastCall)
      .catch(() => undefined)
  }

  get #lastCall(): Call {
    const { call, remainingMs = lastReportWithinMs } = this.#flow
    return remainingMs >= lastReportWithinMs && !call.signal?.aborted ? call : { deadlineMs: lastReportWithinMs }
  }
}

/** True if the error says only that the caller has stopped waiting. */
function hasGivenUp(error: unknown): boolean {
  return isSkeinError(error, 'ERR_SKEIN_ABORTED') || isOneOf(error, timeoutCodes) || isPromotionError(error)
}
