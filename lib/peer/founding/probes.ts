/**
 * Delays bootstrapping a new cluster while an address of the join string may still turn out to belong to an existing one. The
 * caller probes the addresses and reports the results. Pure: time is a parameter.
 */

/** How long an address delays a bootstrap, for each result of its probe. */
const waitMaxMs = {
  /** Another process that waits to bootstrap. */
  founder: 0,
  /** The connection was refused. */
  closed: 0,
  /** A peer that does not know the join token. */
  foreign: 0,
  unreachable: 3_000,
  /** It accepts connections, as a member with a blocked event loop does. */
  unresponsive: 60_000,
  untried: 60_000,
  /** A member of an existing cluster. */
  member: Number.POSITIVE_INFINITY,
}

export const unreachableMs = waitMaxMs.unreachable
export type JoinProbeResult = keyof typeof waitMaxMs

export class JoinProbes {
  #addresses: Map<string, { readonly result: JoinProbeResult; readonly sinceMs: number }> | undefined

  /** Sets the addresses to probe. One that has left DNS still counts if it accepted a connection. */
  list(addresses: readonly string[], nowMs: number): void {
    const known = this.#addresses
    const retained = [...(known ?? [])].filter(([, { result }]) => result === 'unresponsive' || result === 'member')
    this.#addresses = new Map(retained)
    for (const each of addresses) this.#addresses.set(each, known?.get(each) ?? { result: 'untried', sinceMs: nowMs })
  }

  get addresses(): readonly string[] {
    return [...(this.#addresses?.keys() ?? [])]
  }

  /** Records the result of a probe. */
  saw(address: string, result: JoinProbeResult, nowMs: number): void {
    const was = this.#addresses?.get(address)
    if (was === undefined || was.result === 'member') return
    // Paxos deals with a slow founder. A blocked member looks unreachable once its listen backlog is full.
    if (was.result === 'founder' && (result === 'unresponsive' || result === 'unreachable')) return
    if (was.result === 'unresponsive' && result === 'unreachable') return
    const isNew = result === 'unresponsive' && was.result !== 'unresponsive' && was.result !== 'untried'
    this.#addresses?.set(address, { result, sinceMs: isNew ? nowMs : was.sinceMs })
  }

  /** The addresses that still delay a bootstrap. */
  awaited(nowMs: number): readonly string[] {
    return [...(this.#addresses ?? [])].flatMap(([address, { result, sinceMs }]) =>
      nowMs - sinceMs < waitMaxMs[result] ? [address] : [],
    )
  }

  mayBootstrap(nowMs: number): boolean {
    return this.#addresses !== undefined && this.awaited(nowMs).length === 0
  }

  /** The addresses that gave no usable response, each with the reason. */
  get skipped(): readonly string[] {
    return [...(this.#addresses ?? [])].flatMap(([address, { result }]) =>
      result === 'founder' || result === 'member' ? [] : [`${address} (${result})`],
    )
  }
}
