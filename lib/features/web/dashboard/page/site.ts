/** What every panel knows: the tables, the session, and how to propose an action. */
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type {
  Action,
  DashboardMetrics,
  EventRow,
  Identity,
  NodeRow,
  ProblemRow,
  QueueRow,
  ServiceRow,
  TaskRow,
} from '../protocol.js'

/** An action that waits for confirmation. */
export interface Proposal {
  readonly action: Action
  /** The name of the action's target. */
  readonly name: string
  /** What the action changes, if the page knows that already. */
  readonly changes?: readonly string[] | undefined
}

export interface Site {
  readonly identity: Identity
  /** The tables may be out of date, and the cluster would accept no change. */
  readonly isOld: boolean
  readonly leader: string | undefined
  /** Trouble first, as are the nodes. */
  readonly services: readonly ServiceRow[]
  readonly nodes: readonly NodeRow[]
  readonly tasks: readonly TaskRow[]
  readonly queues: readonly QueueRow[] | undefined
  /** Changes after each action, so that a panel can show its effect at once. */
  readonly revision: string
  readonly events: readonly EventRow[]
  readonly problems: readonly ProblemRow[] | undefined
  /** By the id of a service or a node. */
  readonly usage: ReadonlyMap<string, DashboardMetrics>
  readonly propose: (proposal: Proposal) => void
}

export const SiteContext = createContext<Site | undefined>(undefined)

export function useSite(): Site {
  return useContext(SiteContext) as Site
}
