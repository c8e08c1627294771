/**
 * Lists the invariant violations (anomalies) that the pairwise tests tolerate on their simulated cluster, each with the reason
 * why. Any other anomaly fails its case. No rule names an operation or a pair: each is limited to a service, slot (replica
 * identity) or host, and to a period of time.
 *
 * The rules consult `ledger` (what the operator has requested), `records` (the leader's state) and `outages`.
 * `outages.of(hosts, t)` and `since(periods, t)` return the outages that were not over at time t, and `hadNoTask(t)` says whether
 * the service has lacked a serving task since then. A visitor is a simulated HTTP client.
 */

import type { Exception } from '../../support/exceptions.js'
import type { Anomaly } from './checkers/anomaly.js'
import type { Rollout } from './checkers/progress.js'
import { isUnplanned, noticeMs, type Outage, since } from './simulation/outages.js'
import { isGood, names, progressDeadlineMs, versionOf } from './simulation/shapes.js'
import type { PairSimulation } from './simulation/simulation.js'

/**
 * An anomaly with the time at which its request, command or wait began, and the hosts on which that depended. Its `about` names
 * the affected stack or service, and is undefined for the service under test.
 */
export type Located = Anomaly & Required<Pick<Anomaly, 'sinceMs' | 'hosts'>>

export type Rule = Exception & {
  /**
   * The kinds of anomaly to which the rule applies:
   * - `no-answer`, `error-answer`: a request reached no task, or got an error from one.
   * - `over-share`: a canary served more than its percentage.
   * - `unguarded`: an access rule has not reached a proxy.
   * - `failure`: a command failed unexpectedly, with the error code in `reason`.
   * - `outdated`, `too-few`, `untried`: a command reported success although an old task runs, replicas are missing, or the
   * version has never worked.
   * - `left-behind`: a replica started without its data.
   * - `busy-worker`: a scale-down stopped a busy queue worker and kept an idle one.
   * - `killed-migration`: a migration job was killed, or two ran at once.
   * - `late`, `late-…`: work is overdue.
   */
  readonly kinds: readonly Anomaly['kind'][]
  covers(anomaly: Located, sim: PairSimulation): boolean
}

/** From a fault until the leader counts the host as down. */
const detectionMs = 10_000
/** From a decision until the new task serves. */
const startMs = 3_000

/** Both kinds mean that no task of a promoted version served a request. */
const unserved = ['no-answer', 'over-share'] as const
const withoutLeader = ['NO_QUORUM', 'NOT_LEADER', 'OUTCOME_UNKNOWN', 'TIMEOUT', 'UNREACHABLE']
const withoutData = ['transfer-refused', 'transfer-failed', 'engine-failed', 'backup-incomplete'].map(
  (reason) => `PRECONDITION/${reason}`,
)
const pastDeadline = ['ROLLED_BACK', 'UPDATE_PAUSED', 'NOT_CONVERGED']

