/**
 * Runs on the leader, and finishes abandoned "takeovers". In a takeover, a deploy stops a service to make way for its successor.
 * If a later deploy interrupts it without inheriting that work, this controller restarts the stopped service, or removes it or
 * its failed successor.
 */

import { nanoid } from 'nanoid'
import { type ControllerLoop, controllerLoop } from '../../../control/manager/controllers/controller.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import type { Release } from '../../../model/stacks/release.js'
import { type TakeoverAction, takeoverActionsOf } from './overtaken-takeovers.js'

const pollMs = 2_000

export function takeoverController(deps: FeatureDeps): ControllerLoop {
  const { store, clock } = deps
  return controllerLoop(deps, {
    name: 'takeovers',
    subscribe: (wake) => [store.onWrite(['release'], () => wake())],
    async round({ view }) {
      let isOpen = false
      for (const release of [...view.releases()]) {
        const endings = takeoverActionsOf(store.view(), release, { nowMs: store.time.peek(), wallMs: clock.wallMs() })
        isOpen ||= endings.length > 0
        // One step at a time, because it may change what the others need.
        const next = endings.find((ending) => ending.type !== 'wait')
        if (next !== undefined) await carryOut(deps, release, next)
      }
      return isOpen ? { againMs: pollMs } : undefined
    },
  })
}

/** Calls the ordinary handlers in the submitter's name, as the release would have. */
async function carryOut(
  deps: FeatureDeps,
  { namespace, run }: Release,
  ending: Exclude<TakeoverAction, { type: 'wait' }>,
): Promise<void> {
  const { key: _key, ...named } = run?.submitter ?? {}
  const { id: ref, version } = ending.service
  const head = { requestId: nanoid(), namespace, deadlineMs: 30_000, principal: { ...named, role: 'operator' } } as const
  if (ending.type === 'remove') await deps.control().carryOut('services.remove', { ref }, head)
  else await deps.control().carryOut('services.replace', { ref, version, spec: ending.spec }, head)
}
