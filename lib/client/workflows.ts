/** Adds the calls that are made of many calls. The larger ones are loaded on first use. */
import type { Clock } from '../base/clock.js'
import { type Logger, silentLogger } from '../base/logger.js'
import { headOf, withoutRequestId } from '../contract/call-options.js'
import type { Cluster } from '../contract/cluster.js'
import type { Coordination } from '../contract/leases.js'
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
): Omit<Cluster, keyof Coordination> {
  const world = { cluster, clock, logger }
  return {
    ...cluster,
    services: {
      ...cluster.services,
      wait: (changed, o) => waitForServices(world, changed, o),
      async addresses(service, o) {
        headOf('services.addresses', o)
        const call = withoutRequestId(o)
        return await addressesOf(
          { cluster, call },
          typeof service === 'object' ? service : await cluster.services.get(service, call),
        )
      },
    },
    stacks: {
      deploy: async (source, o) => await (await loadDeploys()).deployStack(world, source, o),
      plan: async (source, o) => await (await loadDeploys()).planStack(world, source, o),
      list: (o) => listStacks(cluster, o),
      get: (name, o) => getStack(cluster, name, o),
      remove: (name, o) => removeStacks(world, name, o),
    },
    waitFor: (goals, o) => waitForGoals(world, goals, o),
    doctor: async (o) => await (await import('./doctor/doctor.js')).diagnose(world, o),
  }
}
