/** The public `stacks`. */

import type { ClientWorld } from '../../control/client/calls.js'
import { iterableRun } from '../../control/client/jobs.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { moveStack } from './move.js'
import { getStack, listStacks } from './read.js'
import { releasesOver } from './releases.js'
import { removeStacks } from './remove/remove.js'

let deploys: Promise<typeof import('./deploy/index.js')> | undefined

/** Loads the code that plans and deploys stacks, which needs the YAML library. */
export function loadDeploys(): NonNullable<typeof deploys> {
  deploys ??= import('./deploy/index.js')
  return deploys
}

export function stacksClient(world: ClientWorld): Pick<Cluster, 'stacks'> {
  return {
    stacks: {
      deploy: async (source, o) => await (await loadDeploys()).deployStack(world, source, o),
      plan: async (source, o) => await (await loadDeploys()).planStack(world, source, o),
      pull: async (source, o) => await (await loadDeploys()).pullStack(world, source, o),
      build: async (source, o) => await (await loadDeploys()).buildStack(world, source, o),
      follow: async (name, o) => await (await loadDeploys()).followStack(world, name, o),
      history: releasesOver(world).history,
      rollback: async (name, o) => await (await loadDeploys()).rollBackStack(world, name, o),
      planRollback: async (name, o) => await (await loadDeploys()).planRollback(world, name, o),
      stop: async (name, o) => await (await import('./stop.js')).stopStack(world, name, o),
      start: async (name, o) => await (await import('./stop.js')).startStack(world, name, o),
      restart: async (name, o) => await (await import('./stop.js')).restartStack(world, name, o),
      move: (name, node, o) => moveStack(world, name, node, o),
      async *logs(name, o) {
        yield* (await import('./logs.js')).stackLogs(world, name, o)
      },
      run: (source, service, command, o) =>
        iterableRun(import('./one-off/run.js').then(({ runFromFiles }) => runFromFiles(world, source, service, command, o))),
      list: (o) => listStacks(world.cluster, o),
      get: (name, o) => getStack(world.cluster, name, o),
      remove: (name, o) => removeStacks(world, name, o),
    },
  }
}
