/**
 * The rules for what the drill (the fault-injection test, real or simulated) tolerates. Each exception covers an anomaly, such as
 * a failed request, for a limited time around a disturbance, such as a power cut. Any other anomaly fails the run. An anomaly is
 * counted under the first exception that covers it. Pure.
 *
 * `at` is what the drill had done by then. An outage's `door` is the client's host, and `needs` lists the services that its
 * request uses. `isYearOver` means that the run has ended.
 */
import type { Exception } from '../../support/exceptions.js'
import type { Anomalies, Circumstances, Damage, Disturbance, Outage } from './checkers/anomalies.js'
import type { Action } from './steps.js'

/**
 * `covers` has a predicate for each type of anomaly that the rule can tolerate. In the circumstances, `disturbances` are those
 * since the shop last recovered, `history` has all of the run, and `hosts` says where each service (role) has run. A
 * disturbance's `repairedMs` is Infinity while it lasts.
 */
export type DrillException = Exception & {
  readonly covers: { readonly [Type in keyof Anomalies]?: (anomaly: Anomalies[Type], circumstances: Circumstances) => boolean }
}

/** The time allowed for a process to stop and start. */
const restartMs = 15_000
/** The time allowed for a host to boot and start its tasks, or for the cluster to replace them. */
const recoveryMs = 45_000
/** The time allowed for detecting a failure; see docs/concepts/failures.md. */
const detectionMs = 10_000
/** What one client may lose to one failover. It sends 180 requests in `recoveryMs` when all is well. */
const failoverMax = { requests: 9, ms: recoveryMs / 3 }
const minuteMs = 60_000

const appUpdates: readonly Action['kind'][] = [
  'deploy',
  'change-secret',
  'change-label',
  'change-files',
  'docker-update',
  'rollback',
  'stack-rollback',
  'pause',
  'drain',
]
const deploys = ['stack deploy', 'stack rollback', 'service rollback', 'rollout resume', 'rollout status']
const transfers = ['volume move', 'volume copy', 'volume restore', 'backup']

export const failover: DrillException = {
  name: 'a request was sent to a host that had just failed',
  why: 'A failure takes time to detect, and a proxy cannot repeat a request that may have arrived.',
  covers: {
    outage({ needs, startMs, spent }, at) {
      // Each recent fault on a host of a needed service allows one `failoverMax`. `spent` is what this client has already lost.
      const { length } = faultsOf(needs, at).filter((each) => startMs <= each.startMs + recoveryLimitOf(each))
      return spent !== undefined && spent.requests < length * failoverMax.requests && spent.ms < length * failoverMax.ms
    },
  },
}

const outages: readonly DrillException[] = [
  {
    name: "the client's own host is down",
    why: 'The client uses one address, and nothing listens there.',
    covers: { outage: (outage, at) => faults(at).some((each) => each.host === outage.door && isOutageAllowed(outage, each)) },
  },
  {
    name: 'the host with the data is down or drained',
    why: 'The data is on one disk. A task on another host would start without it, and a drain needs --force.',
    covers: {
      outage: (outage, at) =>
        at.disturbances.some(
          (each) =>
            each.kind !== 'crash' && ranOnDisturbedHost(outage.needs.filter(isStore), each, at) && isOutageAllowed(outage, each),
        ),
    },
  },
  {
    name: 'the database or the cache is updated, moved or restored',
    why: 'Its data allows one writer, so the old task stops before the new one starts.',
    covers: {
      outage: (outage, at) => at.disturbances.some((each) => outage.needs.includes(each.kind) && isOutageAllowed(outage, each)),
    },
  },
  {
    name: 'the cluster is restored from its backup',
    why: 'The operator has stopped every peer, and the backup has nothing that came after it.',
    covers: {
      outage: ({ startMs }, at) => wasActiveSince('cluster', at.disturbances, startMs - recoveryMs),
      'unexplained outage': (_, at) => wasActiveSince('cluster', at.disturbances, at.nowMs),
      'lost log': ({ startMs }, at) => wasActiveSince('cluster', at.history, startMs),
      'lost job': ({ startMs }, at) => wasActiveSince('cluster', at.history, startMs),
    },
  },
  {
    name: 'two of the three hosts are down',
    why: 'Without a majority, no task can be replaced and no change can be stored.',
    covers: {
      outage: (outage, at) => isInterrupted(outage, at) && outage.startMs <= quorumAtMs(at) + recoveryMs,
      command: ({ code, startMs }, at) =>
        ['NO_QUORUM', 'TIMEOUT', 'OUTCOME_UNKNOWN'].includes(code) && startMs <= quorumAtMs(at) + restartMs,
    },
  },
  {
    name: 'the only replica was on the failed host',
    why: 'Nothing can respond until the failure is detected and a replacement is healthy.',
    covers: { outage: (outage, at) => lastReplicasLost(outage, at) === 1 },
  },
  {
    name: 'several replicas were all on the failed host',
    why: 'An earlier failover put them there. As in Swarm and Kubernetes, they move back only on request.',
    covers: { outage: (outage, at) => lastReplicasLost(outage, at) > 1 },
  },
  {
    name: 'a host fails while a stop-first update replaces the other replica',
    why: 'The app is updated stop-first, and its other replica stops before the failure can be detected.',
    covers: {
      outage: ({ needs, startMs, gapStartMs }, at) =>
        needs.includes('app') &&
        appUpdates.some((kind) => kind === at.action) &&
        faultsOf(['app'], at).some(
          (each) => gapStartMs <= each.startMs + detectionMs && startMs <= each.startMs + recoveryLimitOf(each),
        ),
    },
  },
  failover,
  {
    name: 'a client uses a removed node, and nothing is listed',
    why: 'The host is no part of the cluster until it has joined again.',
    covers: {
      'unexplained outage': ({ door }, at) =>
        at.disturbances.some((each) => each.kind === 'removal' && each.host === door && isWithinRecovery(each, at.nowMs)),
    },
  },
  {
    name: 'a replacement is starting, and nothing is listed',
    why: 'The cause is over, and the program decides how long its start takes. The outage has its own limit.',
    covers: { 'unexplained outage': ({ isStarting }) => isStarting },
  },
]

