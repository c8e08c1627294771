/**
 * Tracks disruption budgets for the leader to send to workers: the `availability.minRunning` of each service whose driver is not
 * built in. Another system may evict such tasks, so it must know the limit.
 */

import { abilitiesOf, driverOf } from '../../model/nodes/driver-abilities.js'
import type { ServiceSpec } from '../../model/spec/service.js'
import type { ServiceBudget } from '../../protocol/contract/peers/session.js'
import type { RecordChange } from '../../protocol/store/watch/changes.js'

export class BudgetSource {
  /** A change gives a new list, so readers compare by identity. */
  all: readonly ServiceBudget[] = []

  /** Returns whether the budgets have changed. */
  apply(change: Extract<RecordChange, { kind: 'service' }>): boolean {
    return change.type === 'set' ? this.set(change.object.id, change.object.spec) : this.set(change.was.id, undefined)
  }

  set(service: string, spec: ServiceSpec | undefined): boolean {
    const [driver, minRunning] = [driverOf(spec?.task ?? {}), spec?.availability?.minRunning]
    // `isAssumed` marks a driver that is not built in.
    const now = minRunning && abilitiesOf(driver).isAssumed ? { service, driver, minRunning } : undefined
    const was = this.all.find((each) => each.service === service)
    if (was?.minRunning === now?.minRunning && was?.driver === now?.driver) return false
    this.all = this.all.filter((each) => each !== was).concat(now ?? [])
    return true
  }
}
