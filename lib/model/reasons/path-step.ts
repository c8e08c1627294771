/** `skein why URL` diagnoses a request's path step by step. These are the results that client code acts on. */

/** What a step of `why` has found. Later releases may add codes. */
export type PathStepReason =
  | { readonly code: 'published-port'; readonly port: number; readonly service: string }
  /** The service is scaled to zero. It can wake only while the cluster has a quorum. */
  | { readonly code: 'asleep'; readonly service: string; readonly canWake: boolean }
  /** The name resolves to a node, but also to these addresses, which no node has. */
  | { readonly code: 'foreign-addresses'; readonly addresses: readonly string[] }
