/** What the demo sends to the process of a peer. */

/** Silences or heals the links to the named peers. An empty list means all peers. */
export interface LinkOrder {
  readonly links: 'silent' | 'healed'
  readonly names: readonly string[]
}
