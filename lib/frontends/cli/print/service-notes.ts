import type { Service } from '../../../protocol/contract/service-state.js'

/** What a count of running tasks does not show: a stop, autoscaling, tasks that are not ready, and a canary that holds the rollout back. */
export function serviceNotes({
  running,
  ready = running,
  rollout,
  rebalance,
  asleep,
  stopped,
  spec: { autoscale },
}: Service): readonly string[] {
  if (stopped) return ['stopped']
  const state = rollout?.canary?.state ?? 'promoted'
  return [
    ...(autoscale === undefined ? [] : [asleep ? 'asleep' : `auto ${autoscale.min}-${autoscale.max}`]),
    ...(ready < running ? [`${running - ready} not ready`] : []),
    ...(rebalance?.state === 'moving' ? ['rebalancing'] : []),
    ...(state === 'promoted' ? [] : [`canary ${state}`]),
  ]
}
