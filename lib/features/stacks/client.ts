/**
 * The client side of `cluster.stacks`, which deploys and manages groups of services from Compose files. Most of the code is
 * loaded on first use.
 */

import type { ClientDeps } from '../../control/client/calls.js'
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

export function stacksClient(deps: ClientDeps): Pick<Cluster, 'stacks'> {
  return {
    stacks: {
      deploy: async (source, o) => await (await loadDeploys()).deployStack(deps, source, o),
      plan: async (source, o) => await (await loadDeploys()).planStack(deps, source, o),
      pull: async (source, o) => await (await loadDeploys()).pullStack(deps, source, o),
      build: async (source, o) => await (await loadDeploys()).buildStack(deps, source, o),
      follow: async (name, o) => await (await loadDeploys()).followStack(deps, name, o),
      history: releasesOver(deps).history,
      rollback: async (name, o) => await (await loadDeploys()).rollBackStack(deps, name, o),
      planRollback: async (name, o) => await (await loadDeploys()).planRollback(deps, name, o),
      stop: async (name, o) => await (await import('./stop.js')).stopStack(deps, name, o),
      start: async (name, o) => await (await import('./stop.js')).startStack(deps, name, o),
      restart: async (name, o) => await (await import('./stop.js')).restartStack(deps, name, o),
      move: (name, node, o) => moveStack(deps, name, node, o),
      async *logs(name, o) {
        yield* (await import('./logs.js')).stackLogs(deps, name, o)
      },
      run: (source, service, command, o) =>
        iterableRun(import('./one-off/run.js').then(({ runFromFiles }) => runFromFiles(deps, source, service, command, o))),
      list: (o) => listStacks(deps.cluster, o),
      get: (name, o) => getStack(deps.cluster, name, o),
      remove: (name, o) => removeStacks(deps, name, o),
    },
  }
}
