/** Adds the calls that are made of many calls. The larger ones are loaded on first use. */

import type { Clock } from '../base/clock.js'
import { type Logger, silentLogger } from '../base/logger.js'
import type { Call } from '../contract/call.js'
import { headOf, invalidOption, withoutRequestId } from '../contract/call-options.js'
import type { Cluster } from '../contract/cluster.js'
import type { Coordination } from '../contract/leases.js'
import type { Service } from '../contract/service-state.js'
import { oneOffSpec } from '../model/one-off.js'
import { levelOver } from './level.js'
import { getStack, listStacks } from './stacks/read.js'
import { removeStacks } from './stacks/remove.js'
import { addressesOf } from './waiting/addresses.js'
import { waitForGoals } from './waiting/goals.js'
import { waitForServices } from './waiting/services.js'
import type { PlainCalls } from './workflow.js'

let deploys: Promise<typeof import('./stacks/index.js')> | undefined

/** Loads the code that plans and deploys stacks, which needs the YAML library. */
export function loadDeploys(): NonNullable<typeof deploys> {
  deploys ??= import('./stacks/index.js')
  return deploys
}

export function withWorkflows(
  cluster: PlainCalls,
  clock: Clock,
  logger: Pick<Logger, 'warn'> = silentLogger,
): Omit<Cluster, keyof Coordination | 'namespace'> {
  const world = { cluster, clock, logger }
  const serviceOf = async (service: string | Service, o: Call | undefined): Promise<Service> =>
    typeof service === 'object' && service !== null ? service : await cluster.services.get(service, withoutRequestId(o))
  const { releases, everywhere: _everywhere, checkBlobs: _checkBlobs, checkDials: _checkDials, ...plain } = cluster
  return {
    ...plain,
    services: {
      ...cluster.services,
      wait: (changed, o) => waitForServices(world, changed, o),
      async addresses(service, o) {
        headOf('services.addresses', o)
        return await addressesOf({ cluster, call: withoutRequestId(o) }, await serviceOf(service, o))
      },
      async run(service, command, o) {
        headOf('services.run', o, ['env'])
        const { env, ...call } = o ?? {}
        // Without a command, the task would start the service's image a second time.
        if (!Array.isArray(command) || command.length === 0)
          throw invalidOption('command', 'services.run: expected the command as a list of words', undefined)
        return await cluster.jobs.run(oneOffSpec(await serviceOf(service, o), command, env), call)
      },
    },
    stacks: {
      deploy: async (source, o) => await (await loadDeploys()).deployStack(world, source, o),
      plan: async (source, o) => await (await loadDeploys()).planStack(world, source, o),
      history: releases.history,
      rollback: async (name, o) => await (await loadDeploys()).rollBackStack(world, name, o),
      planRollback: async (name, o) => await (await loadDeploys()).planRollback(world, name, o),
      list: (o) => listStacks(cluster, o),
      get: (name, o) => getStack(cluster, name, o),
      remove: (name, o) => removeStacks(world, name, o),
    },
    level: levelOver(world),
    waitFor: (goals, o) => waitForGoals(world, goals, o),
    doctor: async (o) => await (await import('./doctor/doctor.js')).diagnose(world, o),
  }
}