export const exceptions: readonly Rule[] = [
  {
    name: 'a broken version replaces a lone stop-first replica',
    why: 'Its task must end before the next begins, and the successor gets its deadline. A pause suspends that, and a later deploy renews it.',
    kinds: ['no-answer'],
    covers(anomaly, sim) {
      const { brokenStartMs, pausedUntilMs } = sim.ledger
      const requestedAtMs = sim.checker.progress.newest?.sinceMs ?? 0
      const endMs = Math.max(brokenStartMs, pausedUntilMs, requestedAtMs) + progressDeadlineMs + startMs
      // A scale to one may keep the slot in which that version has started earlier.
      const isCause = Math.max(brokenStartMs, sim.outages.brokenAtMs) >= gapSinceMs(sim)
      return replacesLoneTask(anomaly, sim) && isCause && anomaly.sinceMs <= endMs
    },
  },
  {
    name: 'a second command interrupts the replacement of a lone stop-first replica',
    why: 'The new task must stop again before it has served.',
    kinds: ['no-answer'],
    covers: (anomaly, sim) =>
      replacesLoneTask(anomaly, sim) && sim.ledger.hasOverlap && anomaly.sinceMs <= sim.ledger.changedTasksAtMs + startMs,
  },
  {
    name: 'the data of a lone replica is moved or restored',
    why: 'No task may write during the last pass.',
    kinds: ['no-answer'],
    covers: (anomaly, sim) => replacesLoneTask(anomaly, sim) && anomaly.sinceMs <= sim.records.movingAtMs,
  },
  {
    name: 'a lone stop-first replica is the canary',
    why: 'No other task may run, so the canary gets all requests.',
    kinds: ['over-share'],
    covers: replacesLoneTask,
  },
  {
    name: 'the operator has stopped the service',
    why: 'No task is wanted, and the first one after the stop takes its time.',
    kinds: unserved,
    covers: (anomaly, sim) => anomaly.sinceMs <= sim.ledger.stoppedUntilMs + startMs,
  },
  {
    name: 'a stop freezes a rollout',
    why: 'It goes on after the start.',
    kinds: ['late-rollout'],
    covers: ({ sinceMs }, { ledger }) => ledger.stoppedUntilMs >= sinceMs,
  },
  {
    name: 'the last serving task turns unready',
    why: 'The app itself refuses traffic, and a failed ready check replaces no task.',
    kinds: unserved,
    covers: (anomaly, sim) => sim.outages.hadNoTask(anomaly.sinceMs) && sim.ledger.lastUnready.size > 0,
  },
  {
    name: "the visitor's own host is down",
    why: 'Its proxy cannot reach the tasks, or learn of new ones.',
    kinds: [...unserved, 'unguarded'],
    covers: onHostWith('fault', 'stall', 'reboot'),
  },
  {
    name: 'a fault takes the last serving task',
    why: 'The failure must be detected before a replacement starts. That does not excuse stopping a live task in favour of the dead one.',
    kinds: unserved,
    covers: (anomaly, sim) =>
      sim.outages.hadNoTask(anomaly.sinceMs) &&
      !sim.outages.hosts.some((outage) => wasAvoidable(outage, sim)) &&
      sim.outages.hosts.some(
        (outage) =>
          isUnplanned(outage) &&
          anomaly.sinceMs <= outage.sinceMs + detectionMs + startMs &&
          sim.hostsOf(undefined, outage.sinceMs).includes(outage.host),
      ),
  },
  {
    name: 'the host with the data of all replicas is unavailable',
    why: 'A task waits for its data, instead of starting elsewhere without it.',
    kinds: unserved,
    covers: (anomaly, sim) => sim.outages.hadNoTask(anomaly.sinceMs) && lacksAllData(anomaly, sim),
  },
  {
    name: 'no leader can start a task',
    why: 'Without a majority, no task can be assigned safely. Tasks that run must keep serving.',
    kinds: unserved,
    covers: ({ sinceMs }, { outages }) =>
      since(outages.leaderless, sinceMs - startMs).some((period) => outages.hadNoTask(period.sinceMs)),
  },
  {
    name: 'a canary fails its share',
    why: 'These errors are the evidence against the version. The judge of shares limits them.',
    kinds: ['error-answer'],
    covers: ({ version = '' }, { ledger }) => ledger.unpromoted.has(version),
  },
  {
    name: 'the app itself fails',
    why: 'No task could respond better. The errors must still be listed as a problem.',
    kinds: ['error-answer'],
    covers: (_, { ledger }) => ledger.isAppFailing,
  },
  {
    name: 'a call finds no leader',
    why: 'Without a majority, nothing can be committed or confirmed.',
    kinds: ['failure'],
    covers: ({ reason = '', sinceMs }, { outages }) =>
      withoutLeader.includes(reason) && since(outages.leaderless, sinceMs).length > 0,
  },
  {
    name: 'work waits for a leader',
    why: 'Without a majority, nothing can be committed. The work gets its usual time once the workers have found the new leader.',
    kinds: ['late', 'late-rollout', 'late-snapshot', 'unguarded'],
    covers: ({ sinceMs }, { outages }) => since(outages.leaderless, sinceMs - startMs).length > 0,
  },
  {
    name: 'a failover waits because a second host is unresponsive too',
    why: 'The leader may be the one that is cut off, and would then start every task twice.',
    kinds: ['late-failover'],
    covers: ({ hosts, sinceMs }, { outages }) =>
      since(outages.hosts, sinceMs).some(({ host, cause }) => cause !== 'drain' && !hosts.includes(host)),
  },
  {
    name: 'work waits for its host',
    why: 'Its task or its data is there. The work gets its usual time after the host has returned.',
    kinds: ['late', 'late-rollout', 'late-snapshot'],
    covers: ({ hosts, sinceMs }, { outages }) => outages.of(hosts, sinceMs).length > 0,
  },
  {
    name: 'work waits while every host is drained or down',
    why: 'No node may take a task.',
    kinds: ['late', 'late-rollout'],
    covers: ({ sinceMs }, { outages, hosts }) =>
      since(outages.hosts, sinceMs).some((last) => {
        const atMs = Math.max(sinceMs, last.sinceMs)
        return hosts.every(({ name }) => outages.of([name], atMs).some((outage) => outage.sinceMs <= atMs))
      }),
  },
  {
    name: 'a scheduled snapshot waits for a restore',
    why: 'A snapshot of a half-restored volume would be useless.',
    kinds: ['late-snapshot'],
    covers: ({ sinceMs }, { ledger }) => ledger.restoredUntilMs >= sinceMs,
  },
  {
    name: 'a later command changes the result',
    why: 'The later command must win.',
    kinds: ['outdated', 'too-few', 'late-rollout'],
    covers: ({ sinceMs, version }, { ledger, checker }) =>
      version === undefined
        ? ledger.changedTasksAtMs > sinceMs
        : checker.progress.requestedAfter(sinceMs).some((later) => later.version === version),
  },
  {
    name: 'an old task remains on a failed host',
    why: 'Nobody can stop it there. Its slot runs the new version elsewhere, and it must stop when the host returns.',
    kinds: ['outdated'],
    covers: ({ hosts }, { outages, time }) => outages.of(hosts, time.nowMs).some(({ cause }) => cause === 'fault'),
  },
  {
    name: 'a host fails just before a scale reports success',
    why: 'The failure has not been detected yet.',
    kinds: ['too-few'],
    covers: ({ hosts }, { outages, time }) =>
      outages.of(hosts, time.nowMs).some((outage) => isUnplanned(outage) && time.nowMs <= outage.sinceMs + detectionMs),
  },
  {
    name: 'a scale skips a slot that waits for its data',
    why: 'No host can run that slot, with or without the scale. The result has the true count.',
    kinds: ['too-few'],
    covers: ({ missing = 0 }, { outages, checker, time }) =>
      missing <= checker.data.hosts().filter((host) => outages.of([host], time.nowMs - noticeMs).length > 0).length,
  },
  {
    name: 'a transfer or backup loses one of its hosts',
    why: 'The data cannot be read or written there, and the command says so.',
    kinds: ['failure'],
    covers: ({ reason = '', hosts, sinceMs }, { outages, records }) =>
      withoutData.includes(reason) && outages.of([...hosts, ...records.hostsOf(names.volume, sinceMs)], sinceMs).length > 0,
  },
  {
    name: "a stop is unconfirmed while a task's host is unavailable",
    why: 'The task may still run there, and the command says so.',
    kinds: ['failure'],
    covers: ({ reason, hosts, sinceMs }, { outages }) =>
      reason === 'PRECONDITION/node-unavailable' && outages.of(hosts, sinceMs).length > 0,
  },
  {
    name: 'a deploy is refused while the only host of its stack is down',
    why: 'The image may exist only there, and no other host may run it. Repeating the deploy must succeed.',
    kinds: ['failure'],
    covers: ({ reason, about = '', sinceMs }, { ledger, outages }) =>
      reason === 'PRECONDITION/image-unavailable' && outages.of([ledger.stackHosts.get(about) ?? ''], sinceMs).length > 0,
  },
  {
    name: "a stack's move fails while one of its two hosts is unavailable",
    why: 'The data can be neither read nor written there. Repeating the move must succeed.',
    kinds: ['failure'],
    covers: ({ reason = '', about = '', sinceMs }, { ledger: { stackHosts, destinations }, outages }) =>
      withoutData.includes(reason) &&
      destinations.has(about) &&
      outages.of([stackHosts.get(about) ?? '', destinations.get(about) ?? ''], sinceMs).length > 0,
  },
  {
    name: 'a snapshot finds no other host',
    why: 'Both other hosts are down or drained, and a snapshot beside its volume would not survive that disk.',
    kinds: ['failure'],
    covers: ({ reason, sinceMs }, { outages }) =>
      reason === 'PRECONDITION/transfer-refused' && new Set(since(outages.hosts, sinceMs).map(({ host }) => host)).size >= 2,
  },
  {
    name: 'a good version waits for its data beyond its deadline',
    why: 'The data is on an unavailable host, and the operator has set the deadline. Repeating the deploy must succeed.',
    kinds: ['failure'],
    covers({ reason = '', about, version, sinceMs }, { outages, checker, time, ledger }) {
      // A command may follow a rollout whose deadline has been running since an earlier deploy or rollback to that version.
      const begins = (each: Rollout) => each.version === version && (each.repeat !== undefined || /rollback/.test(each.label))
      const begun = about === undefined ? checker.progress.rollouts.findLast(begins) : undefined
      const fromMs = Math.min(sinceMs, begun?.sinceMs ?? sinceMs)
      return (
        pastDeadline.includes(reason) &&
        outages
          .of(about === undefined ? checker.data.hosts() : [ledger.stackHosts.get(about) ?? ''], sinceMs)
          .some((outage) => Math.min(outage.untilMs, time.nowMs) - Math.max(outage.sinceMs, fromMs) >= progressDeadlineMs)
      )
    },
  },
  {
    name: "a good version waits for a dependency's promotion while a broken version is its lone replica",
    why: 'Only a rollback ends that outage, and it replaces the waiting version. Repeating the deploy must succeed.',
    kinds: ['failure'],
    covers: ({ reason, about, sinceMs }, { ledger, outages }) =>
      reason === 'ROLLED_BACK' &&
      about === undefined &&
      ledger.hasManualCanary &&
      outages.gaps.some(
        (gap) => gap.sinceMs <= Math.min(sinceMs, ledger.brokenStartMs) && gap.untilMs >= sinceMs + progressDeadlineMs,
      ),
  },
  {
    name: 'a good version stays unready beyond its deadline',
    why: 'Nothing tells it from a broken version. Repeating the deploy must succeed.',
    kinds: ['failure'],
    covers: ({ reason = '', version = '' }, { ledger }) => pastDeadline.includes(reason) && ledger.longUnready.has(version),
  },
  {
    name: 'the good version stays unready during the rollback of a broken one',
    why: 'The app itself refuses traffic, so the rollback cannot be confirmed. The error names both causes.',
    kinds: ['failure'],
    covers({ reason, about, version = '' }, { ledger, records }) {
      const service = records.service()
      if (reason !== 'UPDATE_PAUSED' || about !== undefined || service === undefined) return false
      return !isGood(version) && service.rollout?.rollback !== undefined && ledger.longUnready.has(versionOf(service))
    },
  },
  {
    name: 'a deploy to a stopped service ends as pending',
    why: 'No task could try the version. Its rollout goes on after the start, and its records get no such excuse.',
    kinds: ['untried'],
    covers: ({ sinceMs }, sim) => sinceMs <= sim.ledger.stoppedUntilMs && sim.running().length === 0,
  },
  {
    name: "a scale-down retires the image's VOLUME of the slot that it removes",
    why: 'The operator has given up that replica. Its data stays on its host, but a later replica begins anew.',
    kinds: ['left-behind'],
    covers: ({ slot = 0 }, { setting, ledger }) => setting.shape === 'image-volume' && ledger.removedSlots.has(slot),
  },
  {
    name: "one of several replicas fails over without its image's VOLUME",
    why: 'Its host is lost, or the operator has forced its drain, or has drained it while it was off. Waiting would turn every cache into an outage. The data stays there.',
    kinds: ['left-behind'],
    covers: (anomaly, sim) =>
      sim.setting.shape === 'image-volume' &&
      (onHostWith('fault')(anomaly, sim) ||
        (onHostWith('drain')(anomaly, sim) && (sim.outages.forced.size > 0 || onHostWith('reboot')(anomaly, sim)))),
  },
  {
    name: "an operator's scale stops a busy worker with data",
    why: 'The job runs again, but the data of a slot is given up for good. So a passing job does not choose the slot.',
    kinds: ['busy-worker'],
    covers: ({ slot = 0 }, { setting, ledger }) => setting.shape.endsWith('volume') && ledger.removedSlots.has(slot),
  },
  {
    name: "a busy worker's host is unavailable",
    why: 'The leader cannot count on that task, so a shrink keeps one that it can reach.',
    kinds: ['busy-worker'],
    covers: ({ hosts, sinceMs }, { outages }) => outages.of(hosts, sinceMs).length > 0,
  },
  {
    name: "a fault hits a migration's host",
    why: 'No process outlives its host or its engine.',
    kinds: ['killed-migration'],
    covers: onHostWith('fault'),
  },
]

