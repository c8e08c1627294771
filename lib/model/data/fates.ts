/**
 * The table of what each operation (a restart, a drain and so on) does to the data in each kind of storage. That outcome is the
 * data's "fate". The types require an entry for every combination. See docs/reference/data-fates.md.
 */

import type { PlaceKind, StorageLocation } from './storage-locations.js'

/** The operations whose effect on data `volumes.plan` can preview. */
export const dataOperations = [
  'restart',
  'update',
  'start-first',
  'remount',
  'stop',
  'scale-down',
  'reboot',
  'drain',
  'move',
  'failover',
  'remove',
  'purge',
  'snapshot',
  'backup',
] as const

/**
 * What can happen to a task. `remount` mounts something else at the path, `stop` is a scale to 0 or sleep, and `move` is a drain
 * with `moveVolumes`. `remove` is the removal, pruning or renaming of the service, and `purge` is that of its namespace.
 */
export type DataOperation = (typeof dataOperations)[number]

/**
 * What an operation does to data.
 * - `kept`: the next task sees it, or the snapshot or backup holds it. After a removal, it stays on its node.
 * - `moved`: it is copied to the task's next node.
 * - `waits`: the task, or the deploy, waits until the data is there.
 * - `named`: it stays where it is, the next task or the backup lacks it, and skein says so.
 * - `retired`: it is kept for a limited time (docs/reference/limits.md), and can be restored.
 * - `erased`: it is deleted.
 */
export type Fate = 'kept' | 'moved' | 'waits' | 'named' | 'retired' | 'erased'

/** What an operation does to one location of one slot. */
export interface DataFate {
  /** The service's namespace. Absent in `default`. */
  readonly namespace?: string
  /** The service's name. */
  readonly service: string
  /** The replica's number. */
  readonly slot: number
  /** The path in the container. */
  readonly target: string
  /** What kind of storage the task sees there. */
  readonly kind: PlaceKind
  /** What becomes of the data. */
  readonly fate: Fate
  /** The name of the node that has the data. */
  readonly nodeName: string
  /** The name under which `volumes` knows the data, if it has a binding. */
  readonly volume?: string
  /** A sentence that describes the outcome, and how to recover the data. */
  readonly text: string
}

type Row = Readonly<Record<DataOperation, Fate>>

/** For data with a binding: a record of which node has the data, which keeps the task on that node. */
const boundDataFates: Row = {
  restart: 'kept',
  update: 'kept',
  'start-first': 'kept',
  remount: 'named',
  stop: 'kept',
  'scale-down': 'kept',
  reboot: 'waits',
  drain: 'waits',
  move: 'moved',
  failover: 'waits',
  remove: 'kept',
  purge: 'erased',
  snapshot: 'kept',
  backup: 'kept',
}

/** For an image's VOLUME at which nothing is mounted. It does not keep the task on its node. */
const imageVolumeFates: Row = {
  ...boundDataFates,
  'start-first': 'retired',
  'scale-down': 'retired',
  drain: 'named',
  failover: 'named',
  remove: 'retired',
  snapshot: 'named',
  backup: 'named',
}

/** For data on a node that has no binding. A replica returns to its last node if it can, and otherwise sees another node's data. */
const nodeLocalFates: Row = {
  ...boundDataFates,
  'start-first': 'named',
  drain: 'named',
  move: 'named',
  failover: 'named',
  purge: 'kept',
  snapshot: 'named',
  backup: 'named',
}

const sharedStorageFates: Row = { ...always('kept'), remount: 'named', snapshot: 'named', backup: 'named' }

const fates: Readonly<Record<PlaceKind, Row>> = {
  volume: boundDataFates,
  /** A writable host path that skein creates. */
  directory: { ...boundDataFates, purge: 'kept' },
  image: imageVolumeFates,
  /** An image's VOLUME of a single replica, which holds a database. */
  database: { ...imageVolumeFates, 'start-first': 'kept', remount: 'waits', drain: 'waits', failover: 'waits', backup: 'kept' },
  /** An image's VOLUME inside a named volume or a created path. */
  inner: { ...boundDataFates, 'start-first': 'retired', remove: 'retired' },
  anonymous: { ...always('retired'), purge: 'erased', snapshot: 'named', backup: 'named' },
  /** An anonymous volume of a stack that runs with Docker Compose's semantics. */
  'compose-anonymous': { ...imageVolumeFates, update: 'retired', remount: 'retired', drain: 'retired', failover: 'retired' },
  host: nodeLocalFates,
  'read-only-host': { ...always('kept'), snapshot: 'named', backup: 'named' },
  /** A read-only bind mount from a Compose project's directory. */
  project: { ...boundDataFates, remount: 'kept', purge: 'kept', snapshot: 'named' },
  /** Read-only files that the client has uploaded. */
  upload: { ...always('kept'), remove: 'erased', purge: 'erased' },
  /** A mount of a global service, or a volume whose name depends on the node or the task. */
  'per-node': { ...nodeLocalFates, purge: 'erased' },
  /** A mount for which the user has declared that any node's data will do. */
  shared: sharedStorageFates,
  network: sharedStorageFates,
  /** The folder of a task that runs as a plain process. */
  process: { ...always('named'), restart: 'kept' },
  /** A socket, a device or the clock of the host. */
  system: always('kept'),
  /** A tmpfs, or a read-only anonymous volume. */
  scratch: always('erased'),
  /** The VOLUME paths of an image that no responding node knows. */
  unknown: always('named'),
}

export const placeKinds = Object.keys(fates) as readonly PlaceKind[]

export function fateOf({ kind }: Pick<StorageLocation, 'kind'>, operation: DataOperation): Fate {
  return fates[kind][operation]
}

function always(fate: Fate): Row {
  return Object.fromEntries(dataOperations.map((operation) => [operation, fate])) as Row
}
