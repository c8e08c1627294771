import { crc32 } from 'node:zlib'
import { compareBytes } from '../../../base/bytes.js'
import { isSkeinError } from '../../../base/errors.js'
import { emptiedKey } from '../../../base/storage/emptied.js'
import { keysUnder, makeKey } from '../../../base/storage/keyspace.js'
import type { Storage, Write } from '../../../base/storage/storage.js'
import { decode, encode } from '../../../base/wire/codec.js'
import {
  anything,
  array,
  boolean,
  integer,
  natural,
  number,
  object,
  oneOf,
  optional,
  type Reader,
  read,
  record,
  string,
  transform,
} from '../../../base/wire/decode.js'
import { readTaskReason } from '../../../model/reasons/read-task.js'
import { taskStateRank, taskStates } from '../../../model/tasks/task.js'
import { defaultNetwork } from '../../../model/traffic/network.js'
import type { AssignedTask, TaskReport } from '../../../protocol/contract/peers/session.js'

/** A stored task: its assignment and its last observed state. */
export interface StoredTask {
  readonly task: AssignedTask
  readonly report: TaskReport
}

interface StoredRow extends StoredTask {
  /** The row was written together with a digest, so a missing digest means lost data. */
  readonly isSummed?: boolean
}

export type TaskRows = Pick<TaskDb, 'hasForgotten' | 'load' | 'write' | 'filled' | 'close'>

/** A table that stores nothing, for a peer without a data directory. Such a peer never restarts, so nothing would read its rows. */
export const noTaskRows: TaskRows = {
  hasForgotten: false,
  load: async () => [],
  write: async () => {},
  filled: async () => {},
  close: async () => {},
}

const rowBytesMax = 4 * 1024 * 1024
/** Rows must survive a crash of this process. They need no disk sync, because a crash of the host also ends the tasks. */
const writeOptions = { sync: false } as const

/**
 * Stores the node's tasks across restarts of the agent. Each state is written before the agent acts on it: a task stored as
 * `starting` may have started, and a task in an earlier state has not.
 *
 * After a lost disk page LevelDB may skip one write and keep later writes. To detect this, each write carries a digest of all
 * rows. After a mismatch any task may have started, even a task without a row. `hasForgotten` then stays true until a complete
 * assignment is stored.
 */
export class TaskDb {
  readonly #storage: Storage
  /** Checksum of each row, by task; their sum is the digest. */
  readonly #checksums = new Map<string, number>()
  #sum = 0
  #hasForgotten = false

  constructor(storage: Storage) {
    this.#storage = storage
  }

  /** Rows were lost or damaged, and no complete assignment was written since. */
  get hasForgotten(): boolean {
    return this.#hasForgotten
  }

