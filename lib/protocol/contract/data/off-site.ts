/**
 * The public types and RPC declarations of `cluster.backups`: encrypted backups of the cluster's state and volumes, stored in S3
 * or a directory. One such backup is called a run. A binding records which node has the data of a volume or directory. See
 * docs/guides/backup.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import { SkeinError } from '../../../base/errors.js'
import { levelFor } from '../../../model/capabilities.js'
import type { Retention, S3Access } from '../../../model/data/off-site.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import { count, nothing, shortText } from '../schemas.js'
import type { LongCall } from '../waiting.js'
import { backupKey } from './backup.js'

/** Where backups are stored. */
export interface BackupTarget {
  /** `s3://bucket/prefix` or `file:///path`. */
  readonly url: string
  /** For an `s3:` URL. Credentials are never looked up in files or from a metadata service. */
  readonly s3?: S3Access | undefined
}

/** A backup target, and the passphrase that encrypts its backups. */
export interface SealedTarget extends BackupTarget {
  /** Must not be empty. It never leaves this process, and no backup can be restored without it. */
  readonly passphrase: string
}

/** Selects a backup to read from a target. */
export interface RunSource extends SealedTarget {
  /** The backup's name. Default: the newest backup that holds all volumes. */
  readonly run?: string | undefined
  /** Stops the reading with ERR_SKEIN_ABORTED. */
  readonly signal?: AbortSignal | undefined
}

/** A backup on a target, as the names and sizes of its objects describe it. */
export interface StoredRun {
  /** Unique on its target, and sorts by time. */
  readonly name: string
  /** The id of the cluster that wrote it. */
  readonly cluster: string
  /** The backup holds every write that was acknowledged before this time. */
  readonly startedAt: Date
  /** The disk space that it takes on the target. */
  readonly sizeBytes: number
  /** `incomplete`: it lacks a volume. `unfinished`: it has no manifest. `damaged`: an object is gone, or a verification has failed. */
  readonly state: 'complete' | 'incomplete' | 'unfinished' | 'damaged'
  /** Set for a backup that retention never deletes. */
  readonly isPinned?: boolean
}

/** A mount, a VOLUME of the image or a process's folder whose data no backup holds. */
export interface LeftOut {
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The service's name. */
  readonly service: string
  /** The path in the container. */
  readonly mount: string
  /** What kind of mount it is. */
  readonly why: string
  /** What to change so that backups include the data. */
  readonly cure: string
}

/** What a backup would do now. Volumes and services of a namespace are named `namespace/name`. */
export interface BackupPlan {
  /** The bound volumes and directories that it saves. */
  readonly volumes: readonly string[]
  /** The tasks that pause for the last pass of their copy, such as `db.1`. */
  readonly pauses: readonly string[]
  /** The read-only project files and directories of stacks in Compose mode that it saves. Absent if there are none. */
  readonly projectFiles?: readonly string[]
  /** The mounts that it does not save. */
  readonly leftOut: readonly LeftOut[]
  /** The volumes and mounts with the backup mode `skip`. Absent if there are none. */
  readonly skipped?: readonly string[]
}

/** What a complete backup contains. */
export interface BackupRun extends Omit<StoredRun, 'state'>, Omit<BackupPlan, 'pauses'> {
  /** The Compose files, `.env` and the files that they refer to. Absent if the backup has none. */
  readonly composeFiles?: readonly string[]
  /** What else the backup lacks, such as ACLs, a lost image, or a volume that was removed meanwhile. */
  readonly warnings: readonly string[]
  /** Set by `backups.run` if the schedule's retention applies to this backup. */
  readonly retention?: {
    /** When the schedule deletes it. Manual backups bring this forward. Absent if that is more than 700 backups away. */
    readonly expiresAt?: Date
    /** The names of the older backups that the next scheduled one deletes because of it. */
    readonly displaces: readonly string[]
  }
}

