/**
 * The schedule and history of off-site backups, and the calculation of when the next one is due. A "run" is one backup, and the
 * target is where backups are stored. Volumes are identified by the names of their bindings, the records of which node has their
 * data. Times are on the wall clock.
 */
import { nextCronMs } from '../apps/cron.js'

/** How to reach an S3 server. A field that is left out comes from its environment variable. */
export interface S3Access {
  /** Default: `AWS_ACCESS_KEY_ID`. If it is given, the secret and the token must be given too. */
  readonly accessKeyId?: string | undefined
  /** Default: `AWS_SECRET_ACCESS_KEY`. */
  readonly secretAccessKey?: string | undefined
  /** For temporary credentials. Default: `AWS_SESSION_TOKEN`. */
  readonly sessionToken?: string | undefined
  /** Default: `AWS_REGION`, `AWS_DEFAULT_REGION`, or `us-east-1`. */
  readonly region?: string | undefined
  /** The server's URL. Default: `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, or Amazon's. */
  readonly endpoint?: string | undefined
}

/** Which complete backups a schedule retains. A backup is kept if any rule keeps it. */
export interface Retention {
  /** How many of the newest backups to keep, at least 1. Default 3. */
  readonly last: number
  /** For how many days to keep the day's newest backup. Days without a backup do not count. Default 7. */
  readonly daily: number
  /**
   * For how many weeks to keep the week's newest backup. Weeks begin on Monday, and those without a backup do not count. Default
   * 4.
   */
  readonly weekly: number
}

export interface ScheduleRecord {
  readonly id: string
  /** The target, its credentials and the backup encryption key, all encrypted. */
  readonly sealed: Uint8Array
  /** An opaque id of the target, which does not reveal its address. */
  readonly target: string
  readonly cron: string
  readonly timezone: string
  readonly keep: Retention
  /** `false` while retention is off. Otherwise absent. */
  readonly prune?: boolean
  /** When this schedule took effect for this target. */
  readonly sinceMs: number
  readonly updatedAtMs: number
  readonly isPaused: boolean
}

/** A finished backup that is not known to be deleted or damaged. */
export interface KnownBackup {
  readonly run: string
  readonly target: string
  readonly atMs: number
  /** Identifies the volumes in the backup, by the checksums of their binding names. */
  readonly saved: readonly number[]
  /** For each entry of `saved`, how long its tasks were paused. */
  readonly pausesMs?: readonly number[]
  readonly isIncomplete?: boolean
}

/** Each field is replaced as a whole. An empty `failure` means success. */
export interface BackupHistory {
  /** The newest complete run that is not known to be damaged. An empty `run` means that the last one is gone. */
  readonly good?: { readonly run: string; readonly target: string; readonly atMs: number; readonly sizeBytes: number }
  /** The checksums of the bindings' names in the last complete run. */
  readonly saved?: readonly number[]
  /** The finished backups, newest first. Recorded from feature level 7 on, so read it through `knownBackups`. */
  readonly known?: readonly KnownBackup[]
  /** The scheduled run that has begun and not ended. Empty if there is none. */
  readonly running?: string
  /** The end of the last scheduled run, and the number of failures in a row. */
  readonly ended?: { readonly atMs: number; readonly failure: string; readonly failures: number }
  /** The end of the last scheduled run that was complete. */
  readonly succeeded?: { readonly run: string; readonly atMs: number }
  /** The last verification. `damaged` names the backup that failed it, in case the backup itself could not be marked as damaged. */
  readonly verified?: { readonly atMs: number; readonly failure: string; readonly damaged?: string }
  readonly pruned?: { readonly atMs: number; readonly failure: string }
  /** The bindings whose backup script has last run a pipeline without pipefail. */
  readonly withoutPipefail?: readonly string[]
}

export const scheduleId = 'backup schedule'
export const scheduleDefaults = { cron: '0 3 * * *', keep: { last: 3, daily: 7, weekly: 4 } } as const

/**
 * The retry delays after the first consecutive failures. Each attempt pauses tasks, so later attempts wait for the next scheduled
 * time.
 */
const retriesMs = [60_000, 300_000, 1_500_000]
/** A run may begin this late, as after an election. */
const lateMs = 60_000
/** A verification may delay a backup by this long. */
const verificationDelayMs = 3_600_000

/** An empty variable counts as unset. */
export function s3From(env: Readonly<Record<string, string | undefined>>, input: S3Access = {}): S3Access {
  const keys = input.accessKeyId === undefined ? env : {}
  return {
    accessKeyId: input.accessKeyId || keys.AWS_ACCESS_KEY_ID || undefined,
    secretAccessKey: input.secretAccessKey || keys.AWS_SECRET_ACCESS_KEY || undefined,
    sessionToken: input.sessionToken || keys.AWS_SESSION_TOKEN || undefined,
    region: input.region || env.AWS_REGION || env.AWS_DEFAULT_REGION || undefined,
    endpoint: input.endpoint || env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL || undefined,
  }
}

/**
 * When the next backup begins: 0 for at once, and Infinity while the schedule is paused. Times that were missed without a leader
 * cause one catch-up backup.
 */
export function nextRunMs(schedule: ScheduleRecord, { running, ended }: BackupHistory, wallMs: number): number {
  // A record from the future was written under a wrong clock. One run replaces it.
  const isSetBack = (atMs: number): boolean => atMs > wallMs + lateMs
  const dueMs = timeAfter(isSetBack(schedule.sinceMs) ? { ...schedule, sinceMs: 0 } : schedule, ended?.atMs ?? 0)
  if (schedule.isPaused) return dueMs
  if (running || isSetBack(ended?.atMs ?? 0)) return 0
  if (!ended?.failure) return dueMs
  // The schedule has changed since the failure, perhaps to fix the credentials, so retry at once.
  if (schedule.updatedAtMs > ended.atMs && !isSetBack(schedule.updatedAtMs)) return 0
  return Math.min(dueMs, ended.atMs + (retriesMs[ended.failures - 1] ?? Number.POSITIVE_INFINITY))
}

/** True if a scheduled time has passed without a complete run. A run that is under way has until the next time. */
export function isOverdue(schedule: ScheduleRecord, { running, succeeded }: BackupHistory, wallMs: number): boolean {
  const dueMs = timeAfter(schedule, succeeded?.atMs ?? 0)
  if (wallMs < dueMs + lateMs) return false
  return wallMs >= lateMs + Math.min(timeAfter(schedule, dueMs), running ? Number.POSITIVE_INFINITY : dueMs + verificationDelayMs)
}

function timeAfter({ cron, timezone, sinceMs, isPaused }: ScheduleRecord, lastMs: number): number {
  return (isPaused ? undefined : nextCronMs(cron, timezone, Math.max(sinceMs, lastMs))) ?? Number.POSITIVE_INFINITY
}
