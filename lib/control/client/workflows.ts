/** Adds the client methods that are composed of several other calls, such as `services.wait` and `services.run`. */

import { refOf } from '../../model/service-ref.js'
import { oneOffSpec } from '../../model/spec/one-off.js'
import type { Call } from '../../protocol/contract/call.js'
import { headOf, invalidOption, withoutRequestId } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { JobRun } from '../../protocol/contract/jobs.js'
import type { Service } from '../../protocol/contract/service-state.js'
import type { ServiceRunOptions } from '../../protocol/contract/services.js'
import type { ClientDeps } from './calls.js'
import { iterableRun, streamOptions } from './jobs.js'
import { levelOver } from './level.js'
import type { PlainServices } from './services.js'
import { addressesOf } from './waiting/addresses.js'
import { waitForGoals } from './waiting/goals.js'
import { waitForServices } from './waiting/services.js'
import { startService, stopService } from './waiting/stops.js'

export function workflowsOver(deps: ClientDeps, services: PlainServices): Pick<Cluster, 'services' | 'level' | 'waitFor'> {
  const serviceOf = async (service: string | Service, o: Call | undefined): Promise<Service> =>
    typeof service === 'object' && service !== null ? service : await services.get(service, withoutRequestId(o))
  const startRun = async (service: string | Service, command: readonly string[], o?: ServiceRunOptions): Promise<JobRun> => {
    headOf('services.run', o, ['env', ...streamOptions])
    const { env, ...call } = o ?? {}
    // Without a command, the task would start the service's image a second time.
    if (!Array.isArray(command) || command.length === 0)
      throw invalidOption('command', 'services.run: expected the command as a list of words', undefined)
    const { id, spec, rollout } = await serviceOf(service, o)
    return await deps.cluster.jobs.run(oneOffSpec({ id, spec: rollout?.servingSpec ?? spec }, command, env), call)
  }
  return {
    services: {
      ...services,
      start: async (ref, o) => await startService(deps, refOf(ref), o),
      stop: (ref, o) => stopService(deps, refOf(ref), o),
      wait: (changed, o) => waitForServices(deps, changed, o),
      async addresses(service, o) {
        headOf('services.addresses', o)
        return await addressesOf({ cluster: deps.cluster, call: withoutRequestId(o) }, await serviceOf(service, o))
      },
      run: (service, command, o) => iterableRun(startRun(service, command, o)),
    },
    level: levelOver(deps),
    waitFor: (goals, o) => waitForGoals(deps, goals, o),
  }
}