/** What `backups.run` reports. The `plan` comes before any task pauses. */
export type BackupEvent =
  | ({ readonly type: 'plan' } & BackupPlan)
  /** `volume` is absent for the cluster's state. `pausedMs` is how long the volume's tasks were paused, if they were. */
  | { readonly type: 'saved'; readonly volume?: string; readonly sizeBytes: number; readonly pausedMs?: number }

/** The options of `backups.run`. */
export interface BackupRunOptions extends LongCall<BackupEvent> {
  /** Called when a request to the target keeps failing. The backup retries it for up to 15 minutes. */
  readonly onRetry?: ((error: SkeinError) => void) | undefined
  /** Exempts the backup from retention until it is unpinned. Default false. */
  readonly pin?: boolean | undefined
}

/** When the leader writes backups, and which it keeps. A setting that is left out stays as it is, or begins with its default. */
export interface BackupScheduleSpec extends SealedTarget {
  /** Five fields like `30 3 * * *`, six with seconds first, or a name like `@daily`. Default `0 3 * * *`. */
  readonly cron?: string | undefined
  /** The time zone of `cron`, and of the days and weeks of `keep`. Default 'UTC'. */
  readonly timezone?: string | undefined
  /** The backups that stay. Only this cluster's backups are ever removed. */
  readonly keep?: { readonly [Rule in keyof Retention]?: number | undefined } | undefined
  /** `false` turns retention off, for credentials that may not delete. Default true. */
  readonly prune?: boolean | undefined
}

/** The cluster's schedule. It never shows credentials. */
export interface BackupSchedule {
  /** The target. Only the cluster's admin sees it. */
  readonly url?: string
  /** When backups begin. */
  readonly cron: string
  /** The time zone of `cron`. */
  readonly timezone: string
  /** The backups that stay. */
  readonly keep: Retention
  /** `false` if retention is off, so that `keep` has no effect. Otherwise absent. */
  readonly prune?: boolean
  /** `paused`: it was restored from a backup, and waits for `resume`. `failed`: the last backup, or its check, has failed. */
  readonly state: 'waiting' | 'running' | 'overdue' | 'failed' | 'paused'
  /** When the next backup begins. Absent during a backup, and while the schedule is paused. */
  readonly nextAt?: Date
  /** Why the last backup has failed. Only the cluster's admin sees it. */
  readonly failure?: string
  /** When the leader last read a backup back and found it intact. */
  readonly verifiedAt?: Date
}

/** What the cluster knows of its off-site backups. */
export interface BackupStatus {
  /** Absent if there is none. */
  readonly schedule?: BackupSchedule
  /** The newest complete backup, scheduled or not, that is not known to be damaged. */
  readonly lastGood?: Pick<StoredRun, 'name' | 'startedAt' | 'sizeBytes'>
  /** Names the data that no known backup holds. Only the cluster's admin sees it. */
  readonly unsaved?: readonly string[]
  /** True if the manager that responded has no quorum. */
  readonly stale: boolean
}

/**
 * `cluster.backups`: encrypted off-site backups of the cluster's state and all bound volumes. All methods but `status` need the
 * cluster's admin.
 */
