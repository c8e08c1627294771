/**
 * Reason codes for the service states that code needs to test for: those of rollouts, of job schedules, and of rebalances, which
 * move tasks to spread them over the nodes.
 */

export type ServiceReason =
  /** The service has no desired tasks, so its rollout cannot finish. */
  { readonly code: 'rollout-untried' } | { readonly code: 'schedule-suspended' } | RebalanceReason

/** Why a rebalance plans no move. Later releases may add codes. */
export type RebalanceReason = { readonly code: 'already-rebalancing' }

const texts = {
  'rollout-untried': 'waits until the service has a task that can try this version',
  'already-rebalancing': 'a rebalance is under way',
} as const

/** The message for a reason. `schedule-suspended` has none, because it appears only in an event, which stores its own text. */
export function describeServiceReason({ code }: Exclude<ServiceReason, { code: 'schedule-suspended' }>): string {
  return texts[code]
}
