/** The reasons of rollouts, schedules and rebalances that the log stores, or that release 0.6.0 compares. Never reword them. Pure. */

import type { ServiceReason } from '../reasons/service.js'

const texts = {
  'rollout-untried': 'waits until the service has a task that can try this version',
  'schedule-suspended': 'the schedule is suspended, so later times are skipped too',
  'already-rebalancing': 'a rebalance is under way',
} as const
const codes = Object.keys(texts) as readonly ServiceReason['code'][]

export function legacyServiceText({ code }: ServiceReason): string {
  return texts[code]
}

export function serviceReasonOf(text: string | undefined): ServiceReason | undefined {
  const code = codes.find((each) => texts[each] === text)
  return code && { code }
}