export interface Backups {
  /**
   * Writes one backup from this process. It deletes no earlier backup.
   * @throws ERR_SKEIN_STORAGE (the target failed), ERR_SKEIN_PRECONDITION (the backup lacks a volume)
   * @example
   * await cluster.backups.run({ url: 's3://backups/shop', passphrase: 'a long passphrase' })
   */
  run(target: SealedTarget, o?: BackupRunOptions): Promise<BackupRun>
  /** Previews what a backup would save, pause and leave out. */
  plan(o?: Call): Promise<BackupPlan>
  /**
   * Sets or changes the schedule, after the leader has written to the target. The cluster stores the credentials and a key that
   * is derived from the passphrase. `warnings` name a session token, and a passphrase that does not open the last backup.
   * Retention also deletes the cluster's earlier backups on that target, unless they are pinned.
   * @throws ERR_SKEIN_STORAGE, ERR_SKEIN_PRECONDITION (a manager does not see the same directory, or another call has removed or
   *   moved the schedule meanwhile)
   */
  schedule(spec: BackupScheduleSpec, o?: Call): Promise<BackupSchedule & { readonly warnings: readonly string[] }>
  /**
   * Resumes a schedule that a restore has paused. It never deletes the old cluster's backups.
   * @throws ERR_SKEIN_NOT_FOUND, and as
   * `schedule`
   */
  resume(o?: Call): Promise<BackupSchedule>
  /** Removes the schedule with its credentials. The backups stay. @throws ERR_SKEIN_NOT_FOUND */
  unschedule(o?: Call): Promise<void>
  /**
   * Lists the backups on the schedule's target, newest first. The leader reads the target.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_STORAGE
   */
  list(o?: Call): Promise<readonly StoredRun[]>
  /**
   * Exempts a backup on the schedule's target from retention. It no longer counts towards `keep`.
   * @throws ERR_SKEIN_NOT_FOUND (no schedule, or no such backup), ERR_SKEIN_STORAGE
   */
  pin(name: string, o?: Call): Promise<void>
  /** Returns a pinned backup to retention, so that the next scheduled backup may delete it. @throws as `pin` */
  unpin(name: string, o?: Call): Promise<void>
  /** Reads the backup schedule and the last good backup. */
  status(o?: Call): Promise<BackupStatus>
}

/** A binding, as a run's manifest describes it. @internal */
export interface RunBinding {
  /** The name in the tables. */
  readonly binding: string
  readonly namespace?: string
  /** The name within its namespace. */
  readonly name: string
  readonly kind: 'volume' | 'directory' | 'sent-folder'
  readonly nodeName: string
  readonly services: readonly string[]
  /** The binding whose archive holds this data too: the same path or an outer directory, on the same node. */
  readonly heldBy?: string
  /** For a folder that a deploy uploaded: no task had changed it at its node's last check. */
  readonly isUnchanged?: boolean
  /** The archive is the output of a backup command. Set only in a `group` item. */
  readonly isOutput?: boolean
}

/** A read-only project file or directory of a stack in Compose mode. @internal */
export interface RunFiles {
  readonly stack: string
  readonly namespace?: string
  readonly path: string
  /** All services of the stack. */
  readonly services: readonly string[]
  readonly mounts: readonly Pick<LeftOut, 'service' | 'mount'>[]
  /** No service mounts it, so no problem would report that backups lack it. */
  readonly isDown?: true
}

/** The pieces of one archive, and then the outcome. @internal */
export type FilesItem =
  | { readonly type: 'data'; readonly bytes: Uint8Array }
  | { readonly type: 'archived'; readonly omissions: readonly string[] }
  // `isGone`: the path no longer exists, so there is nothing to save.
  | ({ readonly type: 'unsaved'; readonly isGone?: boolean } & Pick<LeftOut, 'why' | 'cure'>)

/** @internal */
export interface RunPlan extends Omit<BackupPlan, 'volumes' | 'projectFiles'> {
  readonly files?: readonly RunFiles[]
  /** The stacks that may have Compose files on their nodes. */
  readonly projects?: readonly Pick<RunFiles, 'stack' | 'namespace' | 'services'>[]
  readonly cluster: string
  /** The id of the first cluster in the line of restores. */
  readonly origin: string
  readonly level: number
  readonly wallMs: number
  readonly bindings: readonly RunBinding[]
  readonly withoutData: readonly string[]
  /** The bindings that are read only after, or by, a command in a task. */
  readonly awaitingCommands?: readonly string[]
  readonly warnings: readonly string[]
}

/** A `group` comes first. Its archives follow in order, each closed by an `archived`. @internal */
export type GroupItem =
  | { readonly type: 'group'; readonly bindings: readonly RunBinding[] }
  | { readonly type: 'data'; readonly bytes: Uint8Array }
  | {
      readonly type: 'archived'
      readonly binding: string
      readonly omissions: readonly string[]
      readonly pausedMs?: number
      /** The archive does not fit its mount. An error follows. */
      readonly isMisplaced?: true
    }
  | { readonly type: 'end' }

