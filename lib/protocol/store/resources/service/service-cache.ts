import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import type { StoreView } from '../../view.js'

type Derive<Value> = (view: Pick<StoreView, 'spec'>, service: Service) => Value

/** Memoizes a function that reads only a service's record and its current spec. A write may replace either without the other. */
export function cachedPerService<Value>(derive: Derive<Value>): Derive<Value> {
  const cache = new WeakMap<Service, { readonly spec: ResolvedServiceSpec | undefined; readonly value: Value }>()
  return (view, service) => {
    const spec = view.spec(service.id, service.specVersion)
    const known = cache.get(service)
    if (known !== undefined && known.spec === spec) return known.value
    const value = derive(view, service)
    cache.set(service, { spec, value })
    return value
  }
}
