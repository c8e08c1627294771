/**
 * The public types and RPC declarations of `cluster.rebuild`, which restores volume data from an off-site backup (a "run") during
 * disaster recovery. A rehearsal is a test restore, in which services stay paused. A bound path is a host directory whose node
 * the cluster records, and a slot is one replica of a service. A stack in Compose mode runs on a single node.
 */

import * as v from 'valibot'
import { levelFor } from '../../../model/capabilities.js'
import type { ServiceRef } from '../../../model/service-ref.js'
import type { WarningOptions } from '../../../model/warning.js'
import type { Call, WarningCall } from '../call.js'
import { defineMethod, returns } from '../define.js'
import { shortText } from '../schemas.js'
import type { RunSource } from './off-site.js'
import type { ImportCall, VolumeTransfer } from './transfers.js'

/** The state of a cluster that `restoreRun` has bootstrapped. */
export interface RebuildStatus {
  /** The name of the backup. */
  readonly run: string
  /** The number of volumes and bound paths whose data has not returned yet, and of stacks that lack their node or files. */
  readonly waiting: number
  /** True while services, schedules, ACME and the webhook are paused. */
  readonly isRehearsal: boolean
  /** During a rehearsal: names the waiting queue jobs that a started app would run. Absent if there are none. */
  readonly warning?: string
}

/** Where a volume or a bound path goes. */
export interface VolumePlacement {
  /** As `volumes.get` takes it in its namespace. */
  readonly name: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The name of the old cluster's node that had it. */
  readonly from: string
  /** The name of the node that gets it. Absent while it waits. */
  readonly to?: string
  /** Set for files that a deploy uploaded and no task had changed. The slot shares the copy that `to` has already. */
  readonly isShared?: boolean
  /** Set for a removed slot's directory that fits no node. It stays in the backup, and does not fail the rebuild. */
  readonly isLeftOver?: boolean
  /** Set for data that its node still had. It is used in place of the backup's. */
  readonly isKept?: boolean
  /** Why it waits, with the remedy. */
  readonly why?: string
}

/** Where a stack in Compose mode goes. Its volumes and project files follow it. */
export interface StackPlacement extends Omit<VolumePlacement, 'name' | 'isShared' | 'isLeftOver' | 'isKept'> {
  /** The stack's name. */
  readonly name: string
  /** Its project files, directories and Compose files that have not returned yet. */
  readonly files: readonly string[]
}

/** The locations of the data that has not returned yet. */
export interface RebuildPlan {
  /** Data that lies inside another directory of the list is not named. */
  readonly volumes: readonly VolumePlacement[]
  /** The stacks that wait for a node or for their project files. Absent if there are none. */
  readonly stacks?: readonly StackPlacement[]
  /** The constraints that no node meets. */
  readonly unmet: readonly { readonly service: string; readonly namespace?: string; readonly constraint: string }[]
}

/** A step of `rebuild.restoreVolumes`. A plan is reported whenever it has changed. */
export type RebuildEvent =
  | ({ readonly type: 'plan' } & RebuildPlan)
  | { readonly type: 'bytes'; readonly volume: VolumePlacement; readonly doneBytes: number; readonly totalBytes: number }
  | { readonly type: 'restored'; readonly volume: VolumePlacement }
  | { readonly type: 'failed'; readonly volume: VolumePlacement; readonly error: Error }

/** The target of `rebuild.restoreVolumes`, and how it waits. The cluster knows the backup. */
export interface RestoreVolumesOptions extends Omit<RunSource, 'run'>, WarningOptions {
  /** Ends the wait for nodes and retries with ERR_SKEIN_TIMEOUT. Imports under way finish first. Default: no limit. */
  readonly deadlineMs?: number | undefined
  /** Waits for fitting nodes and repeats failed imports, until all data is back. Default false. */
  readonly wait?: boolean | undefined
  /** Places nothing until this many nodes are ready. Default 1. */
  readonly nodes?: number | undefined
  /** The names of nodes that have survived with their data. What they had and still have is used in place of the backup's. */
  readonly keepOn?: readonly string[] | undefined
  /** Receives each step. */
  readonly onProgress?: ((event: RebuildEvent) => void) | undefined
}

/** Where `rebuild.restoreVolume` puts the data, and how it waits. */
export interface RestoreVolumeOptions extends Omit<ImportCall, 'outsideLinks'> {
  /** Restores into a new volume of this name, and stops no task. A name in use is refused with ERR_SKEIN_ALREADY_EXISTS. */
  readonly as?: string | undefined
}

/** The calls of `cluster.rebuild`. Only `restoreVolume` is open to others than the cluster's admin. */
export interface Rebuilds {
  /** Null unless `restoreRun` has bootstrapped this cluster. */
  status(o?: Call): Promise<RebuildStatus | null>
  /**
   * Places and imports the data that has not returned yet, in all namespaces. A repeated call goes on, and leaves returned data alone.
   * @returns the volumes that this call has restored
   * @throws ERR_SKEIN_PRECONDITION (some data fits no node), ERR_SKEIN_CORRUPT (names the object), ERR_SKEIN_LOCKED, each after
   * all other data is back
   * @example
   * await cluster.rebuild.restoreVolumes({ url: 's3://backups/shop', passphrase: 'a long passphrase' })
   */
  restoreVolumes(o: RestoreVolumesOptions): Promise<readonly VolumePlacement[]>
  /**
   * Imports one volume or bound path of a backup into any cluster. The replaced data is kept as an `undo` copy. A stack in
   * Compose mode that has lost its node follows, with its project files. The path of a project file restores it if it is missing.
   * @throws ERR_SKEIN_NOT_FOUND (the backup lacks it), ERR_SKEIN_CORRUPT, ERR_SKEIN_LOCKED, and the errors of `volumes.import`
   */
  restoreVolume(name: string, source: RunSource, o?: RestoreVolumeOptions): Promise<VolumeTransfer>
  /**
   * Lets one service run during a rehearsal. It warns first if queue jobs are waiting.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (no rehearsal)
   */
  start(service: ServiceRef, o?: WarningCall): Promise<void>
  /** Ends the rehearsal, so that all services, schedules, ACME and the webhook run. @throws ERR_SKEIN_PRECONDITION (no rehearsal) */
  endRehearsal(o?: Call): Promise<void>
}

/** The caller needs a manager's credentials (`access`) or a cluster admin's access key (`keyRole`). */
const forAdmins = { access: 'operators', keyRole: 'clusterAdmin' } as const
const archive = v.strictObject({ binding: v.string(), nodeName: v.string(), sizeBytes: v.number(), isUnchanged: v.boolean() })

/** @internal */
export const rebuildMethods = {
  'rebuild.status': defineMethod({
    ...forAdmins,
    result: returns<RebuildStatus | null>(),
    effect: 'read',
  }),
  /** Plans where the data goes. `archives` lists all volume archives in the backup. */
  'rebuild.plan': defineMethod({
    ...forAdmins,
    params: v.strictObject({ archives: v.array(archive) }),
    result: returns<RebuildPlan>(),
    effect: 'read',
  }),
  /** The lost data that these nodes had in the old cluster, and still have. Fails unless all their engines respond. */
  'rebuild.surviving': defineMethod({
    ...forAdmins,
    params: v.strictObject({ nodes: v.array(shortText) }),
    result: returns<readonly VolumePlacement[]>(),
    effect: 'read',
    level: levelFor('survivingData'),
  }),
  /** Without `service`, ends the rehearsal. */
  'rebuild.start': defineMethod({
    ...forAdmins,
    params: v.strictObject({ service: v.optional(shortText) }),
    target: ['service'],
  }),
}
