/**
 * Rejects a stack that uses features that its remote drivers do not support. A remote driver runs tasks in another system, such
 * as Kubernetes, instead of on the node itself. The check runs before anything is built or written, and its errors point to lines
 * of the stack files.
 */

import { existsSync } from 'node:fs'
import type { Workflow } from '../../../control/client/workflow.js'
import { abilitiesOf, driverOf } from '../../../model/nodes/driver-abilities.js'
import { remoteAbilitiesIn } from '../../../model/nodes/driver-status.js'
import { resolveDependency } from '../../../model/spec/order.js'
import { ownImageViolation, remoteDriverViolations } from '../../../model/spec/remote-needs.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import type { InNamespace } from '../../../model/tenants/namespace.js'
import { invalidSpecError } from '../../../model/validate.js'
import { invalidStackError, originOf } from '../compose/load-from.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_STACK, or ERR_SKEIN_INVALID_SPEC for a stack without files */
export async function rejectUnsupportedOnRemote(flow: Workflow, stack: Stack, owner?: InNamespace): Promise<void> {
  // `isAssumed` is true for every driver that is not built in. Only the nodes can tell whether such a driver is remote.
  const candidates = stack.services.filter(({ task }) => abilitiesOf(driverOf(task)).isAssumed)
  if (candidates.length === 0) return
  // The caller's access key may lack the right to list nodes. The leader checks each write in any case.
  const { items: nodes } = await flow.cluster.nodes.list(flow.call).catch(() => ({ items: [] }))
  const problems = candidates.flatMap((spec) => {
    const remoteAbilities = remoteAbilitiesIn(nodes, driverOf(spec.task))
    if (remoteAbilities === undefined) return []
    const violations = remoteDriverViolations(spec, remoteAbilities, stack.services, owner)
    if (isBuiltWithoutRegistry(stack, spec)) violations.push(ownImageViolation(spec))
    if (violations.length === 0) warnOfDependencies(flow, spec)
    return violations.map((violation) => ({ ...violation, kind: 'service' as const, name: spec.name }))
  })
  const [first] = problems
  if (first === undefined) return
  const origin = originOf(stack)
  if (origin === undefined) throw invalidSpecError(first.path, `${first.name}: ${first.why}`, undefined)
  const placed = problems.map((problem) => ({ ...origin.locationOf(problem), why: problem.why }))
  throw invalidStackError(
    origin.files,
    placed.sort((a, b) => a.line - b.line),
  )
}

/**
 * Whether the deploy builds the image without pushing it to a registry, as it does for a name without a slash. The leader detects
 * other images that exist only in the cluster.
 */
function isBuiltWithoutRegistry({ builds, services }: Stack, { task: { image } }: ServiceSpec): boolean {
  if (image === undefined || image.includes('/')) return false
  const builders = services.filter(({ task }) => task.image === image)
  // If the file also names an `image` (`hasImage`) and the build context is missing, the image is pulled instead of built.
  return builds.some(
    ({ service, context, files, hasImage }) =>
      builders.some(({ name }) => name === service) && (!hasImage || files !== undefined || existsSync(context)),
  )
}

/**
 * `depends_on` still orders the starts, but a program often connects to its dependency by name, which a remote driver does not
 * resolve.
 */
function warnOfDependencies(flow: Workflow, { name, task, dependsOn = [] }: ServiceSpec): void {
  const used = dependsOn.map(resolveDependency).filter(({ condition }) => condition !== 'service_completed_successfully')
  if (used.length === 0) return
  const others = used.map(({ service }) => service).join(', ')
  flow.warn('names', `${name} depends on ${others}, but the ${driverOf(task)} driver does not resolve the names of services`)
}
