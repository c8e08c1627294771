/** Orders the services of a stack for stopping or removing them. Pure. */

import type { ServiceSpec } from '../spec/service.js'
import { dependenciesOf } from './migration-order.js'

/** Each service is removed after the services that depend on it. */
export function removalWaves<Each extends { readonly spec: ServiceSpec }>(
  services: readonly Each[],
): readonly (readonly Each[])[] {
  const waves: (readonly Each[])[] = []
  for (let left = services; left.length > 0;) {
    const needed = new Set(left.flatMap(({ spec }) => dependenciesOf(spec)))
    const free = left.filter(({ spec }) => !needed.has(spec.name))
    // Two concurrent writes can close a cycle, which has no order.
    const wave = free.length > 0 ? free : left
    waves.push(wave)
    left = left.filter((service) => !wave.includes(service))
  }
  return waves
}
