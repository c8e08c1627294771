/**
 * Checks stack releases (the deploys of a whole stack) in the pairwise tests, which run on a simulated cluster. Migration jobs
 * must run one at a time, and finish before the services that depend on them change. The caller, `stacks.follow` and the history
 * must all report the same result.
 */
import { isSkeinError } from '../../../../lib/base/errors.js'
import type { DeployResult, StackEvent } from '../../../../lib/protocol/contract/stacks.js'
import type { Container } from '../../drill/simulated/engine.js'
import { tagOf } from '../../drill/simulated/programs.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Anomaly } from './anomaly.js'

/** Error codes that end a call without revealing the outcome of its release. */
const inconclusive = ['ABORTED', 'TIMEOUT', 'NOT_CONVERGED', 'NO_QUORUM', 'OUTCOME_UNKNOWN', 'UNREACHABLE', 'LINK_LOST']

/** Checks one stack, in which version N of each service needs schema N of the job `migrate`. */
export class ReleasesChecker {
  readonly #sim: PairSimulation
  readonly #stack: string
  readonly #migrations = new Set<Container>()
  /** The services that the current deploy must not update until their migration has succeeded. */
  held: readonly string[] = []

  constructor(sim: PairSimulation, stack: string) {
    this.#sim = sim
    this.#stack = stack
  }

  check(): void {
    const [sim, job] = [this.#sim, `${this.#stack}_migrate`]
    const running = sim.running(job)
    for (const migration of running.filter((each) => !this.#migrations.has(each))) void this.#expectEnd(migration)
    if (running.length > 1)
      this.#reportViolation('two migrations run at once', {
        kind: 'killed-migration',
        hosts: running.map((each) => sim.hostOf(each)),
      })
    // The newest schema that a migration has applied. Image tags start with `vN`.
    const reached = Math.max(0, ...(sim.schemas.applied.get(job) ?? []))
    for (const name of this.held) {
      const version = tagOf(sim.records.service(name)?.spec.task.image)
      if (Number.parseInt(version.slice(1), 10) > reached)
        this.#reportViolation(`${name} has ${version} before its migration has succeeded`)
    }
  }

  /** Makes a call, and compares its outcome with `stacks.follow` and the history. Rejects if the call does. */
  async checkCall(call: (onProgress: (event: StackEvent) => void) => Promise<DeployResult>): Promise<void> {
    const events: StackEvent[] = []
    const end = await outcomeOf(call((event) => void events.push(event)))
    const result = end.result ?? events.find((event) => event.type === 'failed')?.result
    for (const event of events)
      if (event.type === 'warning' && result?.warnings.some(({ why }) => why.startsWith(event.text)) === false)
        this.#reportViolation(`the result lacks the warning "${event.text}"`)
    const isFinal = end.result?.converged ?? !inconclusive.includes(end.code)
    if (isFinal && result?.release !== undefined) await this.#compare(result.release, end.code)
    if (end.error !== undefined) throw end.error
  }

  async #compare(release: number, code: string): Promise<void> {
    const [{ cluster, operator }, stack] = [this.#sim, this.#stack]
    const followed = await outcomeOf(cluster.stacks.follow(stack, { release }))
    const { items, stale } = await operator.insist(() => cluster.stacks.history(stack), stack)
    const outcome = items.find(({ number }) => number === release)?.outcome
    const expected = code === '' ? 'succeeded' : code === 'VERSION_CONFLICT' ? 'superseded' : 'failed'
    if (followed.code !== code && !inconclusive.includes(followed.code))
      this.#reportViolation(`release ${release} ends with "${code}" for its caller, and with "${followed.code}" for a follower`)
    if (outcome !== expected && !stale)
      this.#reportViolation(`release ${release} ends with "${code}", and the history says ${outcome}`)
  }

  async #expectEnd(migration: Container): Promise<void> {
    const [hosts, sinceMs] = [[this.#sim.hostOf(migration)], this.#sim.time.nowMs]
    this.#migrations.add(migration)
    // A migration that fails by itself exits with 1.
    if (![0, 1].includes(await migration.exit.promise))
      this.#reportViolation(`${migration.program.name} is killed while it runs`, { kind: 'killed-migration', hosts, sinceMs })
  }

  #reportViolation(text: string, info: Partial<Anomaly> = {}): void {
    this.#sim.checker.finds({ promise: 'releases', about: this.#stack, text, ...info })
  }
}

async function outcomeOf(call: Promise<DeployResult>): Promise<{ code: string; result?: DeployResult; error?: unknown }> {
  try {
    return { code: '', result: await call }
  } catch (error) {
    if (!isSkeinError(error, (error as { code: 'ERR_SKEIN_ABORTED' }).code)) throw error
    return { code: error.code.replace('ERR_SKEIN_', ''), error }
  }
}
