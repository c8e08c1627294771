/**
 * Reads and writes `containers.json`, in which a node records its retained containers. In Compose mode, a container is kept when
 * its task ends, so that the next task of the same slot (replica) can start it again.
 */

import { readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { limitConcurrency } from '../../../../base/async/limit-concurrency.js'
import { writeFileAtomic } from '../../../../base/storage/atomic-file.js'
import { mkdir } from '../../../../base/storage/queued-files.js'
import { array, boolean, natural, number, object, oneOf, optional, read, record, string } from '../../../../base/wire/decode.js'
import type { GenericIds } from '../../../../model/nodes/generic.js'
import { type SetAsideContainer, setAsideReasons } from '../../../../model/nodes/set-aside.js'

export interface ContainerRecord {
  /** The container's name in the engine. */
  readonly name: string
  readonly service: string
  readonly slot: number
  /**
   * A digest of the container's settings. Only a task with the same key may reuse the container. If the container was started
   * without one, it is absent until the leader sends it.
   */
  readonly key?: string
  /** The last task that has claimed the container. */
  readonly task: string
  /** When the leader created that task. */
  readonly taskAtMs?: number
  /** The container's run before that task claimed it. While the engine still shows this `StartedAt`, the task has not started. */
  readonly previous?: { readonly startedAt: string; readonly logEndMs: number }
  /** By the id of a cluster network. The container's DNS address lies in its first subnet. */
  readonly networks?: Readonly<Record<string, RetainedNetwork>>
  /** The ids of the generic resources, such as GPUs, with which the container was created. */
  readonly genericIds?: GenericIds
  readonly history?: RunHistory
  /**
   * Set once the container has stopped, until a task claims it. Another `StartedAt` then means that it was started outside skein,
   * and `noticedAtMs` says when that was found.
   */
  readonly idle?: { readonly startedAt: string; readonly noticedAtMs?: number } | undefined
  /** The container is removed as soon as no task has it. */
  readonly isDiscarded?: boolean
  /** Set if the container is never to be reused, but is not removed either. */
  readonly setAside?: { readonly reason: SetAsideContainer['reason']; readonly atMs: number }
}

export interface RetainedNetwork {
  readonly name: string
  readonly subnet: string
  /** At its last start, the container could not use the node's DNS server. */
  readonly needsAliases?: boolean
}

export interface RunHistory {
  /** The number of failed runs in a row. */
  readonly failures: number
  /** At least one run did not fail, so the container may hold data. */
  readonly hasWorked: boolean
  /** The last such run ended without a clean exit, and may have left a PID file. */
  readonly hasCrashed: boolean
}

const storedRecords = array(
  object({
    name: string,
    service: string,
    slot: natural,
    key: optional(string),
    task: string,
    taskAtMs: optional(number),
    previous: optional(object({ startedAt: string, logEndMs: number })),
    networks: optional(record(object({ name: string, subnet: string, needsAliases: optional(boolean) }))),
    genericIds: optional(record(array(string))),
    history: optional(object({ failures: natural, hasWorked: boolean, hasCrashed: boolean })),
    idle: optional(object({ startedAt: string, noticedAtMs: optional(number) })),
    isDiscarded: optional(boolean),
    setAside: optional(object({ reason: oneOf(...setAsideReasons), atMs: number })),
  }),
)

export class RecordFile {
  readonly #path: string
  readonly #serially = limitConcurrency(1)
  #written = '[]'

  /** @param dir The driver's directory. */
  constructor(dir: string) {
    this.#path = join(dir, 'containers.json')
  }

  /** Undefined if the file is missing or damaged. */
  async read(): Promise<readonly ContainerRecord[] | undefined> {
    try {
      this.#written = await readFile(this.#path, 'utf8')
      return read(storedRecords, JSON.parse(this.#written), this.#path)
    } catch {
      // the caller falls back on the containers' labels
      return undefined
    }
  }

  /** @param current Called when the write has its turn, so that one write serves all waiting callers. */
  write(current: () => readonly ContainerRecord[]): Promise<void> {
    return this.#serially(async () => {
      const text = JSON.stringify(current())
      if (text === this.#written) return
      await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 })
      await writeFileAtomic(this.#path, text)
      this.#written = text
    })
  }
}
