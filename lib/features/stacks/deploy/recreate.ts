/**
 * Implements the deploy options `recreate` and `anonymousVolumes`. In Compose mode, which gives a stack Docker Compose's
 * behaviour, a new task can reuse the previous task's container. So recreating a service must discard its containers as well as
 * restart it.
 */

import { randomBytes } from 'node:crypto'
import type { Workflow } from '../../../control/client/workflow.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { haveSameProgram } from '../../../model/spec/spec-change.js'
import { carriedTemplateOf, withCarriedTemplate } from '../../../model/stacks/carried-volumes.js'
import { shareContainers } from '../../../model/stacks/container-reuse.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import type { Call } from '../../../protocol/contract/call.js'
import type { StackMemory } from '../../../protocol/contract/data/stack-memory.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { PlanOptions } from '../../../protocol/contract/stacks.js'

/**
 * Makes the next tasks of a service in Compose mode keep or renew their anonymous volumes. The "template" identifies the set of
 * volumes, so a random one gives fresh volumes.
 * @param current The deployed spec, or undefined for a new service.
 */
export function withAnonymousVolumes(
  spec: ServiceSpec,
  current: ServiceSpec | undefined,
  { templates }: StackMemory,
  policy: PlanOptions['anonymousVolumes'],
): ServiceSpec {
  const template = templates.find(({ service }) => service === spec.name)?.template
  if (current === undefined || template === undefined || modeOfService(spec) !== 'compose') return spec
  if (policy === 'renew') return withCarriedTemplate(spec, randomBytes(8).toString('hex'))
  // If the tasks are replaced, they keep the volumes on request, or along with their containers. Otherwise the template is
  // written into the spec ("carried") only if the deployed spec has one.
  const keeps = replacesTasks(current, spec)
    ? policy === 'keep' || keepsContainers(current, spec)
    : carriedTemplateOf(current) !== undefined
  return keeps ? withCarriedTemplate(spec, template) : spec
}

/**
 * The named services that need a restart because the deploy would not replace their tasks, in dependency order. Stopped services
 * and scheduled jobs are skipped.
 */
export function toRecreate(
  specs: readonly ServiceSpec[],
  named: readonly string[],
  current: readonly Service[],
): readonly string[] {
  return specs.flatMap((spec) => {
    const was = named.includes(spec.name) ? current.find(({ name }) => name === spec.name) : undefined
    return was === undefined || was.stopped || spec.mode?.schedule !== undefined || replacesTasks(was.spec, spec) ? [] : spec.name
  })
}

/** The named services that would otherwise start their old containers again, including stopped ones. */
export function toDiscard(
  specs: readonly ServiceSpec[],
  named: readonly string[],
  current: readonly Service[],
): readonly Service[] {
  return current.filter(
    (was) => named.includes(was.name) && specs.some((spec) => spec.name === was.name && keepsContainers(was.spec, spec)),
  )
}

/**
 * Call this before the deploy waits for any service, because the files in its old container may be what makes a service fail.
 * Resolves with true if a service was restarted, which gives it a new version.
 */
export async function discardContainers(
  flow: Workflow,
  services: readonly Service[],
  starts: readonly Service[],
): Promise<boolean> {
  if (!(await discard(flow, services))) return false
  // The old container's failures would count against such a rollout.
  const failing = services
    .filter(({ id, stopped }) => !stopped || starts.some((each) => each.id === id))
    .filter(({ rollout }) => rollout?.phase === 'paused' || rollout?.phase === 'rolling-back')
  for (const { id } of failing) await restartQuietly(flow, id, flow.call)
  return failing.length > 0
}

/**
 * Discards the service's containers again, and restarts it. A failing service has created a new container since
 * `discardContainers`, and a restart alone would reuse that.
 */
export async function recreateService(
  flow: Workflow,
  service: string,
  discarded: readonly Service[],
  call: Call,
): Promise<Service> {
  const own = discarded.filter(({ name }) => name === service)
  await discard(flow, own)
  return await restartQuietly(flow, service, call)
}

/** Resolves with false if there is nothing to discard. */
async function discard(flow: Workflow, services: readonly Service[]): Promise<boolean> {
  if (services.length === 0) return false
  for (const { id } of services) await flow.calls.call('services.discardContainers', { ref: id }, flow.call, { name: flow.name })
  return true
}

/** A restart warns if it replaces a container, which is the purpose of `recreateService`. */
function restartQuietly({ cluster }: Workflow, service: string, call: Call): Promise<Service> {
  return cluster.services.restart(service, { ...call, onWarning: () => undefined })
}

function keepsContainers(was: ServiceSpec, now: ServiceSpec): boolean {
  return shareContainers(resolveServiceSpec(was).resolved, resolveServiceSpec(now).resolved)
}

function replacesTasks(was: ServiceSpec, now: ServiceSpec): boolean {
  return !haveSameProgram(resolveServiceSpec(was).resolved, resolveServiceSpec(now).resolved)
}
