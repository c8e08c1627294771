import { refuseUnknown, sharedOptions } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { readParams } from '../../protocol/contract/read-params.js'
import type { WatchOptions } from '../../protocol/contract/watch.js'
import { accessOver } from './access.js'
import { type ClientWorld, followOptions, warning } from './calls.js'
import { historiesOver } from './events.js'
import { follow } from './follow/follow.js'
import { jobsOver } from './jobs.js'
import { namespacesOver } from './namespaces.js'
import { networksOver } from './networks.js'
import { type Evacuate, nodesOver } from './nodes.js'
import { payloadsOver } from './payloads.js'
import { type SpecFiles, servicesOver } from './services.js'
import { tasksOver } from './tasks.js'
import { workflowsOver } from './workflows.js'

/** What the core's members need from features. */
export interface CoreNeeds {
  readonly loadFiles: () => Promise<SpecFiles>
  readonly evacuate: Evacuate
}

const oldTokenWarning =
  'certificates that were issued for the old manager token stay valid; if it has leaked, also run skein ca rotate, and remove unknown nodes and access keys'

/** The members of `Cluster` that belong to no feature. */
export function coreMembers(world: ClientWorld, { loadFiles, evacuate }: CoreNeeds) {
  const { caller, clock, warnings, call } = world
  const services = servicesOver(world, loadFiles)
  return {
    ...workflowsOver(world, services),
    jobs: jobsOver({ caller, call, clock, services }),
    tasks: tasksOver(world),
    nodes: nodesOver(world, evacuate),
    access: accessOver(world),
    namespaces: namespacesOver(world),
    networks: networksOver(world),
    ...payloadsOver(world),
    ...historiesOver(caller, clock),
    watch(o: WatchOptions = {}) {
      warnings.bareNumber('watch', o, 'since')
      refuseUnknown('watch', o, ['kinds', 'since', 'signal'], sharedOptions)
      const { kinds, since, signal } = o
      return caller.stream(
        'watch',
        readParams('watch', { ...(kinds && { kinds }), ...(since !== undefined && { since }) }),
        signal,
      )
    },
    follow(goals, o) {
      warnings.bareNumber('follow', o, 'timeoutMs')
      refuseUnknown('follow', o, followOptions)
      for (const goal of goals)
        refuseUnknown('follow', goal, ['type', 'service', 'node', 'specVersion', 'acceptsPause', 'awaitsRun', 'awaitsProof'])
      return follow(caller, clock, goals, o)
    },
    clusterStatus: (o) => call('status', {}, o, { name: 'clusterStatus' }),
    invite: (role, o) => call('invite', { role }, o),
    tokens: {
      async rotate(role, o) {
        const join = await call('tokens.rotate', { role }, o, warning)
        if (role === 'manager') world.warn(o, oldTokenWarning)
        return join
      },
    },
    ca: {
      show: (o) => call('ca.show', o?.certificates ? { certificates: true } : {}, o, { own: ['certificates'] }),
      rotate: (o) => call('ca.rotate', {}, o),
    },
  } satisfies Partial<Cluster>
}
