/**
 * Adds distributed `locks`, `singleton` and `cron` to the client API, and `duties`, which lists and controls such work. The
 * coordinator implements them under leases: time-limited claims that this process keeps renewing.
 */
import type { Coordination } from '../../protocol/contract/apps/leases.js'
import type { Coordinator } from './coordinator.js'

export interface WithCoordinator {
  /** Holds the leases of one namespace. The peer or client stops it. */
  readonly coordinator: Coordinator
}

export function coordinationClient({ coordinator }: WithCoordinator): Coordination {
  return coordinator.api
}
