/** The client's `services.stop` and `start`, and the wait until the tasks of stopped services have exited. */

import { preDeployLabels } from '../../../model/spec/one-off.js'
import type { WaitingCall } from '../../../protocol/contract/call.js'
import { signalOf } from '../../../protocol/contract/call-options.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { NamedGoal, ServiceOutcome } from '../../../protocol/contract/waiting.js'
import { type ClientDeps, waitingCallOptions } from '../calls.js'
import { goalUnlessStopped } from '../follow/goals.js'
import { Workflow } from '../workflow.js'
import { withServingVersions } from './cancelled-updates.js'
import { reachAll } from './goals.js'

export async function stopService(deps: ClientDeps, ref: string, o: WaitingCall | undefined): Promise<Service> {
  const flow = new Workflow(deps, 'services.stop', o, waitingCallOptions.own)
  const service = await deps.call('services.stop', { ref }, o, waitingCallOptions)
  // `cancelled`: the stop has interrupted the service's migration or pre-deploy task.
  if (service.cancelled) deps.warnings.ofResult(cancellationText(service), 'rollout', o)
  for (const text of service.warnings ?? []) deps.warnings.ofResult(text, 'rollout', o)
  const [outcome] = o?.wait === true ? await awaitStops(flow, [service]) : []
  return outcome?.service ?? service
}

export async function startService(deps: ClientDeps, ref: string, o: WaitingCall | undefined): Promise<Service> {
  const flow = new Workflow(deps, 'services.start', o, waitingCallOptions.own)
  const start = async (): Promise<Service> => {
    const started = await deps.call('services.start', { ref }, o, waitingCallOptions)
    const [serving = started] = o?.wait === true ? await withServingVersions(flow, [started]) : []
    return serving
  }
  const service = await deps.done(o, start, (started) => goalUnlessStopped('scale', started))
  return o?.wait === true ? await deps.cluster.services.get(service.id, signalOf(o)) : service
}

export function cancellationText({ name, spec, why }: Service): string {
  return `${spec.preDeploy ? 'the deploy of ' : ''}${name} has not completed, and a start does not repeat it: ${why}`
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION, ERR_SKEIN_NOT_CONVERGED, ERR_SKEIN_ABORTED */
export async function awaitStops(flow: Workflow, stopped: readonly Service[]): Promise<readonly ServiceOutcome[]> {
  const outcomes = await reachAll(flow, await stopGoals(flow, stopped))
  const now = await Promise.all(stopped.map(({ id }) => flow.cluster.services.get(id, flow.call)))
  return now.map((service, at) => ({ service, state: 'converged', waited: outcomes[at] }))
}

/** Lists the services whose tasks must exit. That includes the pre-deploy jobs, because they use their service's volumes. */
export async function stopGoals(flow: Workflow, services: readonly Service[]): Promise<readonly NamedGoal[]> {
  const all = [...services]
  for (const { id, spec } of services)
    if (spec.preDeploy !== undefined)
      all.push(...(await flow.cluster.services.list({ labels: { [preDeployLabels.service]: id } }, flow.call)).items)
  return all.map(({ id, name }) => ({ name, goal: { type: 'stopped', service: id } }))
}
