/**
 * Checks in the pairwise tests, which run on a simulated cluster, that the newest deploy of a good version ends up running. The
 * only alternative is a reported failure with an expected reason, and repeating the deploy must then succeed. `checker.finds`
 * reports a violation.
 */
import type { SkeinError } from '../../../../lib/base/errors.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import { type Attempt, type ExpectedRejection, findRejection, reasonOf } from '../rejections.js'
import type { IssuedCommand } from '../simulation/operator.js'
import { isGood, versionOf } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

/** A command that begins or continues a rollout of the service. */
export interface Rollout {
  readonly label: string
  readonly sinceMs: number
  /** When its write was acknowledged, or infinite until then. Default: `sinceMs`. */
  writtenAtMs?: number
  /** For a command that names no version, such as a rollback, this is set from the acknowledgement. */
  version: string | undefined
  /** A command stays `open` if an expected pause or canary ended its wait. A `failed` command may still have been applied. */
  outcome: 'open' | 'succeeded' | 'refused' | 'failed'
  /** Issues the command again. Set only for a deploy. */
  readonly repeat?: (() => Promise<IssuedCommand>) | undefined
}

export class ProgressChecker {
  readonly rollouts: Rollout[] = []
  /** One entry for each expected error. */
  readonly rejections: ExpectedRejection[] = []
  readonly #sim: PairSimulation

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  get newest(): Rollout | undefined {
    return this.requestedAfter(-1).at(-1)
  }

  requestedAfter(sinceMs: number): readonly Rollout[] {
    return this.rollouts.filter((each) => each.sinceMs > sinceMs && each.outcome !== 'refused')
  }

  /** Another command whose write may have come after this one began. A write can wait for a leader, or for a migration. */
  overtakerOf(attempt: Attempt): Rollout | undefined {
    return this.requestedAfter(-1).findLast((each) => each !== attempt && (each.writtenAtMs ?? each.sinceMs) > attempt.sinceMs)
  }

  /** Called when a held update is written. It then counts as newer than all acknowledged commands. */
  takesEffect(rollout: Rollout, version: string): void {
    const { rollouts } = this
    rollouts.splice(rollouts.indexOf(rollout), 1)
    rollouts.splice(rollouts.findLastIndex((each) => each.writtenAtMs !== Number.POSITIVE_INFINITY) + 1, 0, rollout)
    Object.assign(rollout, { version, writtenAtMs: this.#sim.time.nowMs })
  }

  /** Returns whether the error is an expected rejection of the command, and reports a violation if it is not. */
  failed(attempt: Attempt, error: SkeinError): boolean {
    const [sim, { label, sinceMs, about, version }, reason] = [this.#sim, attempt, reasonOf(error)]
    sim.checker.record()
    const rejection = findRejection(reason, attempt, sim)
    const text = `${label} fails with ${reason}: ${error.message}`
    // The command that began last is not the newest if another was written after it.
    const overtaker = reason === 'VERSION_CONFLICT/superseded' && attempt === this.newest && this.overtakerOf(attempt)
    if (overtaker) this.rollouts.push(...this.rollouts.splice(this.rollouts.indexOf(overtaker), 1))
    if (rejection !== undefined) this.rejections.push(rejection)
    else
      sim.checker.finds({
        promise: 'progress',
        kind: 'failure',
        reason,
        sinceMs,
        about,
        version,
        hosts: sim.hostsOf(about, sinceMs).concat(attempt.target ?? []),
        text,
      })
    return rejection !== undefined
  }

  /** Checks that the right version runs. Call this once the service has settled, so that its containers match its spec. */
  rests(service: Service): void {
    const [sim, { newest }, version] = [this.#sim, this, versionOf(service)]
    if (newest === undefined || this.#mayRun(newest, version)) return
    const text = `${version} runs after ${newest.label}: ${service.rollout?.reason}`
    if (newest.outcome === 'open' && service.rollout?.rollback?.isAutomatic) this.#failsUnwatched(newest, 'ROLLED_BACK', text)
    else sim.checker.finds({ promise: 'progress', text })
  }

  /** Called if the rollout is still paused after all operations have ended. */
  paused({ rollout }: Service): void {
    const { newest } = this
    if (newest !== undefined && newest.outcome !== 'failed')
      this.#failsUnwatched(newest, 'UPDATE_PAUSED', `the rollout stays paused after ${newest.label}: ${rollout?.reason}`)
  }

  /** No command was waiting, so only the service's record reports the failure. */
  #failsUnwatched(rollout: Rollout, reason: string, text: string): void {
    const [sim, { sinceMs, version }] = [this.#sim, rollout]
    rollout.outcome = 'failed'
    sim.checker.finds({
      promise: 'progress',
      kind: 'failure',
      reason,
      sinceMs,
      version,
      hosts: sim.hostsOf(undefined, sinceMs),
      text,
    })
  }

  /** After a failure, the service may not go back further than the last success. */
  #mayRun(newest: Rollout, version: string): boolean {
    if (newest.outcome !== 'failed' && isGood(newest.version ?? '')) return version === newest.version
    const all = this.requestedAfter(-1)
    const recent = all.slice(all.findLastIndex((each) => each.outcome === 'succeeded' && isGood(each.version ?? '')))
    return isGood(version) && recent.some((each) => (each.version ?? version) === version)
  }
}
