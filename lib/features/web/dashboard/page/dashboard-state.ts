/**
 * The context that all components of the dashboard share: the cluster's live data, the session, and `propose`, which opens the
 * confirmation dialog for an action.
 */
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type {
  DashboardMetrics,
  DashboardTaskRow,
  DirectAction,
  EventRow,
  NodeRow,
  PlannedAction,
  ProblemRow,
  QueueRow,
  ServiceRow,
  SessionIdentity,
} from '../protocol.js'

/** An action that waits for confirmation. */
export interface PendingAction {
  readonly action: DirectAction | PlannedAction
  /** The name of the action's target. */
  readonly name: string
}

export interface DashboardState {
  readonly identity: SessionIdentity
  /** The tables may be out of date, and the cluster would accept no change. */
  readonly isOld: boolean
  /** A manager responds, even if it knows no leader. */
  readonly isStatusCurrent: boolean
  readonly leader: string | undefined
  /** Services and nodes are sorted with the unhealthy ones first. */
  readonly services: readonly ServiceRow[]
  readonly nodes: readonly NodeRow[]
  readonly tasks: readonly DashboardTaskRow[]
  readonly queues: readonly QueueRow[] | undefined
  /** Changes after each action, so that a panel can show its effect at once. */
  readonly revision: string
  readonly events: readonly EventRow[]
  readonly problems: readonly ProblemRow[] | undefined
  /** By the id of a service or a node. */
  readonly usage: ReadonlyMap<string, DashboardMetrics>
  readonly propose: (proposal: PendingAction) => void
}

export const DashboardContext = createContext<DashboardState | undefined>(undefined)

export function useDashboard(): DashboardState {
  return useContext(DashboardContext) as DashboardState
}
