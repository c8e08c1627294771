/** The public `locks`, `duties`, `singleton` and `cron`. */
import type { Coordination } from '../../protocol/contract/apps/leases.js'
import type { Coordinator } from './coordinator.js'

export interface WithCoordinator {
  /** Holds the leases of one namespace. The peer or client stops it. */
  readonly coordinator: Coordinator
}

export function coordinationClient({ coordinator }: WithCoordinator): Coordination {
  return coordinator.api
}
