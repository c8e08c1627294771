/** The release that a deploy is making. While the deploy writes, other deploys of the stack wait. */

import { isSkeinError, messageOf } from '../../base/errors.js'
import type { Params } from '../../contract/control.js'
import { clipped } from '../../model/event.js'
import { claimMs, type ReleaseStage } from '../../model/release.js'
import { isPromotionError } from '../follow/canary-wait.js'
import { withoutHistory } from '../releases.js'
import type { Workflow } from '../workflow.js'

/** The last report has its own deadline, because that of the deploy may be used up. An aborted caller waits for it. */
const lastReportWithinMs = 800

export class OpenRelease {
  /** Undefined where the cluster keeps no releases, and for a deploy that changes nothing. All methods then do nothing. */
  readonly number: number | undefined
  readonly #flow: Workflow
  readonly #ref: { readonly stack: string; readonly id: string } | undefined
  #stage: ReleaseStage = 'writing'
  #claimedAtMs: number
  #hasEnded = false

  /** @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if another deploy of the stack has written since it was read */
  static async begin(flow: Workflow, params: Params<'releases.begin'>): Promise<OpenRelease> {
    const begun = await flow.cluster.releases.begin(params, flow.call).catch(withoutHistory)
    return new OpenRelease(flow, begun ? { stack: params.stack, ...begun } : undefined)
  }

  constructor(flow: Workflow, begun?: { readonly stack: string; readonly id: string; readonly number: number }) {
    this.number = begun?.number
    this.#flow = flow
    this.#ref = begun && { stack: begun.stack, id: begun.id }
    this.#claimedAtMs = flow.clock.now()
  }

  /** Call before each write. @throws {SkeinError} ERR_SKEIN_VERSION_CONFLICT if a later deploy or a removal has taken over */
  async claim(): Promise<void> {
    const { cluster, clock, call } = this.#flow
    if (this.#ref === undefined || (this.#stage === 'writing' && clock.now() < this.#claimedAtMs + claimMs / 3)) return
    this.#claimedAtMs = clock.now()
    await cluster.releases.report({ ...this.#ref, stage: 'writing' }, call)
    this.#stage = 'writing'
  }

  /** Call before a long wait. Lets other deploys in, so that a fix need not wait for a rollout that hangs. */
  async rest(stage: Exclude<ReleaseStage, 'writing'>): Promise<void> {
    if (this.#ref === undefined || this.#stage !== 'writing') return
    try {
      await this.#flow.cluster.releases.report({ ...this.#ref, stage }, this.#flow.call)
      this.#stage = stage
    } catch {
      // The wait outlasts a lost quorum, and the last report makes up for this one.
    }
  }

  /** @param hasConverged False after a deploy that did not wait. The cluster then judges the release. */
  async finish(hasConverged: boolean): Promise<void> {
    if (hasConverged || this.#stage === 'writing')
      await this.#end({ stage: 'written', ...(hasConverged && { outcome: 'succeeded' }) })
  }

  async fail(error: unknown): Promise<void> {
    const isAborted = isSkeinError(error, 'ERR_SKEIN_ABORTED')
    // The cluster goes on with what was written.
    if ((isAborted || isPromotionError(error)) && this.#stage === 'written') return
    const outcome = isAborted ? 'interrupted' : isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT') ? 'superseded' : 'failed'
    const [firstLine = ''] = messageOf(error).split('\n', 1)
    await this.#end({ stage: 'partial', outcome, reason: isAborted ? '' : clipped(firstLine) })
  }

  /** Never rejects. Without this report, the cluster judges the release by its services. */
  async #end(report: Omit<Params<'releases.report'>, 'stack' | 'id'>): Promise<void> {
    if (this.#ref === undefined || this.#hasEnded) return
    this.#hasEnded = true
    const { cluster, call, remainingMs = lastReportWithinMs } = this.#flow
    const hasTime = remainingMs >= lastReportWithinMs && !call.signal?.aborted
    await cluster.releases
      .report({ ...this.#ref, ...report }, hasTime ? call : { deadlineMs: lastReportWithinMs })
      .catch(() => undefined)
  }
}
