/**
 * The replicated records of a rolling update (rollout), of the earlier versions kept for rollback, and of a node drain. They
 * never contain `undefined`. A slot is one replica. A version is "proven" once it has passed its trial, which means running for
 * `monitorMs`.
 */
import type { CanaryRecord } from './canary.js'
import type { RollbackPolicy } from './rollout-policy.js'

/** The phases of a rolling update. */
export const rolloutPhases = ['updating', 'rolling-back', 'paused', 'completed', 'rolled-back'] as const
/** The phase of a service's rollout. */
export type RolloutPhase = (typeof rolloutPhases)[number]

/** The default of `monitorMs`. A longer time catches later crashes, but each doubling of a rollout waits this long. */
export const defaultMonitorMs = 5_000

/** The change of a service to one spec version. A new leader continues it from this record and the tasks. */
export interface Rollout {
  /** The first spec version that belongs to this rollout. A retry raises the service's version, but not this one. */
  readonly specVersion: number
  readonly phase: RolloutPhase
  readonly startedAtMs: number
  /** When the phase was entered. Deadlines count from this time at the earliest, so a pause uses up none. */
  readonly phaseAtMs: number
  /** The number of slots that have run the version for `monitorMs`. */
  readonly done: number
  readonly total: number
  /** Slots in which the version has failed. */
  readonly failed: readonly number[]
  /** Slots in which the version has failed more than once. */
  readonly failedAgain: readonly number[]
  /** The rollout fails at this time unless it makes progress. */
  readonly deadlineAtMs?: number
  /** Since when no slot can be replaced. */
  readonly stuckSinceMs?: number
  /** It only waits for a member of its group, which holds no dependent back. */
  readonly awaitsMember?: boolean
  /** What the rollout waits for, or why it is paused. Empty otherwise. */
  readonly reason: string
  /** The id of the task that paused the rollout or caused its rollback. */
  readonly failedTask?: string
  readonly rollback?: Rollback
  /** For a restart, the spec version whose spec it runs again. */
  readonly restartOf?: number
  readonly canary?: CanaryRecord
  /** The spec versions of earlier rollouts' canaries that were never promoted, and still had tasks. */
  readonly formerCanaries?: readonly number[]
  /** The slots that try the version until it has passed in one of them. */
  readonly trialSlots?: readonly number[]
  readonly isPausedByRequest?: boolean
  /** The service was deployed or scaled after its rollback, so `converge` no longer reports the rollback. */
  readonly isDismissed?: boolean
}

export interface Rollback {
  /** The spec version that is abandoned. */
  readonly from: number
  /** The kept version that is restored. It returns under a new number, because spec versions only rise. */
  readonly to: number
  /** Why the rollout failed. Absent if an operator asked for the rollback. */
  readonly failure?: string
  /** The rollback policy of the abandoned version. */
  readonly policy?: RollbackPolicy
}

/** Marks a write of a service as a rollback. */
export interface RollbackCause extends Pick<Rollback, 'to' | 'failure'> {
  readonly failedTask?: string
}

/** The leader's update of a rollout. `failed` lists only the slots that have failed since the last step. */
export type RolloutStep = Pick<
  Rollout,
  | 'specVersion'
  | 'phase'
  | 'done'
  | 'total'
  | 'failed'
  | 'deadlineAtMs'
  | 'stuckSinceMs'
  | 'awaitsMember'
  | 'reason'
  | 'failedTask'
>

/** The first spec version that had the rollout's spec. A restart raises the version, but supersedes nothing. */
export function requestedVersionOf(rollout: Pick<Rollout, 'specVersion' | 'restartOf'> | undefined): number {
  return rollout?.restartOf ?? rollout?.specVersion ?? 1
}

/** The number under which the history lists the version that a rollback has left. After a retry, it exceeds `rollback.from`. */
export function abandonedVersionOf({ specVersion }: Pick<Rollout, 'specVersion'>): number {
  return specVersion - 1
}

export function isUnderWay(rollout: { readonly phase: string } | undefined): boolean {
  return rollout?.phase === 'updating' || rollout?.phase === 'rolling-back'
}

export function hasEnded(rollout: { readonly phase: string } | undefined): boolean {
  return rollout?.phase === 'completed' || rollout?.phase === 'rolled-back'
}

