/** Validates `dependsOn` and `preDeploy`. */
import { dependencyConditions, dependencyCycle, resolveDependency } from './order.js'
import type { ServiceSpec } from './service.js'
import { flag, invalid, listOf, object, oneOf, optional, text, textMap, textOr, wholeNumber } from './validate.js'

const dependenciesMax = 64
const noNul = /^[^\0]*$/
const serviceSchema = text(/^[-\w]{1,63}$/, "a service's name")

export const orderEntries = {
  dependsOn: optional(
    listOf(
      textOr(
        serviceSchema,
        object({ service: serviceSchema, condition: optional(oneOf(dependencyConditions)), required: optional(flag()) }),
      ),
      dependenciesMax,
      'services, each a name or { service, condition }',
    ),
  ),
  preDeploy: optional(
    object({
      command: listOf(text(noNul, 'text without NUL'), 1024, 'command words'),
      env: optional(textMap(/^[^=\0]{1,256}$/, 'a variable name without "="', noNul, 'text (quote numbers and booleans)')),
      timeoutMs: optional(wholeNumber(1, 86_400_000, 'milliseconds')),
    }),
  ),
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
export function checkOrder({ dependsOn = [], preDeploy, mode }: ServiceSpec): void {
  const names = dependsOn.map((each) => resolveDependency(each).service)
  for (const [index, name] of names.entries()) {
    if (names.indexOf(name) < index) throw invalid(`dependsOn[${index}]`, 'is named twice; name it once', name)
  }
  if (preDeploy === undefined) return
  if (!preDeploy.command[0]?.trim()) {
    throw invalid('preDeploy.command', 'expected a program and its arguments, like ["npm", "run", "migrate"]', undefined)
  }
  if (mode?.job !== undefined) throw invalid('preDeploy', 'a job has no rollout; let it depend on another job instead', undefined)
}

/** Refuses a spec that would close a cycle with the services that `specOf` finds. */
export function refuseCycle(spec: ServiceSpec, specOf: (name: string) => ServiceSpec | undefined): void {
  const cycle = dependencyCycle(spec.name, (name) => (name === spec.name ? spec : specOf(name))?.dependsOn)
  if (cycle === undefined) return
  throw invalid('dependsOn', `the dependencies form a cycle (${cycle.join(' → ')}); remove one of them`, undefined)
}
