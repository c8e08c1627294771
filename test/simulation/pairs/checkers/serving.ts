/**
 * Checks availability in the pairwise tests, which run on a simulated cluster. A service that has a good version and the capacity
 * to run it must keep serving its visitors (simulated HTTP clients) and the queue jobs that it has started. `checker.finds`
 * reports a violation.
 */
import type { Container } from '../../drill/simulated/engine.js'
import type { VisitResponse } from '../simulation/proxy.js'
import { names } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'
import type { Visitor } from '../simulation/visitors.js'

/**
 * How long before a stop the leader may have decided on it: the agent's notice of 500 ms, plus a few writes. The leader cannot
 * take later changes into account.
 */
const noticeMs = 1_000

export class ServingChecker {
  readonly #sim: PairSimulation

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /** Reports every failed request. `version` is that of the task that responded, and is undefined if none did. */
  onResponse({ status, version }: VisitResponse, { host, sinceMs }: Visitor): void {
    if (status === 200) return
    const { checker } = this.#sim
    if (version === undefined)
      checker.finds({
        promise: 'serving',
        kind: 'no-answer',
        hosts: [host],
        sinceMs,
        text: `a visitor of ${host} gets ${status}`,
      })
    else checker.finds({ promise: 'serving', kind: 'error-answer', version, text: `a visitor gets ${status} from ${version}` })
  }

  /**
   * Checks that a scale-down does not remove a busy queue worker while an idle one of the same version stays. Replacing a busy
   * worker's task is allowed.
   */
  async workerStops(stopped: Container): Promise<void> {
    const sim = this.#sim
    const { workers, time, operator, cluster, checker } = sim
    const sinceMs = workers.busy.get(stopped)?.sinceMs ?? time.nowMs
    if (time.nowMs - sinceMs < noticeMs || stopped.isUnready) return
    const idle = sim
      .running()
      .filter((each) => time.nowMs - (workers.idleSinceMs.get(each) ?? 0) >= noticeMs)
      .filter((each) => !workers.busy.has(each) && !each.isUnready && each.program.version === stopped.program.version)
    const { items } = await operator.insist(() => cluster.tasks.list({ service: names.service }))
    const host = items.find(({ id }) => id === stopped.task)?.nodeName ?? ''
    const remaining = items.filter(({ desired }) => desired === 'running' || desired === 'ready')
    if (!remaining.some(({ slot }) => slot === stopped.slot) && idle.some(({ task }) => remaining.some(({ id }) => id === task)))
      checker.finds({
        promise: 'serving',
        kind: 'busy-worker',
        hosts: [host],
        slot: stopped.slot,
        text: `the busy worker on ${host} is stopped, and an idle worker stays`,
      })
  }
}
