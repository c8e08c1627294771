/** Waits for changed services, and keeps what became of each, so that the output describes the end also after a failure. */

import { limited } from '../../base/limited.js'
import { exitCodeOf, exitCodes } from '../../cli/exit-codes.js'
import { FailureInJson, jsonFailure } from '../../cli/failure.js'
import { awayText, convergedText, followAll, type Outcome, throwFirstFailure } from '../../cli/progress.js'
import type { Session } from '../../cli/session.js'
import type { Service } from '../../contract/service-state.js'
import type { Goal } from '../../contract/watch.js'
import { isUnderWay } from '../../model/rollout.js'
import { goalAfter, type ServiceGoal } from '../follow/goals.js'

/** The last reading has its own deadline, because `--timeout` may be used up. It ends before an aborted command is given up. */
const readWithinMs = 800
const readsMax = 8
/** A service that converged this long before the last one is checked again. */
const outdatedAfterMs = 1_000
const unplacedShownMax = 3

const failureWords: Readonly<Record<string, string>> = {
  ERR_SKEIN_ROLLED_BACK: 'rolled-back',
  ERR_SKEIN_UPDATE_PAUSED: 'paused',
  ERR_SKEIN_VERSION_CONFLICT: 'superseded',
}

export class ServiceOutcomes {
  readonly #session: Session
  /** By name, as last read. */
  readonly #services = new Map<string, Service>()
  readonly #outcomes = new Map<string, Outcome>()

  constructor(session: Session) {
    this.#session = session
  }

  get services(): readonly Service[] {
    return [...this.#services.values()]
  }

  outcomeOf(name: string): Outcome | undefined {
    return this.#outcomes.get(name)
  }

  /** Notes a service as a write has returned it. */
  add(service: Service): void {
    this.#services.set(service.name, service)
    this.#outcomes.delete(service.name)
  }

  /**
   * Waits for all services at once, so that one failure does not hide another. Resolves with a line for each.
   * @throws {SkeinError} the failure that decides the exit code, once all services have ended and are named; ERR_SKEIN_ABORTED
   */
  async wait(goalOf: (service: Service) => ServiceGoal = (service) => goalAfter('deploy', service)): Promise<readonly string[]> {
    const { output } = this.#session
    // A short `--timeout` must not end the wait with success while a rollout may still fail.
    const awaited = this.services.map((service) => ({
      name: service.name,
      goal: { ...goalOf(service), ...(isUnderWay(service.rollout) && { awaitsProof: true }) },
    }))
    await this.#follow(awaited)
    const lastMs = Math.max(...[...this.#outcomes.values()].map(({ tookMs }) => tookMs))
    await this.#follow(awaited.filter(({ name }) => this.#hasRelapsed(name, lastMs)))
    const outcomes = awaited.flatMap(({ name }) => this.#outcomes.get(name) ?? [])
    const done = outcomes.filter(({ error }) => error === undefined)
    for (const outcome of done) for (const line of this.#warningsOf(outcome)) output.say(line)
    const lines = done.map((outcome) => `${convergedText(outcome.name, outcome)}${awayText(outcome)}`)
    if (done.length < outcomes.length) for (const line of lines) output.say(line)
    throwFirstFailure(this.#session, outcomes)
    return lines
  }

  /** One entry of the JSON for each service. `under-way`: the command did not wait, or was interrupted. */
  entries(): readonly object[] {
    return this.services.map(({ id, name, specVersion, running, desired, rollout, job }) => {
      const { error } = this.#outcomes.get(name) ?? {}
      const outcome = error !== undefined ? failureWord(error) : this.#outcomes.has(name) ? 'converged' : 'under-way'
      return { id, name, outcome, specVersion, running, desired, rollout, job, ...(error && jsonFailure(error)) }
    })
  }

  /** Runs a command's work. If it fails, the JSON holds `facts` and the outcome of each service beside the error. */
  async reporting<T>(work: () => Promise<T>, facts: () => object = () => ({})): Promise<T> {
    const { output, signal } = this.#session
    try {
      return await work()
    } catch (thrown) {
      if (output.options.format === 'table' || this.#services.size === 0) throw thrown
      const error: unknown = signal.aborted ? signal.reason : thrown
      output.value({ ...jsonFailure(error), ...facts(), services: this.entries() }, '', '')
      throw new FailureInJson(error)
    }
  }

  async #follow(awaited: readonly { readonly name: string; readonly goal: Goal }[]): Promise<void> {
    if (awaited.length === 0) return
    await followAll(this.#session, awaited, (outcome) => this.#outcomes.set(outcome.name, outcome))
    const { services } = await this.#session.cluster()
    const [inTurn, signal] = [limited(readsMax), AbortSignal.timeout(readWithinMs)]
    const hasTime = (this.#session.remainingMs ?? readWithinMs) >= readWithinMs
    const read = async ({ id, name }: Service): Promise<void> => {
      this.#services.set(name, await inTurn(() => services.get(id, hasTime ? this.#session.call : { signal })))
    }
    // A failed reading must not replace the outcome. The service is then shown as it was written.
    await Promise.allSettled(this.services.map(read))
  }

  /** True if a service has lost tasks while the command waited for the others. */
  #hasRelapsed(name: string, lastMs: number): boolean {
    const [service, outcome] = [this.#services.get(name), this.#outcomes.get(name)]
    if (service === undefined || outcome === undefined || outcome.error !== undefined || service.job !== undefined) return false
    return lastMs - outcome.tookMs >= outdatedAfterMs && service.running < outcome.running
  }

  #warningsOf({ name, unplaced }: Outcome): readonly string[] {
    const { rollout } = this.#services.get(name) ?? {}
    const more = unplaced.length - unplacedShownMax
    return [
      ...unplaced.slice(0, unplacedShownMax).map((words) => `warning: ${words}; it starts when a node has room`),
      ...(more > 0 ? [`warning: ${more} more slots of ${name} have no node`] : []),
      ...(rollout?.phase === 'paused' ? [`${name}: its rollout stays paused (skein rollout status ${name})`] : []),
      ...(rollout?.phase === 'pending'
        ? [`${name}: no task has tried this version; its rollout goes on with the first task`]
        : []),
    ]
  }
}

function failureWord(error: Error): string {
  return failureWords[jsonFailure(error).error.code] ?? (exitCodeOf(error) === exitCodes.timedOut ? 'timed-out' : 'failed')
}
