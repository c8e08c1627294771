/**
 * The records of the cluster's event log, and how many are retained. Events are recorded once all managers support feature level
 * 3, and never contain `undefined`.
 */

import type { Shortage } from './tasks/shortage.js'
import type { InNamespace } from './tenants/namespace.js'

/** The kinds of cluster events. */
export const eventKinds = [
  'service',
  'rollout',
  'task',
  'node',
  'leader',
  'secret',
  'config',
  'network',
  'cluster',
  'job',
  'namespace',
  'volume',
] as const
/** What a cluster event is about. */
export type EventKind = (typeof eventKinds)[number]

/** What an event is about: the kind of object, its name, and what happened to it. */
export interface EventFacts extends InNamespace {
  /** What sort of thing happened. */
  readonly kind: EventKind
  /** One word, such as `created`. docs/guides/events.md lists the actions of each kind. */
  readonly action: string
  /** The name of the object. */
  readonly name: string
  /** The changed fields, or the reason. Never the value of a variable or a secret. May be empty. */
  readonly detail: string
  /** The last output of a failed task. */
  readonly lines?: readonly string[]
  /** What is missing, for the action `lacks-nodes`. */
  readonly shortage?: Shortage
}

export interface StoredEvent extends EventFacts {
  /** Counts the cluster's events from 1. */
  readonly id: number
  readonly atMs: number
  /** The wall clock, if `atMs` was ahead of it. */
  readonly wallMs?: number
  /** The requester. Empty if the cluster acted by itself. */
  readonly by: string
}

/**
 * How many events of each group a namespace retains. The limits are separate, so that a crash loop or a flapping network cannot
 * evict the record of who changed what.
 */
export const eventsRetained = { changes: 1_000, nodes: 500, tasks: 200, runs: 200, missedRuns: 200, scalings: 200 } as const
/**
 * The limit for all tenant namespaces together, counting each event and each line of its output. It takes at most 40 MB, and
 * allows one failed task per tenant.
 */
export const tenantsEventLinesMax = 125_000
export type EventGroup = keyof typeof eventsRetained

/**
 * Chooses the retention limit that an event counts against. `runs` are job runs and volume snapshots that went well, and
 * `missedRuns` are the others. An empty `by` means that the cluster acted by itself.
 */
export function groupOf({ kind, action, by }: Pick<StoredEvent, 'kind' | 'action' | 'by'>): EventGroup {
  if (kind === 'job') return action === 'started' || action === 'succeeded' ? 'runs' : 'missedRuns'
  if (kind === 'volume' && (action === 'copied' || action === 'uncopied')) return action === 'copied' ? 'runs' : 'missedRuns'
  if (kind === 'service' && (action === 'autoscaled' || action === 'limited')) return 'scalings'
  if (kind === 'service' && (action === 'lacks-nodes' || action === 'has-nodes' || (by === '' && action.startsWith('rebalanc'))))
    return 'scalings'
  if (kind === 'task' || (kind === 'volume' && (action === 'retired' || action === 'evicted'))) return 'tasks'
  return (kind === 'node' || kind === 'leader') && by === '' ? 'nodes' : 'changes'
}

const textCharsMax = 300

/** Cuts a detail or a line to its limit, between whole characters. */
export function truncateEventText(text: string): string {
  if (text.length <= textCharsMax) return text
  // Copy the characters, because a slice would keep the whole text alive.
  return `${[...text.slice(0, textCharsMax)].slice(0, -1).join('')}…`
}
