/** What the demo and the process of a peer send each other. */
import type { Sighting } from './sightings.js'

/** Silences or heals the links to the named peers. An empty list means all peers. */
export interface LinkOrder {
  readonly links: 'silent' | 'healed'
  readonly names: readonly string[]
}

/** What a peer sends back. `done` confirms an order. */
export type PeerReport = { readonly type: 'done' } | ({ readonly type: 'sighting' } & Sighting)
