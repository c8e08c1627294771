/**
 * Checks in the pairwise tests, which run on a simulated cluster, that background work either happens on time or is reported by
 * `cluster.problems()`. It covers scheduled volume snapshots (copies), queue jobs, the decision on a timed canary, and
 * autoscaling.
 */

import { nextCronMs } from '../../../../lib/model/apps/cron.js'
import { isFinalPhase } from '../../../../lib/model/data/transfer.js'
import type { Problem } from '../../../../lib/protocol/contract/insight/problems.js'
import type { Service } from '../../../../lib/protocol/contract/service-state.js'
import { isRolling } from '../simulation/operator.js'
import { names, requestsPerReplica } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

/** The tolerated delay. It is long enough for a volume move, or for the autoscaler's scale-down delay. */
export const lateMs = 8_000

/** The kinds of problem that account for each delay. */
const explainingProblems = {
  'a scheduled copy': ['copies', 'volume'],
  'a job': ['queue', 'tasks'],
  'the verdict on a timed canary': ['rollout'],
  growth: ['autoscale'],
  'a shrink': ['autoscale'],
  sleep: ['autoscale'],
} satisfies Record<string, readonly Problem['kind'][]>
type DueWork = keyof typeof explainingProblems

export class DueChecker {
  readonly #sim: PairSimulation
  readonly #sinceMs = new Map<DueWork, number>()
  #copy: { readonly id: string; readonly cron: string; readonly dueAtMs: number } | undefined

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /** Called periodically. Tracks how long each kind of work has been due, and requires a listed problem after `lateMs`. */
  async read(service: Service): Promise<void> {
    const { time, visitors, workers, ledger } = this.#sim
    const { spec, desired, rollout } = service
    // The replica count that the simulated HTTP load calls for.
    const needed =
      spec.autoscale && !service.stopped ? Math.min(spec.autoscale.max, visitors.perSecond / requestsPerReplica) : desired
    const promoteAt = rollout?.phase === 'updating' && rollout.canary?.state === 'watching' ? rollout.canary.promoteAt : undefined
    const hasSurplus = desired > Math.ceil(needed) && !isRolling(service) && workers.owed.size === 0
    // `workers.owed` holds the unfinished queue jobs. A canary in the state `watching` is due for promotion at `promoteAt`.
    const due: Record<DueWork, boolean> = {
      'a scheduled copy': await this.#isCopyDue(service),
      'a job': !service.stopped && workers.owed.size > 0 && workers.busy.size === 0,
      'the verdict on a timed canary': promoteAt !== undefined && promoteAt.getTime() < time.clock.wallMs(),
      growth: desired < Math.floor(needed),
      'a shrink': hasSurplus && desired > 1,
      // Sleep is due only once the last request has left the window, which is later than the shrink before it.
      sleep: hasSurplus && needed === 0,
    }
    // Note a running restore, which excuses a late snapshot.
    if (due['a scheduled copy'] && (await this.#isRestoring())) ledger.restoredUntilMs = time.nowMs
    for (const work of Object.keys(due) as DueWork[]) {
      const sinceMs = this.#sinceMs.get(work) ?? time.nowMs
      this.#sinceMs.delete(work)
      if (!due[work]) continue
      if (time.nowMs - sinceMs < lateMs) this.#sinceMs.set(work, sinceMs)
      else await this.#expectProblem(service, work, sinceMs)
    }
  }

  async #isCopyDue({ id, spec }: Service): Promise<boolean> {
    const { time, cluster, operator } = this.#sim
    const [cron, wallMs] = [spec.backup?.cron, time.clock.wallMs()]
    if (cron === undefined) return false
    const next = () => ({ id, cron, dueAtMs: nextCronMs(cron, 'UTC', wallMs) ?? 0 })
    const copy = this.#copy?.id === id && this.#copy.cron === cron ? this.#copy : next()
    this.#copy = copy
    if (wallMs < copy.dueAtMs) return false
    // `operator.insist` retries a call until it succeeds.
    const { items } = await operator.insist(() => cluster.volumes.copies())
    if (!items.some(({ kind, takenAt }) => kind === 'copy' && takenAt.getTime() >= copy.dueAtMs)) return true
    this.#copy = next()
    return false
  }

  async #isRestoring(): Promise<boolean> {
    const { items } = await this.#sim.operator.insist(() => this.#sim.cluster.volumes.transfers())
    return items.some(({ kind, phase }) => kind === 'restore' && !isFinalPhase(phase))
  }

  /** The hosts that the work depended on. An outage of one of them excuses the delay. */
  #hostsFor(work: DueWork, sinceMs: number): readonly string[] {
    // The autoscaler decides without any particular host.
    if (work === 'growth' || work === 'a shrink' || work === 'sleep') return []
    const ofTransfers = work === 'a scheduled copy' ? this.#sim.records.hostsOf(names.volume, sinceMs) : []
    return [...this.#sim.hostsOf(undefined, sinceMs), ...ofTransfers]
  }

  async #expectProblem({ id }: Service, work: DueWork, sinceMs: number): Promise<void> {
    const sim = this.#sim
    const { items } = await sim.operator.insist(() => sim.cluster.problems())
    // The problems of a volume or a queue name no service.
    const isOwn = (problem: Problem): boolean =>
      problem.service === id ||
      (problem.namespace === undefined && problem.id.split('/').some((part) => part === names.volume || part === names.queue))
    if (items.some((problem) => isOwn(problem) && explainingProblems[work].some((kind) => kind === problem.kind))) return
    sim.checker.finds({
      promise: 'due',
      kind: work === 'a scheduled copy' ? 'late-snapshot' : 'late',
      sinceMs,
      hosts: this.#hostsFor(work, sinceMs),
      text: `${work} is ${lateMs / 1_000} s late, and no problem says so`,
    })
  }
}
