/** Each promise has the checker of the same name. */
export type PromiseName =
  | 'data'
  | 'serving'
  | 'settings'
  | 'routes'
  | 'evidence'
  | 'observed'
  | 'share'
  | 'due'
  | 'namespaces'
  | 'settling'
  | 'progress'
  | 'candour'
  | 'privacy'
  | 'releases'

/** What a checker holds against a promise. The fields after `text` are facts for the exceptions. No exception covers an anomaly without a kind. */
export interface Anomaly {
  readonly promise: PromiseName
  readonly text: string
  readonly kind?:
    | 'no-answer'
    | 'error-answer'
    | 'over-share'
    | 'busy-worker'
    | 'left-behind'
    | 'deleted'
    | 'unguarded'
    | 'untried'
    | 'outdated'
    | 'too-few'
    | 'failure'
    | 'late'
    | 'late-failover'
    | 'late-rollout'
    | 'late-snapshot'
    | 'killed-migration'
  /** When the request, command or wait began. Default: now. */
  readonly sinceMs?: number
  /** The hosts that it needed. */
  readonly hosts?: readonly string[]
  /** Set unless it is about the case's own service. */
  readonly about?: string | undefined
  readonly version?: string | undefined
  readonly slot?: number
  /** The number of replicas that do not run. */
  readonly missing?: number
  /** The reason code of a failure. */
  readonly reason?: string
}
