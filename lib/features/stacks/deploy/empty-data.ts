/** Upgrades and resets often delete or move a directory between `down` and `up`. */

import type { Workflow } from '../../../control/client/workflow.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Call } from '../../../protocol/contract/call.js'

/** @param idle The specs of services that a user has stopped or removed. */
export async function acceptEmptyData(flow: Workflow, idle: readonly ServiceSpec[], call: Call): Promise<void> {
  const specs = idle.filter(({ task }) => task.mounts?.some(({ type }) => type !== 'tmpfs'))
  if (specs.length === 0) return
  const { items } = await flow.calls.call('volumes.acceptEmpty', { specs }, call, { name: flow.name })
  for (const what of items)
    flow.warn(
      'volume',
      `the ${what} no longer has its earlier data, so its service starts without that; if a disk is not mounted, stop the service, and mount it`,
    )
}
