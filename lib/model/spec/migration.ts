/** A migration is a service without a cron schedule that another service waits for with `service_completed_successfully`. */

import { resolveDependency } from './order.js'
import type { ServiceSpec } from './service.js'

export function awaitsCompletion({ dependsOn = [] }: Pick<ServiceSpec, 'dependsOn'>, name: string): boolean {
  return dependsOn
    .map(resolveDependency)
    .some(({ service, condition }) => service === name && condition === 'service_completed_successfully')
}

export function isScheduled({ mode }: Pick<ServiceSpec, 'mode'>): boolean {
  return mode?.schedule !== undefined
}
