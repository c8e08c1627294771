/**
 * The public types and RPC declarations of `cluster.volumes`. A volume is "bound" to the node that has its data, and its tasks
 * run there. A slot is one replica of a service, such as `db.1`. Sent files are those that a deploy uploaded. `../define.ts`
 * explains the fields of a declaration.
 */

import * as v from 'valibot'
import { type DataFate, type DataOperation, dataOperations } from '../../../model/data/fates.js'
import { reportedPathsMax } from '../../../model/data/files.js'
import type { RestorePoint } from '../../../model/data/restore-point.js'
import type { Admission } from '../../../model/data/volume.js'
import type { ServiceRef } from '../../../model/service-ref.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import type { Call, WarningCall } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { List } from '../objects.js'
import { shortText, spec } from '../schemas.js'
import type { VolumeTransfers } from './transfers.js'

/** Named data of containers, with the node that holds it and the services that mount it. */
export interface Volume {
  /** The volume's namespace. Absent in `default`. */
  readonly namespace?: string
  /** A volume's name, `PATH@SERVICE.SLOT` for a directory that skein creates, or `/skein-image/PATH@SERVICE.SLOT` for a slot's own volume. */
  readonly name: string
  /** The id of the node to which the volume is bound. Undefined for network storage and for volumes of global services. */
  readonly node: string | undefined
  /** The name of the node to which the volume is bound. */
  readonly nodeName: string | undefined
  /** The names of the services that mount the volume. */
  readonly services: readonly string[]
  /** The volume in each engine that responded and has it. */
  readonly copies: readonly VolumeCopy[]
  /** Set for a copy of sent files that no task has changed. Its slot does not wait for a lost node. */
  readonly isUnchanged?: boolean
  /**
   * Set for a slot's own volume that skein has bound by itself. A `loose` one gives way when its task goes to another node. The
   * task of a `database` waits for its node. Backups hold neither.
   */
  readonly binding?: 'loose' | 'database'
  /** The disk space that the data took at its last measurement. Absent until then, and for network storage. */
  readonly sizeBytes?: number
  /** When the newest copy was taken whose node is not down. */
  readonly copiedAt?: Date
  /** Set if a scheduled time has passed without such a copy. */
  readonly isCopyOverdue?: boolean
  /** When the newest off-site backup began that holds the volume. */
  readonly backedUpAt?: Date
  /** The snapshots and off-site backups that hold the volume, newest first. Only `get` returns them, and only if there are any. */
  readonly restorePoints?: readonly RestorePoint[]
}

/** What one node's engine has under a volume's name. */
export interface VolumeCopy {
  /** The id of the node whose engine has this copy. */
  readonly node: string
  /** The name of that node. */
  readonly nodeName: string
  /** The engine's volume driver. */
  readonly driver: string
  /** The path of the data on that node. */
  readonly mountpoint: string
  /** The volume's labels in the engine. */
  readonly labels: Readonly<Record<string, string>>
}

/** Narrows `volumes.plan`. */
export interface DataPlanCall extends Call {
  /** The names or ids of the services. Default: all of the namespace. */
  readonly services?: readonly ServiceRef[] | undefined
  /** Only the data on this node counts. */
  readonly node?: string | undefined
}

/** `cluster.volumes`: the data of containers, and the nodes to which it is bound. */
export interface Volumes extends VolumeTransfers {
  /** Lists the volumes and bound paths, with their nodes and services. `loose` adds the slots' own volumes that hold no task. */
  list(o?: Call & { readonly loose?: boolean | undefined }): Promise<List<Volume>>
  /**
   * Previews what an operation would do to the data of running services, except for data that it keeps.
   * @throws ERR_SKEIN_NOT_FOUND
   */
  plan(operation: DataOperation, o?: DataPlanCall): Promise<readonly DataFate[]>
  /**
   * Looks up one volume or bound path by its name.
   * @throws ERR_SKEIN_NOT_FOUND
   */
  get(name: string, o?: Call): Promise<Volume>
  /**
   * Binds a volume to the node whose copy is the right one. With `empty`, the node may lack it, and its tasks start without data.
   * No data is copied or deleted.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_PRECONDITION (the node lacks the volume, or a task runs with it elsewhere)
   */
  bind(name: string, node: string, o?: Call & { readonly empty?: boolean | undefined }): Promise<Volume>
  /**
   * Chooses one node for the volumes that these services mount together. Call it before creating the services one by one.
   * @throws ERR_SKEIN_INVALID_SPEC, ERR_SKEIN_PRECONDITION (several engines have one of the volumes)
   */
  reserve(specs: readonly ServiceSpec[], o?: Call): Promise<void>
  /**
   * Deletes a volume with its data. A directory is only forgotten. With `force`, a volume whose node is down or gone is
   * forgotten, even if a service mounts it, and an unbound volume is deleted even if several nodes have one of its name.
   * @throws ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_PRECONDITION (in use, or its node does not respond)
   */
  remove(name: string, o?: WarningCall & { readonly force?: boolean | undefined }): Promise<void>
}

