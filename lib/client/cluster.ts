import type { Clock } from '../base/clock.js'
import { type Logger, silentLogger } from '../base/logger.js'
import { refuseUnknown, sharedOptions } from '../contract/call-options.js'
import type { Cluster } from '../contract/cluster.js'
import type { ControlCaller } from '../contract/control.js'
import type { Coordination } from '../contract/leases.js'
import { readParams } from '../contract/read-params.js'
import type { WatchOptions } from '../contract/watch.js'
import { allNamespaces } from '../model/namespace.js'
import { OptionWarnings } from '../model/option-warnings.js'
import { targetOf } from '../model/url-target.js'
import { accessOver } from './access.js'
import { backup } from './backup.js'
import { blobsOver } from './blobs.js'
import { callsOver, followOptions } from './calls.js'
import { certificatesOver } from './certificates.js'
import { historiesOver } from './events.js'
import { follow } from './follow/follow.js'
import { imagesOver } from './images.js'
import { jobsOver } from './jobs.js'
import { kvOver, type ProcessLease } from './kv/kv.js'
import { callerIn, namespacesOver } from './namespaces.js'
import { networksOver } from './networks.js'
import { nodesOver } from './nodes.js'
import { payloadsOver } from './payloads.js'
import { problemsOver } from './problems.js'
import { queuesOver } from './queues.js'
import { releasesOver } from './releases.js'
import { servicesOver } from './services.js'
import { tasksOver } from './tasks.js'
import { topicsOver } from './topics/topics.js'
import { usageOver } from './usage.js'
import type { PlainCalls } from './workflow.js'
import { withWorkflows } from './workflows.js'

/** Builds the public `Cluster` object on top of a `ControlCaller`. */
export function clusterOver(
  caller: ControlCaller,
  clock: Clock,
  processLease?: ProcessLease,
  logger: Pick<Logger, 'warn'> = silentLogger,
): Omit<Cluster, keyof Coordination | 'namespace'> {
  const warnings = new OptionWarnings(logger)
  const calls = callsOver(caller, clock, warnings)
  const { call } = calls
  const services = servicesOver(calls)
  const ofAll = callsOver(callerIn(allNamespaces, caller), clock, warnings)
  const plain: PlainCalls = {
    everywhere: {
      services: servicesOver(ofAll),
      tasks: tasksOver(ofAll),
      problems: (o) => ofAll.call('problems.list', {}, o),
      transfers: (o) => ofAll.call('volumes.transfers', {}, o),
    },
    services,
    jobs: jobsOver({ caller, clock, services }),
    tasks: tasksOver(calls),
    nodes: nodesOver(calls),
    access: accessOver(calls),
    namespaces: namespacesOver(calls),
    networks: networksOver(calls),
    usage: usageOver(calls),
    certificates: certificatesOver(calls),
    queues: queuesOver(calls),
    releases: releasesOver(calls),
    ...payloadsOver(calls),
    ...imagesOver(calls),
    ...problemsOver(calls),
    blobs: blobsOver(calls),
    checkDials: (o) => call('nodes.dials', {}, o),
    checkBlobs: (o) => call('blobs.check', {}, o),
    kv: kvOver(caller, clock, warnings, processLease, logger),
    ...topicsOver(caller, clock),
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
    async why(url, o) {
      const { host, port } = targetOf(url)
      const endMs = clock.now() + (o?.deadlineMs ?? Number.POSITIVE_INFINITY) * 0.9
      const { addressesOf, tryConnection, withConnection } = await import('./why.js')
      const addresses = await addressesOf(o?.address ?? host)
      const answer = await call('routes.why', { url, addresses }, o, { own: ['address'], name: 'why' })
      return await withConnection(answer, addresses, port, (to) => tryConnection(to, port, endMs - clock.now(), o?.signal))
    },
    clusterStatus: (o) => call('status', {}, o, { name: 'clusterStatus' }),
    invite: (role, o) => call('invite', { role }, o),
    tokens: { rotate: (role, o) => call('tokens.rotate', { role }, o) },
    ca: {
      show: (o) => call('ca.show', o?.certificates ? { certificates: true } : {}, o, { own: ['certificates'] }),
      rotate: (o) => call('ca.rotate', {}, o),
    },
    backup: (o) => backup(caller, o),
  }
  return withWorkflows(plain, clock, logger)
}
