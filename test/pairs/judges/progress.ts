/** The newest good deploy runs, unless it has reported a failure with an expected reason. Repeating it must then succeed. */
import type { SkeinError } from '../../../lib/base/errors.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import { type Attempt, findRefusal, type Refusal, reasonOf } from '../refusals.js'
import type { Given } from '../world/operator.js'
import { isGood, versionOf } from '../world/shapes.js'
import type { World } from '../world/world.js'

/** A command that begins or continues a rollout of the service. */
export interface Rollout {
  readonly words: string
  readonly sinceMs: number
  /** Of a command that names no version, such as a rollback, it is known from the acknowledgement. */
  version: string | undefined
  /** `open` also stands for a wait that an expected pause or canary has ended. `failed` may have been applied. */
  outcome: 'open' | 'succeeded' | 'refused' | 'failed'
  /** Set for a deploy. */
  readonly repeat?: (() => Promise<Given>) | undefined
}

export class ProgressJudge {
  readonly rollouts: Rollout[] = []
  /** One entry for each expected error. */
  readonly refusals: Refusal[] = []
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  get newest(): Rollout | undefined {
    return this.askedAfter(-1).at(-1)
  }

  askedAfter(sinceMs: number): readonly Rollout[] {
    return this.rollouts.filter((each) => each.sinceMs > sinceMs && each.outcome !== 'refused')
  }

  /** Returns whether the error is the right response. */
  failed(attempt: Attempt, error: SkeinError): boolean {
    const [world, { words, sinceMs, about, version }, reason] = [this.#world, attempt, reasonOf(error)]
    world.judge.record()
    const refusal = findRefusal(reason, attempt, world)
    const text = `${words} fails with ${reason}: ${error.message}`
    if (refusal !== undefined) this.refusals.push(refusal)
    else
      world.judge.finds({
        promise: 'progress',
        kind: 'failure',
        reason,
        sinceMs,
        about,
        version,
        hosts: world.hostsOf(about, sinceMs).concat(attempt.target ?? []),
        text,
      })
    return refusal !== undefined
  }

  /** Call at rest, when the containers are known to run the version of the spec. */
  rests(service: Service): void {
    const [world, { newest }, version] = [this.#world, this, versionOf(service)]
    if (newest === undefined || this.#mayRun(newest, version)) return
    const text = `${version} runs after ${newest.words}: ${service.rollout?.reason}`
    if (newest.outcome === 'open' && service.rollout?.rollback?.isAutomatic) this.#failsUnwatched(newest, 'ROLLED_BACK', text)
    else world.judge.finds({ promise: 'progress', text })
  }

  /** The operations have ended, and the rollout is paused. */
  paused({ rollout }: Service): void {
    const { newest } = this
    if (newest !== undefined && newest.outcome !== 'failed')
      this.#failsUnwatched(newest, 'UPDATE_PAUSED', `the rollout stays paused after ${newest.words}: ${rollout?.reason}`)
  }

  /** No command was waiting, so only the service's record reports the failure. */
  #failsUnwatched(rollout: Rollout, reason: string, text: string): void {
    const [world, { sinceMs, version }] = [this.#world, rollout]
    rollout.outcome = 'failed'
    world.judge.finds({
      promise: 'progress',
      kind: 'failure',
      reason,
      sinceMs,
      version,
      hosts: world.hostsOf(undefined, sinceMs),
      text,
    })
  }

  /** After a failure, the service may not go back further than the last success. */
  #mayRun(newest: Rollout, version: string): boolean {
    if (newest.outcome !== 'failed' && isGood(newest.version ?? '')) return version === newest.version
    const all = this.askedAfter(-1)
    const recent = all.slice(all.findLastIndex((each) => each.outcome === 'succeeded' && isGood(each.version ?? '')))
    return isGood(version) && recent.some((each) => (each.version ?? version) === version)
  }
}