/** A volume's name. It may be long, because it can consist of a path, a service name and a slot. */
const name = v.pipe(v.string(), v.nonEmpty('expected at least one character'), v.maxLength(4_400))

const changed = { paths: v.pipe(v.array(v.string()), v.maxLength(reportedPathsMax), v.readonly()), count: v.number() }
/**
 * What a node reports about a task's sent files, of which it keeps a writable `copy`.
 * - 'kept': a new version did not replace these paths.
 * - 'left': a process wrote these paths into the folder of an earlier version, where they remain.
 * - 'checked': the result of checking whether the copy holds data.
 * - 'unchanged': the last task that used the copy has ended, and no task has changed it.
 */
const filesReport = v.variant('type', [
  v.strictObject({ type: v.literal('kept'), source: v.string(), ...changed }),
  v.strictObject({ type: v.literal('left'), dir: v.string(), ...changed }),
  v.strictObject({ type: v.literal('checked'), copy: v.string(), isData: v.boolean() }),
  v.strictObject({ type: v.literal('unchanged'), copy: v.string() }),
])

/** @internal */
export const volumeMethods = {
  'volumes.list': defineMethod({
    params: v.strictObject({ loose: v.optional(v.boolean()) }),
    result: returns<List<Volume>>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'deployer',
    isList: true,
  }),
  'volumes.plan': defineMethod({
    params: v.strictObject({
      operation: v.picklist(dataOperations),
      services: v.optional(v.array(shortText)),
      node: v.optional(shortText),
    }),
    result: returns<{ readonly items: readonly DataFate[] }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  'volumes.get': defineMethod({
    params: v.strictObject({ name }),
    result: returns<Volume>(),
    effect: 'read',
    stale: 'marked',
    access: 'operators',
    keyRole: 'deployer',
  }),
  'volumes.remove': defineMethod({
    params: v.strictObject({ name, force: v.boolean() }),
    /** Set if an unbound volume was deleted on several nodes. */
    result: returns<{ readonly nodes: readonly string[] } | null>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Lets these services start although their bound data is missing or was replaced. Returns a message for each such volume. */
  'volumes.acceptEmpty': defineMethod({
    params: v.strictObject({ specs: v.array(spec) }),
    result: returns<{ readonly items: readonly string[] }>(),
    target: { of: ({ specs }) => specs.map((spec) => spec?.name).sort() },
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Refused if one of the volumes could not be deleted once its services are gone. `isEverywhere`: any node may have one. */
  'volumes.checkRemoval': defineMethod({
    params: v.strictObject({ names: v.array(name), isEverywhere: v.boolean() }),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  'volumes.bind': defineMethod({
    params: v.strictObject({ name, node: shortText, empty: v.boolean() }),
    result: returns<Volume>(),
    target: ['name'],
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Binds the data of services that are about to be created one by one. */
  'volumes.reserve': defineMethod({
    params: v.strictObject({ specs: v.array(spec) }),
    target: { of: ({ specs }) => specs.map((spec) => spec?.name).sort() },
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Whether one of these volumes or directories holds a database's marker file. False if its node cannot be asked. */
  'volumes.holdDatabase': defineMethod({
    params: v.strictObject({ names: v.pipe(v.array(name), v.maxLength(256)) }),
    result: returns<boolean>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Called by the node `ref` about the sent files of one of its tasks. */
  'files.report': defineMethod({
    params: v.strictObject({ ref: shortText, task: shortText, report: filesReport }),
    target: ['task'],
    access: 'agents',
    keyRole: 'none',
    audit: 'refusals',
  }),
  /**
   * Called by the node `ref` before it creates the container of one of its tasks. The response says whether the task may start
   * with the data on that node.
   */
  'volumes.admit': defineMethod({
    params: v.strictObject({ ref: shortText, task: shortText, imagePaths: v.array(name) }),
    result: returns<Admission>(),
    target: ['task'],
    access: 'agents',
    keyRole: 'none',
  }),
}
