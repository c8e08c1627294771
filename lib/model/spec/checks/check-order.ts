/** Validates `dependsOn`, the services that a service waits for, and `preDeploy`, a command that runs before its rollout. */

import { invalidSpecError } from '../../validate.js'
import { dependencyCycle, namesAwaited, resolveDependency } from '../order.js'
import type { ServiceSpec } from '../service.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkOrder({ dependsOn = [], preDeploy, mode }: ServiceSpec): void {
  const names = dependsOn.map((each) => resolveDependency(each).service)
  for (const [index, name] of names.entries()) {
    if (names.indexOf(name) < index) throw invalidSpecError(`dependsOn[${index}]`, 'is named twice; name it once', name)
  }
  if (preDeploy === undefined) return
  if (!preDeploy.command[0]?.trim()) {
    throw invalidSpecError('preDeploy.command', 'expected a program and its arguments, like ["npm", "run", "migrate"]', undefined)
  }
  if (mode?.job !== undefined)
    throw invalidSpecError('preDeploy', 'a job has no rollout; let it depend on another job instead', undefined)
}

/**
 * Rejects a spec that would close a cycle with the services that `specOf` finds. A service waits for those in `dependsOn`, and
 * for those in `placement.with`, whose node it must share.
 */
export function rejectCycle(spec: ServiceSpec, specOf: (name: string) => ServiceSpec | undefined): void {
  const cycle = dependencyCycle(spec.name, (name) => namesAwaited(name === spec.name ? spec : specOf(name)))
  if (cycle === undefined) return
  if (cycle.length > 2 && spec.placement?.with?.includes(cycle[1] as string)) {
    const message = `the services would wait for each other (${cycle.join(' → ')}); one side is enough to keep two services together`
    throw invalidSpecError('placement.with', message, undefined)
  }
  throw invalidSpecError('dependsOn', `the dependencies form a cycle (${cycle.join(' → ')}); remove one of them`, undefined)
}
