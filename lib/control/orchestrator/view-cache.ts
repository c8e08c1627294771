import type { StoreView } from '../../protocol/store/view.js'

/**
 * Caches one computed value until the store or the key changes. It suits values that are needed for each task of a service in
 * turn.
 */
export class ViewCache<Value> {
  readonly #latest = new WeakMap<StoreView, { readonly version: number; readonly key: string; readonly value: Value }>()

  get(view: StoreView, key: string, compute: () => Value): Value {
    const known = this.#latest.get(view)
    if (known?.version === view.version && known.key === key) return known.value
    const value = compute()
    this.#latest.set(view, { version: view.version, key, value })
    return value
  }
}
