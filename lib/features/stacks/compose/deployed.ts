/**
 * Looks up the mode (Swarm or Compose) and the Compose project name with which a stack was deployed, from its services or else
 * its release history. They decide by whose rules its files are parsed.
 */

import { isSkeinError } from '../../../base/errors.js'
import { isOneOff } from '../../../model/spec/one-off.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { type StackModeInfo, stackModeInfoOf } from '../../../model/stacks/stack-mode.js'
import type { DeployedDialect } from './choose-dialect.js'

/**
 * Resolves with undefined for a new stack.
 * @param named The services of the files.
 */
export type FindDeployed = (
  stack: string,
  named: ReadonlySet<string>,
) => Promise<(DeployedDialect & { readonly specs: readonly ServiceSpec[] }) | undefined>

interface Listed<Item> {
  readonly items: readonly Item[]
}

interface Client<Call> {
  readonly services: {
    list(filter: { readonly labels: Record<string, string> }, call: Call): Promise<Listed<{ readonly spec: ServiceSpec }>>
  }
  readonly stacks: {
    history(stack: string, call: Call): Promise<Listed<Partial<StackModeInfo> & { readonly services: readonly unknown[] }>>
  }
}

/** @param removedOf Gives the specs of the services that were removed without their history. Without it, the history decides. */
export function deployedIn<Call>(
  cluster: Client<Call>,
  call: Call,
  removedOf?: (stack: string) => Promise<readonly ServiceSpec[]>,
): FindDeployed {
  return async (stack, named) => {
    const { items } = await cluster.services.list({ labels: { [stackLabel]: stack } }, call)
    const running = items.map(({ spec }) => spec).filter((spec) => spec.labels?.[stackLabel] === stack && !isOneOff(spec))
    const specs = running.length > 0 ? running : ((await removedOf?.(stack)) ?? [])
    // A service that the files no longer name may have missed a change, so it counts only if there is no other.
    const current = specs.filter(({ name }) => named.has(name))
    if (specs.length > 0) return { ...stackModeInfoOf(current.length > 0 ? current : specs), isDown: running.length === 0, specs }
    const { items: releases } = await cluster.stacks.history(stack, call).catch(noHistory)
    const last = releases.find(({ services }) => services.length > 0)
    return last && { mode: last.mode ?? 'swarm', ...(last.project && { project: last.project }), isDown: true, specs }
  }
}

function noHistory(error: unknown): Listed<never> {
  if (isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')) return { items: [] }
  throw error
}