/** Custom messages keep the rejected value, which may be a credential, out of errors. */
const secret = v.optional(v.pipe(v.string('expected a text'), v.maxLength(8_192, 'expected at most 8,192 characters')))
const url = v.pipe(v.string(), v.maxLength(4_400))
const retentionCount = v.pipe(count, v.maxValue(10_000))
/** The caller needs a manager's credentials (`access`) or a cluster admin's access key (`keyRole`). */
const adminOnly = { access: 'operators', keyRole: 'clusterAdmin' } as const
const reads = { ...adminOnly, params: nothing, effect: 'read', stale: 'refused' } as const
const writes = { ...adminOnly, result: returns<null>(), effect: 'write' } as const

/** @internal */
export const offSiteMethods = {
  'backups.plan': defineMethod({ ...reads, result: returns<RunPlan>() }),
  /**
   * Streams a consistent archive of the binding's data, and of the data that belongs with it. With `mustCopy`, even idle data is
   * snapshotted first.
   */
  'backups.data': defineMethod({
    ...adminOnly,
    params: v.strictObject({ name: url, mustCopy: v.boolean() }),
    result: returns<GroupItem>(),
    effect: 'stream',
    servedBy: 'leader',
    isBulk: true,
    audit: 'always',
  }),
  /** The Compose files that the stack has on its node. */
  'backups.composeFiles': defineMethod({
    ...reads,
    params: v.strictObject({ stack: url, namespace: v.exactOptional(shortText) }),
    result: returns<readonly string[]>(),
    level: levelFor('composeFiles'),
  }),
  'backups.files': defineMethod({
    ...adminOnly,
    params: v.strictObject({ stack: url, namespace: v.exactOptional(shortText), path: url }),
    result: returns<FilesItem>(),
    effect: 'stream',
    servedBy: 'leader',
    isBulk: true,
    audit: 'always',
  }),
  /** Records a run that a client has written. */
  'backups.report': defineMethod({
    ...writes,
    target: ['name'],
    params: v.strictObject({
      name: shortText,
      target: shortText,
      atMs: count,
      sizeBytes: count,
      saved: v.array(count),
      pausesMs: v.exactOptional(v.array(count)),
      isIncomplete: v.exactOptional(v.boolean()),
    }),
  }),
  'backups.schedule': defineMethod({
    ...writes,
    target: [],
    params: v.strictObject({
      url,
      s3: v.strictObject({
        accessKeyId: secret,
        secretAccessKey: secret,
        sessionToken: secret,
        region: secret,
        endpoint: secret,
      }),
      ...backupKey,
      cron: v.optional(v.string()),
      timezone: v.optional(v.string()),
      keep: v.optional(
        v.partial(v.strictObject({ last: v.pipe(retentionCount, v.minValue(1)), daily: retentionCount, weekly: retentionCount })),
      ),
      prune: v.optional(v.boolean()),
    }),
    hidden: 'key',
  }),
  'backups.resume': defineMethod({ ...writes, target: [], params: nothing }),
  'backups.unschedule': defineMethod({ ...writes, target: [], params: nothing }),
  'backups.pin': defineMethod({
    ...writes,
    target: ['name'],
    params: v.strictObject({ name: shortText, isPinned: v.boolean() }),
  }),
  'backups.list': defineMethod({ ...reads, result: returns<readonly StoredRun[]>() }),
  'backups.status': defineMethod({
    ...reads,
    result: returns<BackupStatus>(),
    stale: 'marked',
    access: 'everybody',
    keyRole: 'viewer',
  }),
  /**
   * The marker that this manager sees in a target directory, which shows whether all managers share that directory. Empty if it
   * sees none.
   */
  'backups.marker': defineMethod({
    ...reads,
    params: v.strictObject({ url }),
    result: returns<string>(),
    stale: 'always',
    access: 'managers',
    keyRole: 'none',
  }),
}

/** @internal */
export function scheduleSupersededError(): SkeinError {
  const message =
    'another call has removed the backup schedule or changed its target meanwhile; `skein backups schedule` shows it'
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'schedule', reason: 'superseded' })
}
