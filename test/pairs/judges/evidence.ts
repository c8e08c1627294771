/** Success is reported on evidence. A version that fails is never recorded as good, and a sound version by itself passes. */
import type { SkeinError } from '../../../lib/base/errors.js'
import type { Service } from '../../../lib/protocol/contract/service-state.js'
import { tagOf } from '../../drill/simulated/programs.js'
import { isGood, names } from '../world/shapes.js'
import type { World } from '../world/world.js'

export class EvidenceJudge {
  readonly #world: World

  constructor(world: World) {
    this.#world = world
  }

  succeeded(words: string, doubt: string | undefined): void {
    if (doubt !== undefined)
      this.#world.judge.finds({ promise: 'evidence', kind: 'success', text: `${words} reports success, but ${doubt}` })
  }

  /** What speaks against a finished rollout of this spec. */
  doubtOf({ spec }: Pick<Service, 'spec'>): string | undefined {
    const version = tagOf(spec.task.image)
    if (!isGood(version)) return `${version} cannot serve`
    if (!this.#world.healed.some(({ program }) => program.version === version)) return `${version} has never run`
    const other = this.#world.running().find(({ state, program }) => state === 'healthy' && program.version !== version)
    return other === undefined || this.#world.ledger.hasOverlap ? undefined : `${other.program.version} still runs`
  }

  deployEnded(version: string, error: SkeinError | undefined): void {
    if (isGood(version) && error?.code === 'ERR_SKEIN_ROLLED_BACK' && !this.#world.ledger.hasOverlap)
      this.#finds(`${version} is sound, but ${error.message}`)
  }

  read({ spec, rollout }: Service): void {
    const version = tagOf(spec.task.image)
    if (isGood(version)) return
    if (rollout?.phase === 'completed' || rollout?.phase === 'rolled-back')
      this.#finds(`the rollout to ${version} is ${rollout.phase}`)
    else if (rollout?.canary?.state === 'promoted') this.#finds(`the canary of ${version} is promoted`)
  }

  async readHistory(): Promise<void> {
    for (const { image, verdict } of await this.#world.cluster.services.versions(names.service))
      if (verdict === 'good' && !isGood(tagOf(image))) this.#finds(`${tagOf(image)} is recorded as good`)
  }

  #finds(text: string): void {
    this.#world.judge.finds({ promise: 'evidence', text })
  }
}
