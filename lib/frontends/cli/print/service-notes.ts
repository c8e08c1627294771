import type { Service } from '../../../protocol/contract/service-state.js'

/**
 * Short notes to print after a service's replica count: stopped, autoscaled or scaled to zero (`asleep`), tasks that are not
 * ready, a rebalance, or a canary that has not been promoted yet.
 */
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
