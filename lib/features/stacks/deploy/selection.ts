/**
 * Narrows a deploy to selected services of a stack. Rejects such a partial deploy if it would take a route, port or volume from
 * an unselected service, or leave that service in a different mode (Compose or Swarm).
 */

import { SkeinError } from '../../../base/errors.js'
import { namesAwaited, resolveDependency } from '../../../model/spec/order.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { namesUsed } from '../../../model/stacks/generations.js'
import type { Stack } from '../../../model/stacks/loaded-stack.js'
import { keyOf, membersNamed } from '../../../model/stacks/members.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { modeOfService, type StackMode } from '../../../model/stacks/stack-mode.js'
import { claimsConflict, claimsOf } from '../../../model/traffic/handover.js'
import { invalidOption } from '../../../protocol/contract/call-options.js'
import type { Service } from '../../../protocol/contract/service-state.js'

export interface SelectionOptions {
  readonly services?: readonly string[] | undefined
  readonly dependencies?: boolean | undefined
}

export interface ServiceSelection {
  /** The services that the caller has named, or else all. */
  readonly named: readonly string[]
  /** The stack with only those services and their dependencies. The others are in `leftOut`. */
  readonly stack: Stack
  readonly isPartial: boolean
}

/** An empty list usually comes from a filter that matched nothing, and must not mean all. */
export function checkServices(call: string, services: readonly string[] | undefined): void {
  if (services === undefined || (Array.isArray(services) && services.length > 0 && services.every(isText))) return
  throw invalidOption('services', `${call}: services: expected a list with the name of at least one service`, undefined)
}

function isText(value: unknown): boolean {
  return typeof value === 'string'
}

/** @throws {SkeinError} ERR_SKEIN_NOT_FOUND */
export function selectServices(fullStack: Stack, { services: refs, dependencies = true }: SelectionOptions): ServiceSelection {
  const specs = new Map(fullStack.services.map((spec) => [spec.name, spec]))
  const named = refs === undefined ? [...specs.keys()] : membersNamed(fullStack.name, refs, [...specs.keys()])
  const chosen = new Set(named)
  if (dependencies)
    for (const name of chosen) for (const other of namesAwaited(specs.get(name))) if (specs.has(other)) chosen.add(other)
  if (chosen.size === specs.size) return { named, stack: fullStack, isPartial: false }
  const services = fullStack.services.filter(({ name }) => chosen.has(name))
  const usedOf = (kind: 'secret' | 'config') =>
    fullStack[`${kind}s`].filter(({ name }) => services.some((spec) => namesUsed(spec, kind).includes(name)))
  const stack = {
    ...fullStack,
    services,
    builds: fullStack.builds.filter(({ service }) => chosen.has(service)),
    secrets: usedOf('secret'),
    configs: usedOf('config'),
    networks: fullStack.networks.filter(({ name }) => services.some(({ task }) => task.networks?.includes(name))),
    leftOut: [...fullStack.leftOut, ...[...specs.keys()].filter((name) => !chosen.has(name))],
  }
  return { named, stack, isPartial: true }
}

/** A service that is deployed without its dependencies must not wait for those that do not run. A later deploy adds them again. */
export function withoutAbsentDependencies(spec: ServiceSpec, { leftOut }: Stack, current: readonly Service[]): ServiceSpec {
  const { dependsOn, ...rest } = spec
  const isAbsent = (name: string): boolean =>
    leftOut.includes(name) && !current.some((each) => each.name === name && !each.stopped)
  const present = dependsOn?.filter((each) => !isAbsent(resolveDependency(each).service)) ?? []
  return present.length === 0 ? rest : { ...rest, dependsOn: present }
}

/**
 * @param selected The final specs of the selection.
 * @param others The final specs that the files give to the other services.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export function rejectConflicts(
  { name: stack, mode }: { readonly name: string; readonly mode: StackMode },
  selected: readonly ServiceSpec[],
  others: readonly ServiceSpec[],
  current: readonly Service[],
): void {
  const running = new Map(current.filter(({ spec }) => spec.labels?.[stackLabel] === stack).map((each) => [each.name, each]))
  for (const other of others) {
    const holder = running.get(other.name)
    if (holder === undefined) continue
    if (modeOfService(holder.spec) !== mode)
      throw rejection(`${holder.name} would stay in the other mode`, 'deploy the whole stack')
    // A spec's claims are the routes, ports and volumes that it uses. Only a conflict that this deploy introduces is rejected. A
    // volume that the files still give to both services is not one.
    const [claimed, stillWanted] = [claimsOf(holder.spec, holder.ports), claimsOf(other).volumes]
    for (const spec of selected) {
      const [wanted, was] = [claimsOf(spec), running.get(spec.name)]
      const had = was && claimsOf(was.spec, was.ports)
      const volume = wanted.volumes.find((each) => claimed.volumes.includes(each) && !stillWanted.includes(each))
      const takesAddress = claimsConflict(wanted, claimed) && !(had && claimsConflict(had, claimed))
      const taken = takesAddress ? 'a route or port' : volume && !had?.volumes.includes(volume) && `the volume ${volume}`
      if (taken)
        throw rejection(`${spec.name} would take ${taken} from ${holder.name}`, `deploy ${keyOf(stack, holder.name)} too`)
    }
  }
}

function rejection(problem: string, hint: string): SkeinError {
  const message = `${problem}, because only some services are deployed; ${hint}; nothing was changed`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'services', reason: 'in-use' })
}
