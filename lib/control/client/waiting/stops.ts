/** Stops services, and waits for the end of their tasks. */

import { preDeployLabels } from '../../../model/spec/one-off.js'
import type { WaitingCall } from '../../../protocol/contract/call.js'
import { headOf } from '../../../protocol/contract/call-options.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { LongCall, NamedGoal, WaitEvent } from '../../../protocol/contract/waiting.js'
import type { ClientWorld } from '../calls.js'
import { Workflow } from '../workflow.js'
import { reachAll } from './goals.js'

export async function stopService(
  world: ClientWorld,
  ref: string,
  o: (WaitingCall & LongCall<WaitEvent>) | undefined,
): Promise<Service> {
  const own = ['wait', 'onProgress']
  headOf('services.stop', o, own)
  const flow = new Workflow(world, 'services.stop', o, ['wait'])
  const service = await world.call('services.stop', { ref }, o, { own })
  if (o?.wait !== true) return service
  await reachAll(flow, await stopGoals(flow, [service]))
  return await world.cluster.services.get(service.id, flow.call)
}

/** A pre-deploy task uses the volumes of its service, so its end is awaited too. */
export async function stopGoals(flow: Workflow, services: readonly Service[]): Promise<readonly NamedGoal[]> {
  const all = [...services]
  for (const { id, spec } of services)
    if (spec.preDeploy !== undefined)
      all.push(...(await flow.cluster.services.list({ labels: { [preDeployLabels.service]: id } }, flow.call)).items)
  return all.map(({ id, name }) => ({ name, goal: { type: 'stopped', service: id } }))
}
