/**
 * Checks in the pairwise tests that a command reports success only if the simulated containers confirm it, and that a broken
 * version is never recorded as good. A version is an image tag that also states how it behaves, such as `v2-good` or
 * `v3-crashing`.
 */
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import type { Container } from '../../drill/simulated/engine.js'
import { tagOf } from '../../drill/simulated/programs.js'
import { isGood, names, versionOf } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Anomaly } from './anomaly.js'

/** Something in the simulated Docker engines that contradicts a reported success. */
export type Contradiction = Omit<Anomaly, 'promise'>

export class EvidenceChecker {
  readonly #sim: PairSimulation

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  succeeded(label: string, contradiction: Contradiction | undefined): void {
    if (contradiction !== undefined)
      this.#sim.checker.finds({
        ...contradiction,
        promise: 'evidence',
        text: `${label} reports success, but ${contradiction.text}`,
      })
  }

  /**
   * Returns evidence that the rollout of this spec has not finished, if there is any.
   * @param earlier The containers that a restart must replace.
   */
  contradictionOf({ spec }: Pick<Service, 'spec'>, earlier: readonly Container[] = []): Contradiction | undefined {
    const version = tagOf(spec.task.image)
    if (!isGood(version)) return { kind: 'untried', text: `${version} cannot serve` }
    // `healed` lists every container that has become healthy.
    if (!this.#sim.healed.some(({ program }) => program.version === version))
      return { kind: 'untried', text: `${version} has never run` }
    const other = this.#sim
      .running()
      .find((each) => each.state === 'healthy' && (each.program.version !== version || earlier.includes(each)))
    if (other === undefined) return undefined
    const found = other.program.version
    return { kind: 'outdated', version: found, hosts: [this.#sim.hostOf(other)], text: `${found} still runs` }
  }

  /** Checks that an acknowledged rollback or abort goes to a different, good version. Every version in a case has its own image. */
  wentBack(label: string, before: Service, after: Service): void {
    const [from, to] = [versionOf(before), versionOf(after)]
    if (from === to || !isGood(to)) this.#reportViolation(`${label} goes from ${from} to ${to}`)
  }

  /** Called periodically. No rollout may finish on a broken version, or promote its canary. */
  read({ spec, rollout }: Service): void {
    const version = tagOf(spec.task.image)
    if (isGood(version)) return
    if (rollout?.phase === 'completed' || rollout?.phase === 'rolled-back')
      this.#reportViolation(`the rollout to ${version} is ${rollout.phase}`)
    else if (rollout?.canary?.state === 'promoted') this.#reportViolation(`the canary of ${version} is promoted`)
  }

  async readHistory(): Promise<void> {
    for (const { image, verdict } of await this.#sim.cluster.services.versions(names.service))
      if (verdict === 'good' && !isGood(tagOf(image))) this.#reportViolation(`${tagOf(image)} is recorded as good`)
  }

  #reportViolation(text: string): void {
    this.#sim.checker.finds({ promise: 'evidence', text })
  }
}
