/**
 * Completes the handover of a route or published port (an address) from one service, its owner, to another. The leader switches
 * it once the new service is ready to serve. `served.waiting` lists the addresses that a service declares but has not got yet. A
 * version is proven once it has run for its monitor period without failing.
 */
import { isFailing } from '../../model/spec/health.js'
import type { Service } from '../../model/spec/service.js'
import { haveSameProgram } from '../../model/spec/spec-change.js'
import { stackLabel } from '../../model/stacks/stack-label.js'
import { openCanaryOf } from '../../model/tasks/canary.js'
import { isProven } from '../../model/tasks/rollout.js'
import { inNamespace } from '../../model/tenants/namespace.js'
import { portWaitOf } from '../../protocol/store/resources/service/port-wait.js'
import { type PendingSwitch, pendingSwitches } from '../../protocol/store/resources/service/served-addresses.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { PlanStep } from './plan.js'

export function* planRouteSwitches(view: StoreView): Generator<PlanStep, void> {
  for (const { id } of [...view.services()].filter(({ served }) => served?.waiting !== undefined)) {
    const service = view.service(id)
    if (service === undefined || !isReadyToServe(view, service)) continue
    const addresses = pendingSwitches(view, service)
      .filter((pending) => !pending.isContested && (isProven(service) || !needsProof(view, service, pending)))
      .map(({ address }) => address)
    if (addresses.length > 0) yield { ops: [{ op: 'routes.switch', id, addresses }], wakeAtMs: undefined }
  }
}

/** True if the successor must pass its monitor period before it gets the address. */
function needsProof(view: StoreView, service: Service, { address, owner }: PendingSwitch): boolean {
  // The owner cannot take back an address that it no longer declares.
  if (service.served?.waiting?.some((each) => each.address === address && each.from === address)) return true
  // The new service takes over only part of the owner's paths. That waits for the monitor period only within a stack deploy. Any
  // other caller expects the path to have moved once the tasks are ready.
  const stack = service.spec.labels?.[stackLabel]
  if (stack === undefined || owner.namespace !== service.namespace) return false
  const { run } = view.releasesOf({ stack, ...inNamespace(service.namespace) }).findLast((each) => each.run) ?? {}
  return [service, owner].every(({ spec }) => run?.intent.services.some(({ name }) => name === spec.name))
}

/** A healthy task accepts connections, and no task of an earlier version, which does not know the route, gets requests. */
function isReadyToServe(view: StoreView, service: Service): boolean {
  const spec = view.spec(service.id, service.specVersion)
  // Not before the version has accepted a connection, and any canary has been promoted.
  if (spec === undefined || portWaitOf(view, service) !== undefined || openCanaryOf(service) !== undefined) return false
  if (service.autoscaled?.replicas === 0) return isProven(service)
  const running = [...view.tasksOfService(service.id)].filter(
    ({ desired, observed }) => desired === 'running' && observed === 'running',
  )
  const versions = new Set(running.map(({ specVersion }) => specVersion))
  return (
    running.some((task) => !isFailing(task) && view.node(task.node ?? '')?.state === 'ready') &&
    [...versions].every((version) => haveSameProgram(view.spec(service.id, version) ?? spec, spec))
  )
}
