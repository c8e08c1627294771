/** Combines what the failure detectors of the demo's peers report about each other. Pure. */

export type Liveness = 'alive' | 'suspect' | 'dead'

/** One peer's failure detector reports a new state for the node with this id. */
export interface LivenessReport {
  readonly node: string
  readonly state: Liveness
}

const worstFirst: readonly Liveness[] = ['dead', 'suspect', 'alive']

/** The latest state that each peer (the observer) has reported for each other peer (the member). Peers are identified by name. */
export class LivenessReports {
  /** By observer, then by member. */
  readonly #views = new Map<string, Map<string, Liveness>>()

  /** The worst state that any observer reports for the member. Undefined if none has reported on it. */
  of(member: string): Liveness | undefined {
    const states = [...this.#views.values()].map((view) => view.get(member))
    return worstFirst.find((state) => states.includes(state))
  }

  /** Returns a line for the list of events if the report changes the result of `of`. */
  record(observer: string, member: string, state: Liveness): string | undefined {
    const before = this.of(member) ?? 'alive'
    this.#views.set(observer, (this.#views.get(observer) ?? new Map<string, Liveness>()).set(member, state))
    if (this.of(member) !== state || state === before) return undefined
    if (state === 'alive') return `gossip: ${member} is alive again`
    return `gossip: ${observer} ${state === 'suspect' ? `suspects ${member}` : `declares ${member} dead`}`
  }

  /** Call when an observer exits, because it can no longer correct its reports. */
  forget(observer: string): void {
    this.#views.delete(observer)
  }
}