const commands: readonly DrillException[] = [
  {
    name: 'a version that cannot work is rejected',
    why: 'The drill has built it to fail. A renamed service has no version to roll back to.',
    covers: {
      command: ({ code, precondition }) =>
        (precondition === 'bad version' && code === 'ROLLED_BACK') ||
        (precondition === 'bad first version' && code === 'NOT_CONVERGED'),
    },
  },
  {
    name: 'there is no version to roll back to',
    why: 'The service has had one good version, or its last update was rolled back already.',
    covers: { command: ({ code, precondition }) => precondition === 'no earlier version' && code === 'PRECONDITION/no-rollback' },
  },
  {
    name: 'a deploy is refused while the registry is away',
    why: 'Only the registry has the new image, for the lookup and for the pull of the migration. The old version keeps running.',
    covers: {
      command: ({ command, code, startMs }, at) =>
        command === 'stack deploy' &&
        ['PRECONDITION/image-unavailable', 'ROLLED_BACK/pre-deploy-image'].includes(code) &&
        wasActiveSince('registry', at.disturbances, startMs),
    },
  },
  {
    name: 'a migration, a job or a dump loses its database',
    why: 'The program exits with an error, and only the operator knows whether it is safe to repeat.',
    covers: {
      command: ({ command, code, startMs }, at) =>
        ((deploys.includes(command) && code.startsWith('ROLLED_BACK/pre-deploy')) ||
          (command === 'job run' && code === 'TASKS_EXHAUSTED') ||
          (command === 'task exec' && ['EXIT', 'PRECONDITION', 'LINK_LOST', 'UNREACHABLE'].includes(code))) &&
        faultsOf(['db'], at).some((each) => isWithinRecovery(each, startMs)),
    },
  },
  {
    name: 'a transfer loses its source or its target',
    why: 'Nobody knows whether that host returns. The data stays where it was, and the command can be repeated.',
    covers: {
      command: ({ command, code, store, startMs }, at) =>
        transfers.includes(command) &&
        (['transfer-failed', 'engine-failed', 'backup-incomplete'].some((reason) => code === `PRECONDITION/${reason}`) ||
          (command === 'volume move' && code === 'PRECONDITION/transfer-refused')) &&
        // skein chooses the target of a snapshot, and a backup reads from every host.
        (command === 'volume move' ? faultsOf([store ?? ''], at) : faults(at)).some((each) => isWithinRecovery(each, startMs)),
    },
  },
  {
    name: 'a bind cannot reach the node that it names',
    why: 'Only that node knows whether it has the data. Nothing is changed, and the command can be repeated.',
    covers: {
      command: ({ command, code, store, startMs }, at) =>
        command === 'volume bind' &&
        code === 'PRECONDITION/engine-failed' &&
        faultsOf([store ?? ''], at).some((each) => isWithinRecovery(each, startMs)),
    },
  },
  {
    name: 'a backup loses the manager that sends it',
    why: 'The backup is one state of that manager, and part of it has been delivered. The command can be repeated.',
    covers: {
      command: ({ command, code, startMs }, at) =>
        command === 'backup' && code === 'LINK_LOST' && faults(at).some((each) => startMs <= each.startMs + detectionMs),
    },
  },
  {
    name: 'a rebalance is refused during a failover of its service',
    why: 'Nobody knows yet which tasks of the failed host still run. Nothing is changed.',
    covers: {
      command: ({ command, code, startMs }, at) =>
        command === 'service rebalance' &&
        code === 'PRECONDITION/not-applicable' &&
        faultsOf(['app'], at).some((each) => isWithinRecovery(each, startMs)),
    },
  },
  {
    name: 'a destroyed node is not yet known to be down',
    why: 'Until the failure is detected, its removal could leave tasks running that nobody manages.',
    covers: {
      command: ({ command, code, startMs }, at) =>
        command === 'node rm' &&
        code === 'PRECONDITION/node-active' &&
        faults(at).some((each) => each.fault === 'reinstall' && startMs <= Math.max(each.startMs, quorumAtMs(at)) + recoveryMs),
    },
  },
  {
    name: 'a destroyed node was removed already',
    why: 'The operator has removed it during its drain, or repeats the removal after a second fault.',
    covers: {
      command: ({ command, code, startMs }, at) =>
        command.startsWith('node ') &&
        code === 'NOT_FOUND' &&
        at.disturbances.length > 1 &&
        faults(at).some(({ fault, repairedMs }) => fault === 'reinstall' && startMs <= repairedMs),
    },
  },
]

