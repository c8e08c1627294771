/**
 * The invariants (promises) that the pairwise tests, `npm run pairs`, check on a simulated cluster. Each has a checker file of
 * the same name in this folder.
 */
export type InvariantName =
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

/**
 * A violation of an invariant. It fails the case unless an exception covers it: a rule that tolerates it in limited
 * circumstances, such as during a host's outage. Exceptions match on the fields after `text`, and never cover an anomaly without
 * a `kind`.
 */
export interface Anomaly {
  readonly promise: InvariantName
  readonly text: string
  /**
   * The less obvious kinds: `left-behind` is a replica that starts without its data, `unguarded` an access rule that has not
   * reached a proxy, and `busy-worker` a scale-down that stops a busy task instead of an idle one. A success was reported
   * although the version has never worked (`untried`), an old task still runs (`outdated`) or replicas are missing (`too-few`).
   */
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
  /** The hosts that the request, command or wait depended on. */
  readonly hosts?: readonly string[]
  /** The name prefix of the affected services. Undefined for the service under test. */
  readonly about?: string | undefined
  readonly version?: string | undefined
  readonly slot?: number
  /** The number of replicas that do not run. */
  readonly missing?: number
  /** The reason code of a failure. */
  readonly reason?: string
}