/** True if it is on record that the service's current version has run for `monitorMs`. */
export function isProven({
  rollout,
  provenVersion = 0,
}: {
  readonly rollout?: Rollout
  readonly provenVersion?: number
}): boolean {
  return (hasEnded(rollout) && rollout?.done !== 0) || provenVersion >= (rollout?.specVersion ?? 1)
}

/** True if the rollout returns to a version that has run healthy before, and so needs no new proof. */
export function restoresGood({
  rollout,
  kept = [],
}: {
  readonly rollout?: Rollout
  readonly kept?: readonly RetainedVersion[]
}): boolean {
  return kept.some(({ specVersion, verdict }) => specVersion === rollout?.rollback?.to && verdict === 'good')
}

/** True if a stack rollback wrote the service's current version. */
export function isReverted(service: {
  readonly specVersion: number
  readonly rollout?: Rollout
  readonly reverted?: { readonly specVersion: number }
}): boolean {
  return (service.reverted?.specVersion ?? 0) >= (service.rollout ?? service).specVersion
}

/**
 * True if a node could not observe a task of the current version for a time, and the version has not been proven since. The age
 * of its tasks is then no evidence that it works.
 */
export function wasUnobserved(
  service: Parameters<typeof isProven>[0] & { readonly unobserved?: { readonly specVersion: number } },
): boolean {
  return (service.unobserved?.specVersion ?? 0) >= (service.rollout?.specVersion ?? 1) && !isProven(service)
}

export const portStates = ['accepted', 'waiting', 'failed'] as const

/** What the leader found when it connected to the routed ports of a version. */
export interface PortCheck {
  readonly specVersion: number
  /** `failed`: a port still refused after `progressDeadlineMs`. */
  readonly state: (typeof portStates)[number]
  /** The id of the probed task. */
  readonly task: string
  readonly why: string
  readonly atMs: number
}

/** When the trial of a task that runs since `sinceMs` began: not before the rollout's version has accepted a connection. */
export function trialFromMs(
  { rollout, portCheck }: { readonly rollout?: Rollout; readonly portCheck?: PortCheck },
  sinceMs: number,
): number {
  const isOwn = rollout !== undefined && portCheck?.state === 'accepted' && portCheck.specVersion >= rollout.specVersion
  return isOwn ? Math.max(sinceMs, portCheck.atMs) : sinceMs
}

/** The number of earlier versions that a service keeps. Its last good version stays in any case. */
export const retainedVersionsMax = 5

/** An earlier version. The user's spec is the `source` of its spec row. */
export interface RetainedVersion {
  readonly specVersion: number
  readonly replacedAtMs: number
  /** `unproven`: the version was replaced before it had passed its trial in all slots. */
  readonly verdict: 'good' | 'failed' | 'unproven'
  /** The service's `restartedVersion` at that time, or 0. */
  readonly restartedVersion: number
  /** The version was replaced at level 6 or above, so the service's `lasting` lists every `LastingChange` since. */
  readonly isTracked?: true
  /** The service's ports had been probed by then, so a good verdict means that the version listens. */
  readonly isProbed?: true
}

/** The last change of one unversioned setting, such as a route or a label. It survives a rollback to an earlier version. */
export interface LastingChange {
  /** Identifies the setting, such as `['routes', 'example.com/', 'allow']`. */
  readonly path: readonly string[]
  /** The service's spec version after the change. That version's spec has the value. */
  readonly specVersion: number
  /** The write added or removed ports of the tasks, and began this version only for that reason. */
  readonly madeVersion?: true
}

/** @param retained Oldest first. */
export function lastGood(retained: readonly RetainedVersion[] = []): RetainedVersion | undefined {
  return retained.findLast(({ verdict }) => verdict === 'good')
}

export const defaultDrainTimeoutMs = 60_000
export const stoppedNamesMax = 100

/** A drain that moves tasks gradually. A drained node without this record loses all its tasks at once. */
export interface Drain {
  /** Tasks that are still on the node at this time are stopped. */
  readonly untilMs: number
  /** A task that no other node can take keeps running until `untilMs`. */
  readonly isHolding: boolean
  readonly isExpired: boolean
  /** The names of tasks that were stopped for lack of capacity or time, at most `stoppedNamesMax`. */
  readonly stopped: readonly string[]
}