const damages: readonly DrillException[] = [
  {
    name: 'a host fails while a command changes its containers',
    why: 'A container can die before the report of it arrives, and nobody can start or stop one on a host that is down.',
    covers: {
      'wrong containers': (damage, at) =>
        onDamagedHosts(damage, faults(at)).some((each) => isWithinRecovery(each, damage.startMs)),
    },
  },
  {
    name: 'the tasks of a crashed peer are replaced',
    why: 'A crash leaves no word on whether the peer returns, so the cluster waits only 5 s.',
    covers: { 'replaced task': (damage, at) => disturbancesSince(damage, at).some(({ kind }) => kind === 'crash') },
  },
  {
    name: 'a WebSocket closes with a host on its path',
    why: 'A TCP connection cannot move to another host.',
    covers: {
      'closed socket': (damage, at) =>
        onDamagedHosts(damage, faults(at)).some((each) => isWithinRecovery(each, damage.startMs)) ||
        wasActiveSince('cluster', at.disturbances, damage.startMs - recoveryMs),
    },
  },
  {
    name: 'a destroyed disk takes its data and its logs',
    why: 'They were on no other disk. The orders of the last dump are still owed.',
    covers: {
      'lost data': (damage, at) => disturbancesSince(damage, at).some(({ fault }) => fault === 'reinstall'),
      'lost log': (damage, at) => disturbancesSince(damage, at).some(({ fault }) => fault === 'reinstall'),
    },
  },
  {
    name: 'a full disk loses its logs',
    why: "Logs are all that a node may delete to make space for its tasks' data.",
    covers: { 'lost log': (damage, at) => disturbancesSince(damage, at).some(({ fault }) => fault === 'fill-disk') },
  },
]

const alerts: readonly DrillException[] = [
  {
    name: 'a rollback is listed until the next deploy of that service',
    why: 'The version that the operator asked for still does not run.',
    covers: { alert: ({ id, role }, at) => id.startsWith('rollout/') && at.failedAtMs.has(`deploy ${role}`) },
  },
  {
    name: 'a failed transfer is listed for ten minutes, or until it is repeated',
    why: 'The data is still not where the operator asked for it.',
    covers: {
      alert: ({ id, role }, at) =>
        id.startsWith('volume/') &&
        at.nowMs <= (at.failedAtMs.get(`${id.split('/').at(-1)} ${role}`) ?? -Infinity) + 10 * minuteMs,
    },
  },
  {
    name: 'the scheduled job is listed until its next run',
    why: 'Only a run shows that the job works again, and it runs once a minute.',
    covers: {
      alert: ({ kind, role, isYearOver }, at) =>
        kind === 'job' && role === 'report' && !isYearOver && hasEndedWithin(recoveryMs + minuteMs, at.history, at),
    },
  },
  {
    name: 'errors and crashes are listed for a minute after their cause',
    why: 'An error rate needs a window, and a restarted task must run for a while before it counts as stable.',
    covers: {
      alert: ({ id, isUnknown, isYearOver }, at) =>
        (id.startsWith('route/') || (id.startsWith('tasks/') && isUnknown)) &&
        !isYearOver &&
        hasEndedWithin(minuteMs, at.history, at),
    },
  },
  {
    name: 'mixed releases are listed during an upgrade',
    why: 'The peers are replaced one at a time, so the alert is true.',
    covers: { alert: ({ id }, at) => id === 'releases' && wasActiveSince('upgrade', at.history, at.nowMs) },
  },
  {
    name: 'frequent elections are listed for an hour',
    why: 'The alert counts six elections in an hour. A fault can cause one when it begins, and one when it ends.',
    covers: {
      alert: ({ id }, at) =>
        id === 'elections' && at.history.filter((each) => isFault(each) && hasEndedWithin(60 * minuteMs, [each], at)).length >= 3,
    },
  },
  {
    name: "overload is listed for a minute after the drill's machine was saturated",
    why: 'The hosts share its CPUs, so the alert is true. The lag is an average over half a minute.',
    covers: { alert: ({ id }, at) => /^(lag\/\w+|host\/\w+\/log)$/.test(id) && at.nowMs <= at.busyAtMs + minuteMs },
  },
]

