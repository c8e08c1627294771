/** What the demo and the process of a peer send each other. */
import type { LivenessReport } from './liveness-reports.js'

/** Silences or heals the links to the named peers. An empty list means all peers. */
export interface LinkCommand {
  readonly links: 'silent' | 'healed'
  readonly names: readonly string[]
}

/** What a peer sends back. `done` confirms an order. */
export type DemoPeerReport = { readonly type: 'done' } | ({ readonly type: 'sighting' } & LivenessReport)
