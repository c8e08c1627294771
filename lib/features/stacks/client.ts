/** The public `stacks`. */

import type { ClientWorld } from '../../client/calls.js'
import { releasesOver } from '../../client/releases.js'
import { getStack, listStacks } from '../../client/stacks/read.js'
import { removeStacks } from '../../client/stacks/remove.js'
import type { Cluster } from '../../contract/cluster.js'

let deploys: Promise<typeof import('../../client/stacks/index.js')> | undefined

/** Loads the code that plans and deploys stacks, which needs the YAML library. */
export function loadDeploys(): NonNullable<typeof deploys> {
  deploys ??= import('../../client/stacks/index.js')
  return deploys
}

export function stacksClient(world: ClientWorld): Pick<Cluster, 'stacks'> {
  return {
    stacks: {
      deploy: async (source, o) => await (await loadDeploys()).deployStack(world, source, o),
      plan: async (source, o) => await (await loadDeploys()).planStack(world, source, o),
      history: releasesOver(world).history,
      rollback: async (name, o) => await (await loadDeploys()).rollBackStack(world, name, o),
      planRollback: async (name, o) => await (await loadDeploys()).planRollback(world, name, o),
      list: (o) => listStacks(world.cluster, o),
      get: (name, o) => getStack(world.cluster, name, o),
      remove: (name, o) => removeStacks(world, name, o),
    },
  }
}
