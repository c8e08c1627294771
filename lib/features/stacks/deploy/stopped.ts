/**
 * Decides what a deploy does with services that a user has stopped. With `start` it starts them. Otherwise it rejects changes to
 * them and to their dependants, because a version that has never run would count as deployed.
 */

import { SkeinError } from '../../../base/errors.js'
import { awaitsCompletion } from '../../../model/spec/migration.js'
import { resolveDependency } from '../../../model/spec/order.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Remark } from '../../../protocol/contract/waiting.js'
import type { DeployPlan } from '../compose/deploy-plan.js'

export interface StoppedPlan {
  /** The stopped services that the deploy starts. */
  readonly starts: readonly Service[]
  readonly remarks: readonly Remark[]
}

/**
 * @param all The services of the namespace.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export function planStopped(
  { create, update, unchanged }: DeployPlan<Service>,
  all: readonly Service[],
  { start = false }: { readonly start?: boolean },
): StoppedPlan {
  const stopped = [...update.map(({ current }) => current), ...unchanged].filter((service) => service.stopped)
  const starts = start ? stopped : []
  const staying = all.filter((service) => service.stopped && !starts.some(({ id }) => id === service.id))
  const reject = (name: string, summary: string): never => {
    const hint = stopped.some((each) => each.name === name)
      ? 'add --start (the option start), or deploy only other services with --service'
      : `start it with skein service start ${name}`
    const message = `${summary}; ${hint}; nothing was changed`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'stopped', reason: 'service-stopped', name })
  }
  const tried: readonly ServiceSpec[] = [
    ...create,
    ...[...update, ...starts.filter((each) => unchanged.includes(each))].map(({ spec }) => spec),
  ]
  for (const { name, dependsOn = [] } of tried) {
    if (staying.some((each) => each.name === name)) reject(name, `${name} is stopped, and would change`)
    for (const { service, required, condition } of dependsOn.map(resolveDependency)) {
      const other = staying.find((each) => each.name === service)
      const hasCompleted = condition === 'service_completed_successfully' && other?.job?.state === 'succeeded'
      if (other !== undefined && !(start && (hasCompleted || !required)))
        reject(service, `${name} depends on ${service}, which is stopped`)
    }
  }
  const note = (text: string): Remark => ({ type: 'note', about: 'rollout', text })
  const migrations = unchanged.filter(
    ({ name, running }) => running === 0 && starts.some(({ spec }) => awaitsCompletion(spec, name)),
  )
  return {
    starts,
    remarks: [
      ...stopped.map(({ name }) =>
        note(start ? `${name} is stopped, and starts with this deploy` : `${name} stays stopped; to start it, add --start`),
      ),
      ...migrations.map(({ name }) =>
        note(`${name} does not run again if it has completed; after you restore older data, run skein service restart ${name}`),
      ),
    ],
  }
}
