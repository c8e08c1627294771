/** The IPC messages between `skein demo` and its peer processes. */
import type { LivenessReport } from './liveness-reports.js'

/** Cuts (`silent`) or restores (`healed`) the connections to the named peers. An empty list means all peers. */
export interface LinkCommand {
  readonly links: 'silent' | 'healed'
  readonly names: readonly string[]
}

/** What a peer sends back. `done` confirms a `LinkCommand`, and `sighting` reports a change seen by its failure detector. */
export type DemoPeerReport = { readonly type: 'done' } | ({ readonly type: 'sighting' } & LivenessReport)
