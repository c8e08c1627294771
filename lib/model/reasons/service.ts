/** Reason codes for the states of rollouts, schedules and rebalances that code needs to test for. */

export type ServiceReason =
  /** The service has no desired tasks, so its rollout cannot finish. */
  { readonly code: 'rollout-untried' } | { readonly code: 'schedule-suspended' } | RebalanceReason

/** Why a rebalance plans no move. Later releases may add codes. */
export type RebalanceReason = { readonly code: 'already-rebalancing' }

const texts = {
  'rollout-untried': 'waits until the service has a task that can try this version',
  'already-rebalancing': 'a rebalance is under way',
} as const

/** A suspension is shown only by its event, which keeps the stored text. */
export function describeServiceReason({ code }: Exclude<ServiceReason, { code: 'schedule-suspended' }>): string {
  return texts[code]
}
