/**
 * Assembles the core of the public `Cluster` object: services, jobs, tasks, nodes, secrets and so on. The APIs of `lib/features`,
 * such as `kv` and `stacks`, are added separately.
 */
import { copyInput } from '../../base/copy.js'
import { rejectBareNumber } from '../../model/option-mistakes.js'
import { rejectUnknownOptions, sharedOptions } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { readParams } from '../../protocol/contract/read-params.js'
import type { Followed, FollowOptions, Goal, WatchOptions } from '../../protocol/contract/watch.js'
import { accessOver } from './access.js'
import { type ClientDeps, checkFollowOptions } from './calls.js'
import { historiesOver } from './events.js'
import { jobsOver } from './jobs.js'
import { namespacesOver } from './namespaces.js'
import { networksOver } from './networks.js'
import { type Evacuate, nodesOver } from './nodes.js'
import { payloadsOver } from './payloads.js'
import { type SpecFiles, servicesOver } from './services.js'
import { tasksOver } from './tasks.js'
import { workflowsOver } from './workflows.js'

/** Functions from `lib/features` that the core API needs. They are injected, because the core may not import features. */
export interface CoreClientHooks {
  readonly loadFiles: () => Promise<SpecFiles>
  readonly evacuate: Evacuate
}

const oldTokenWarning =
  'certificates that were issued for the old manager token stay valid; if it has leaked, also run skein ca rotate, and remove unknown nodes and access keys'

/** The members of `Cluster` that belong to no feature. */
export function coreMembers(deps: ClientDeps, { loadFiles, evacuate }: CoreClientHooks) {
  const { caller, clock, warnings, call } = deps
  const services = servicesOver(deps, loadFiles)
  return {
    ...workflowsOver(deps, services),
    jobs: jobsOver({ caller, call, clock, warnings, services }),
    tasks: tasksOver(deps),
    nodes: nodesOver(deps, evacuate),
    access: accessOver(deps),
    namespaces: namespacesOver(deps),
    networks: networksOver(deps),
    ...payloadsOver(deps),
    ...historiesOver(caller, clock),
    watch(o: WatchOptions = {}) {
      rejectBareNumber('watch', o, 'since')
      rejectUnknownOptions('watch', o, ['kinds', 'since', 'signal'], sharedOptions)
      const { kinds, since, signal } = o
      return caller.stream(
        'watch',
        readParams('watch', { ...(kinds && { kinds }), ...(since !== undefined && { since }) }),
        signal,
      )
    },
    follow(goals, o) {
      rejectBareNumber('follow', o, 'deadlineMs')
      checkFollowOptions('follow', o)
      for (const goal of goals)
        rejectUnknownOptions('follow', goal, [
          'type',
          'service',
          'node',
          'specVersion',
          'acceptsPause',
          'awaitsRun',
          'awaitsProof',
          'inRelease',
        ])
      return followCopies(deps, new Map(goals.map((goal) => [copyInput(goal), goal])), copyInput(o))
    },
    clusterStatus: (o) => call('status', {}, o, { name: 'clusterStatus' }),
    invite: (role, o) => call('invite', { role }, o),
    tokens: {
      async rotate(role, o) {
        const join = await call('tokens.rotate', { role }, o)
        if (role === 'manager') deps.warn(o, 'access', oldTokenWarning)
        return join
      },
    },
    ca: {
      show: (o) => call('ca.show', o?.certificates ? { certificates: true } : {}, o, { own: ['certificates'] }),
      rotate: (o) => call('ca.rotate', {}, o),
    },
  } satisfies Partial<Cluster>
}

/**
 * Reports the progress of the copied goals (the states to wait for), but yields the caller's original goal objects, which
 * programs use as keys.
 */
async function* followCopies(
  deps: ClientDeps,
  originals: ReadonlyMap<Goal, Goal>,
  o: FollowOptions | undefined,
): AsyncGenerator<Followed> {
  for await (const each of deps.follow([...originals.keys()], o)) yield { ...each, goal: originals.get(each.goal) ?? each.goal }
}