  /** Returns the readable rows and deletes the others. @throws {SkeinError} ERR_SKEIN_STORAGE */
  async load(): Promise<StoredTask[]> {
    const rows: StoredTask[] = []
    const unreadable: Write[] = []
    let isSummed = false
    for await (const { key, value } of this.#storage.range(keysUnder(...prefix))) {
      const row = rowIn(value)
      if (row !== undefined && compareBytes(key, keyOf(row.task.id)) === 0) {
        rows.push({ task: row.task, report: row.report })
        isSummed ||= row.isSummed === true
        this.#recordChecksum(row.task.id, checksumOf(key, value))
      } else unreadable.push({ type: 'delete', key })
    }
    const digest = await this.#storage.get(digestKey)
    const wasEmptied = (await this.#storage.get(emptiedKey)) !== undefined
    // Earlier releases wrote no digest.
    const isIntact = digest === undefined ? !isSummed : compareBytes(digest, this.#digest()) === 0
    this.#hasForgotten = wasEmptied || unreadable.length > 0 || !isIntact
    // Write the digest even without tasks, so that a completely empty database always means lost data.
    await this.#storage.batch([...unreadable, this.#writeDigest()], writeOptions)
    return this.#hasForgotten ? rows.map(asPossiblyStarted) : rows
  }

  /** @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED */
  async write({
    put = [],
    remove = [],
  }: {
    readonly put?: readonly StoredTask[]
    readonly remove?: readonly string[]
  }): Promise<void> {
    if (put.length + remove.length === 0) return
    const writes: Write[] = []
    for (const row of put) {
      const stored: StoredRow = { ...row, isSummed: true }
      const [key, value] = [keyOf(row.task.id), encode(stored)]
      writes.push({ type: 'put', key, value })
      this.#recordChecksum(row.task.id, checksumOf(key, value))
    }
    for (const id of remove) {
      writes.push({ type: 'delete', key: keyOf(id) })
      this.#recordChecksum(id, undefined)
    }
    await this.#storage.batch([...writes, this.#writeDigest()], writeOptions)
  }

  /** Clears `hasForgotten` after a complete assignment was stored. @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED */
  async filled(): Promise<void> {
    if (!this.#hasForgotten) return
    this.#hasForgotten = false
    await this.#storage.batch([this.#writeDigest(), { type: 'delete', key: emptiedKey }], writeOptions)
  }

  close(): Promise<void> {
    return this.#storage.close()
  }

  #recordChecksum(id: string, checksum: number | undefined): void {
    this.#sum += (checksum ?? 0) - (this.#checksums.get(id) ?? 0)
    if (checksum === undefined) this.#checksums.delete(id)
    else this.#checksums.set(id, checksum)
  }

  #writeDigest(): Write {
    return { type: 'put', key: digestKey, value: this.#digest() }
  }

  /** The digest `null` matches no set of rows, so `hasForgotten` survives a restart. */
  #digest(): Uint8Array {
    return encode(this.#hasForgotten ? null : [this.#checksums.size, this.#sum])
  }
}

const prefix = ['agent', 'task'] as const

const digestKey = makeKey('agent', 'digest')

function keyOf(id: string): Uint8Array {
  return makeKey(...prefix, id)
}

function checksumOf(key: Uint8Array, value: Uint8Array): number {
  return crc32(value, crc32(key))
}

function rowIn(value: Uint8Array): StoredRow | undefined {
  try {
    return read(taskRow, decode(value, rowBytesMax), 'stored task')
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) return undefined
    throw error
  }
}

/** Raises the state to at least `starting`, because a later state may be among the lost writes. */
function asPossiblyStarted({ task, report }: StoredTask): StoredTask {
  const isBefore = taskStateRank(report.state) < taskStateRank('starting')
  return { task, report: isBefore ? { ...report, state: 'starting' } : report }
}

const reservation = object({ cpuNanos: natural, memoryBytes: natural })
const limitation = object({ cpuNanos: optional(natural), memoryBytes: optional(natural) })

const payloadRefs = array(object({ id: string, target: string }))

const baseSpecFields: Reader<AssignedTask['spec']> = transform(
  object({
    driver: string,
    command: array(string),
    env: record(string),
    workingDir: optional(string),
    stopSignal: string,
    stopGraceMs: number,
    selfFenceAfterMs: optional(number),
    reserve: reservation,
    limit: limitation,
    options: optional(anything),
    secrets: optional(payloadRefs),
    configs: optional(payloadRefs),
    networks: optional(array(object({ id: string, name: string }))),
  }),
  // Keys that hold `undefined` do not survive encoding; a resolved spec has every key.
  (spec) => ({
    ...spec,
    workingDir: spec.workingDir,
    selfFenceAfterMs: spec.selfFenceAfterMs,
    limit: { cpuNanos: spec.limit.cpuNanos, memoryBytes: spec.limit.memoryBytes },
    options: spec.options,
    secrets: spec.secrets ?? [],
    configs: spec.configs ?? [],
    networks: spec.networks ?? [{ id: defaultNetwork.id, name: defaultNetwork.name }],
  }),
)

/**
 * Fields added at feature level 3 or later are not validated, but kept as the managers sent them. The table's digest detects
 * damage to them.
 */
const taskSpec: Reader<AssignedTask['spec']> = (value, path) => {
  const first = baseSpecFields(value, path)
  const stored = value as Partial<AssignedTask['spec']>
  return { ...first, ...stored, limit: { ...first.limit, ...stored.limit } }
}

const assignedTask: Reader<AssignedTask> = object({
  id: string,
  service: string,
  serviceName: string,
  slot: natural,
  createdAtMs: optional(number),
  desired: oneOf('ready', 'running', 'shutdown', 'remove'),
  spec: taskSpec,
  hasSlotVolumes: optional(boolean),
  ownPorts: optional(array(natural)),
  genericIds: optional(record(array(string))),
  serviceVariables: optional(
    array(object({ variable: string, service: string, portName: optional(string), localPort: natural })),
  ),
})

const taskReport: Reader<TaskReport> = transform(
  object({ id: string, state: oneOf(...taskStates), message: string, reason: optional(anything), exitCode: optional(integer) }),
  ({ reason, ...report }) => (reason === undefined ? report : { ...report, reason: readTaskReason(reason, report.message) }),
)

const taskRow: Reader<StoredRow> = object({ task: assignedTask, report: taskReport, isSummed: optional(boolean) })