function onHostWith(...causes: readonly Outage['cause'][]): Rule['covers'] {
  return ({ hosts, sinceMs }, { outages }) => outages.of(hosts, sinceMs).some(({ cause }) => causes.includes(cause))
}

/**
 * Whether healthy tasks kept serving after the fault, until the leader stopped them and kept the task on the failed host. That
 * counts only if the scale-down came after the fault, or the host was already known to be unresponsive. A host whose disk hangs
 * still reports its tasks, and they still serve, so keeping one of them is no mistake.
 */
function wasAvoidable({ sinceMs, untilMs, host, cause }: Outage, sim: PairSimulation): boolean {
  const { records } = sim
  const gapMs = gapSinceMs(sim)
  const hasHungDisk = sim.hosts.some(({ name, isHung }) => name === host && isHung)
  if (cause !== 'fault' || hasHungDisk || gapMs <= sinceMs || gapMs >= untilMs) return false
  return records.stops.some(
    (stop) =>
      Math.abs(gapMs - stop.atMs) <= noticeMs &&
      stop.host !== host &&
      stop.retained.includes(host) &&
      ((stop.scaledAfterMs ?? sinceMs) > sinceMs || stop.unresponsive.includes(host)),
  )
}

/** Whether every host that holds a replica's data has had an outage since shortly before the anomaly. */
function lacksAllData({ sinceMs }: Located, { checker, outages }: PairSimulation): boolean {
  const hosts = checker.data.hosts()
  return hosts.length > 0 && hosts.every((host) => outages.of([host], sinceMs - startMs).length > 0)
}

/** The start of the latest period without a serving task. */
function gapSinceMs({ outages }: PairSimulation): number {
  return outages.gaps.at(-1)?.sinceMs ?? 0
}

/** Whether no task was serving because a command replaced the only replica, which had to stop before its successor started. */
function replacesLoneTask(anomaly: Located, sim: PairSimulation): boolean {
  return sim.outages.hadNoTask(anomaly.sinceMs) && sim.setting.shape !== 'start-first' && sim.ledger.replacesLoneTask
}
