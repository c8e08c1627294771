/**
 * The public types and RPC declaration of `cluster.events`, the history of what has happened in the cluster. See
 * docs/guides/events.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import type { EventFacts } from '../../../model/event.js'
import type { NamespaceRef } from '../../../model/tenants/namespace.js'
import { defineMethod, returns } from '../define.js'
import { count, restrictedTo } from '../schemas.js'

/** One entry of the history that `cluster.events` yields. */
export interface ClusterEvent extends EventFacts {
  /** Rises with each event. */
  readonly id: number
  /** When it happened. */
  readonly at: Date
  /** The name of the peer that asked, or a client's role and host. Absent if the cluster acted by itself. */
  readonly by?: string
  /** The event as one line, without its time. */
  readonly text: string
  /** True if the response came from a manager without quorum. Later events may be missing. */
  readonly stale?: boolean
}

/** Where `events` and `audit` begin, and whether they wait for new entries. */
export interface EventOptions {
  /** Default: all events that are kept. */
  readonly since?: Date | undefined
  /** Continues with new events, across leader changes, until `signal` aborts or the peer or client stops. */
  readonly follow?: boolean | undefined
  /** Ends the stream. */
  readonly signal?: AbortSignal | undefined
}

/** @internal */
export const eventMethods = {
  /**
   * Events with ids above `after`. Without a quorum, the response is marked as stale. A caller with a worker's credentials is
   * 'restricted': the server sets `restrictedTo`, and leaves out events about secrets and configs. An access key needs at least
   * the role `viewer`.
   */
  'events.list': defineMethod({
    params: v.strictObject({ after: count, sinceMs: v.number(), restrictedTo }),
    result: returns<{
      readonly items: readonly ClusterEvent[]
      readonly newest: number
      readonly namespace?: NamespaceRef
      readonly stale?: boolean
    }>(),
    effect: 'read',
    stale: 'marked',
    access: 'restricted',
    keyRole: 'viewer',
    isList: true,
  }),
}