export const exceptions: readonly DrillException[] = [...outages, ...commands, ...damages, ...alerts]

function isStore(role: string): boolean {
  return role === 'db' || role === 'cache'
}

/** True for the failure of a host or the restart of its peer, as opposed to an operation such as a drain. */
function isFault({ kind }: Disturbance): boolean {
  return kind === 'host' || kind === 'peer'
}

function faults({ disturbances }: Circumstances): readonly Disturbance[] {
  return disturbances.filter(isFault)
}

function faultsOf(roles: readonly string[], at: Circumstances): readonly Disturbance[] {
  return faults(at).filter((each) => ranOnDisturbedHost(roles, each, at))
}

function ranOnDisturbedHost(roles: readonly string[], { host }: Disturbance, { hosts }: Circumstances): boolean {
  return host !== undefined && roles.some((role) => hosts.get(role)?.has(host))
}

/** Whether a task that the request needs was stopped. The loss of the quorum or of the registry alone stops none. */
function isInterrupted({ needs }: Outage, at: Circumstances): boolean {
  return at.disturbances.some((each) => ranOnDisturbedHost(needs, each, at) || needs.includes(each.kind))
}

/** How many replicas a needed service had, if a recent fault took all of them. Otherwise 0. */
function lastReplicasLost({ needs, startMs }: Outage, at: Circumstances): number {
  const recent = faults(at).filter((each) => startMs <= each.startMs + recoveryLimitOf(each))
  // `soleHostOf` lists the services that ran only on the failed host, once for each replica.
  const lost = recent.flatMap(({ soleHostOf = [] }) => soleHostOf).filter((role) => !isStore(role))
  return Math.max(...needs.map((role) => lost.filter((each) => each === role).length))
}

function recoveryLimitOf({ kind }: Disturbance): number {
  return kind === 'host' ? recoveryMs : restartMs
}

function isWithinRecovery(disturbance: Disturbance, atMs: number): boolean {
  return atMs <= disturbance.repairedMs + recoveryLimitOf(disturbance)
}

/** Whether the request came before the disturbance had to be over. A restart's time counts from the first failed request. */
function isOutageAllowed({ startMs, gapStartMs }: Outage, disturbance: Disturbance): boolean {
  const waitsForRepair = disturbance.kind === 'host' || disturbance.kind === 'drain'
  return (
    isWithinRecovery(disturbance, startMs) && (waitsForRepair || startMs <= Math.max(gapStartMs, disturbance.startMs) + restartMs)
  )
}

/** When the last overlap of faults on two hosts was repaired. A repaired host still has to start its peer. */
function quorumAtMs(at: Circumstances): number {
  const ends = faults(at).flatMap((first, index, all) =>
    all
      .slice(index + 1)
      .filter(({ host, startMs }) => host !== first.host && startMs <= first.repairedMs + restartMs)
      .map((second) => Math.max(second.startMs, Math.min(first.repairedMs, second.repairedMs))),
  )
  return Math.max(...ends)
}

function wasActiveSince(kind: Disturbance['kind'], all: readonly Disturbance[], sinceMs: number): boolean {
  return all.some((each) => each.kind === kind && each.repairedMs >= sinceMs)
}

function onDamagedHosts({ hosts }: Damage, all: readonly Disturbance[]): readonly Disturbance[] {
  return all.filter(({ host }) => host !== undefined && hosts.includes(host))
}

function disturbancesSince(damage: Damage, { history }: Circumstances): readonly Disturbance[] {
  return onDamagedHosts(damage, history).filter(({ repairedMs }) => repairedMs >= damage.startMs)
}

function hasEndedWithin(ms: number, all: readonly Disturbance[], { nowMs }: Circumstances): boolean {
  return all.some(({ repairedMs }) => nowMs <= repairedMs + ms)
}
