/** The public types of the cluster's history. See docs/guides/events.md. */
import type { EventFacts } from '../model/event.js'

export interface ClusterEvent extends EventFacts {
  /** Rises with each event. */
  readonly id: number
  readonly at: Date
  /** The name of the peer that asked, or a client's role and host. Absent if the cluster acted by itself. */
  readonly by?: string
  /** The event as one line, without its time. */
  readonly text: string
  /** True if a manager without quorum answered. Later events may be missing. */
  readonly stale?: boolean
}

export interface EventOptions {
  /** Default: all events that are kept. */
  readonly since?: Date
  /** Continues with new events, across leader changes, until `signal` aborts or the peer or client stops. */
  readonly follow?: boolean
  readonly signal?: AbortSignal
}
