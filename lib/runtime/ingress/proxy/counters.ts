/** Counts events. `peer.metrics()` shows each count as `skein_ingress_NAME_total`. */
export class IngressCounters {
  readonly #counts = new Map<string, number>()

  add(name: string): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1)
  }

  metrics(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#counts].map(([name, count]) => [`skein_ingress_${name}_total`, count]))
  }
}
