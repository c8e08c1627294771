/**
 * Checks in the pairwise tests, which run on a simulated cluster, that a version is marked as proven (known to work) only after
 * its whole monitor period was observed. One of its containers must have been healthy for that long, while its Docker engine was
 * responsive and its node's peer was running.
 */
import { defaultMonitorMs, isProven } from '../../../../lib/model/tasks/rollout.js'
import type { Store } from '../../../../lib/protocol/store/store.js'
import type { Container } from '../../drill/simulated/engine.js'
import { names, versionOf } from '../simulation/shapes.js'
import type { PairSimulation } from '../simulation/simulation.js'

/** A node waits this long for its engine's response, before it counts the engine as unresponsive. */
const responseTimeoutMs = 3_000

export class ObservedChecker {
  readonly #sim: PairSimulation
  readonly #followed = new WeakSet<Store>()
  /** Since when each container has been both healthy and observable. */
  readonly #sinceMs = new Map<Container, number>()
  /** The longest such time, by version. */
  readonly #longestMs = new Map<string, number>()
  readonly #checked = new Set<string>()
  /** When the present leader first saw each version run, and whether its engine was frozen then. */
  readonly #firstSeen = new Map<string, { readonly by: Store; readonly atMs: number; readonly wasFrozen: boolean }>()

  constructor(sim: PairSimulation) {
    this.#sim = sim
  }

  /**
   * Subscribes to every manager's store. Each commit is checked at once, because a version that was marked too early may complete
   * its period a moment later.
   */
  check(): void {
    this.#measure()
    for (const { peer } of this.#sim.hosts) {
      if (!peer?.isServing || this.#followed.has(peer.manager.store)) continue
      const { store } = peer.manager
      this.#followed.add(store)
      store.onChange(() => this.#check(store))
    }
  }

  #measure(): void {
    const { hosts, time } = this.#sim
    for (const [{ program }, sinceMs] of this.#sinceMs)
      this.#longestMs.set(program.version, Math.max(this.#longestMs.get(program.version) ?? 0, time.nowMs - sinceMs))
    const seen = hosts
      .flatMap(({ engine, peer }) => (peer !== undefined && engine.isUp && !engine.isFrozen ? [...engine.containers] : []))
      .filter(({ program, state }) => program.name === names.service && state === 'healthy')
    for (const container of this.#sinceMs.keys()) if (!seen.includes(container)) this.#sinceMs.delete(container)
    for (const container of seen) if (!this.#sinceMs.has(container)) this.#sinceMs.set(container, time.nowMs)
  }

  #check(store: Store): void {
    this.#measure()
    const service = store.view().serviceByName(names.service)
    if (service === undefined) return
    const { rollout, spec } = service
    const version = versionOf(service)
    const runs = [...store.view().tasksOfService(service.id)].some(
      ({ specVersion, observed }) => specVersion === service.specVersion && observed === 'running',
    )
    if (runs && store === this.#sim.leader?.peer?.manager.store && this.#firstSeen.get(version)?.by !== store)
      this.#firstSeen.set(version, { by: store, atMs: this.#sim.time.nowMs, wasFrozen: this.#isFrozen(version) })
    // The store claims that a version works by marking it as proven, by counting an updated replica as `done`, or by having
    // canary tasks with nothing left to wait for.
    const areCanariesReady = rollout?.canary?.stage === 'watching' && rollout.canary.reason === undefined
    const hasProof = isProven(service) || Boolean(rollout?.done) || areCanariesReady
    if (!hasProof || this.#checked.has(version)) return
    this.#checked.add(version)
    const [observedMs, monitorMs] = [this.#longestMs.get(version) ?? 0, spec.update?.monitorMs ?? defaultMonitorMs]
    if (observedMs < monitorMs && !this.#seemedSlow(version, monitorMs))
      this.#sim.checker.finds({
        promise: 'observed',
        text: `${version} passes its monitor period of ${monitorMs} ms after ${Math.round(observedMs)} ms of observed time`,
      })
  }

  /**
   * True if the whole period lay in the last seconds of a freeze, as after a leader's outage. The engine then responded within the
   * timeout, and nobody can tell that from a slow engine.
   */
  #seemedSlow(version: string, monitorMs: number): boolean {
    const { atMs = 0, wasFrozen = false } = this.#firstSeen.get(version) ?? {}
    const sinceMs = this.#sim.time.nowMs - atMs
    return wasFrozen && !this.#isFrozen(version) && sinceMs >= monitorMs && sinceMs <= responseTimeoutMs
  }

  #isFrozen(version: string): boolean {
    return this.#sim.hosts.some(
      ({ engine }) => engine.isFrozen && [...engine.containers].some(({ program }) => program.version === version),
    )
  }
}
