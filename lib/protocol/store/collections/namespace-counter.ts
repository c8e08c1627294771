import { defaultNamespace } from '../../../model/tenants/namespace.js'

export type NamespaceCounts = Omit<NamespaceCounter, 'add'>

/** An amount for each namespace, such as its number of keys. Undefined stands for `default`. Pure. */
export class NamespaceCounter {
  readonly #amounts = new Map<string, number>()
  #ofDefault = 0
  #ofTenants = 0

  /** The sum over all namespaces except `default`. */
  get ofTenants(): number {
    return this.#ofTenants
  }

  of(namespace: string | undefined): number {
    return namespace === undefined || namespace === defaultNamespace ? this.#ofDefault : (this.#amounts.get(namespace) ?? 0)
  }

  /** The tenant with the largest amount. The name decides a tie, so that all replicas agree. */
  largestTenant(): string | undefined {
    let [largest, most]: [string | undefined, number] = [undefined, 0]
    for (const [name, amount] of this.#amounts)
      if (amount > most || (amount === most && name < (largest ?? ''))) [largest, most] = [name, amount]
    return largest
  }

  add(namespace: string | undefined, by: number): void {
    if (namespace === undefined) {
      this.#ofDefault += by
      return
    }
    this.#ofTenants += by
    const amount = this.of(namespace) + by
    if (amount === 0) this.#amounts.delete(namespace)
    else this.#amounts.set(namespace, amount)
  }
}
