/**
 * Bounds the writes that are pending on one disk. A hung write blocks a thread of libuv's pool until the disk recovers, and an
 * embedding app needs the same four threads for its file reads and host name lookups. A disk's queue takes at most two threads.
 * Raft bypasses the queues and takes a third, which leaves one.
 */
import { realpath } from 'node:fs/promises'
import { resolve, sep } from 'node:path'
import { Semaphore } from '../async/semaphore.js'
import { deviceOf } from './mounts.js'

export class WriteQueue {
  readonly #threads = new Semaphore(2)
  readonly #longWrites = new Semaphore(1)
  readonly #logWrites = new Semaphore(2)
  readonly #running = new Set<unknown>()

  /** Identifies the oldest write in progress, other than a long one. Undefined while there is none. */
  get currentWrite(): unknown {
    return this.#running.values().next().value
  }

  /** @param write Uses one thread at a time, and never waits for another queued write, which could deadlock. */
  run<T>(write: () => Promise<T>): Promise<T> {
    return this.#threads.pass(async () => {
      const identity = {}
      this.#running.add(identity)
      try {
        return await write()
      } finally {
        this.#running.delete(identity)
      }
    })
  }

  /** For a write that can take many seconds on a healthy disk, such as the sync of a large file. Others can overtake it. */
  runLong<T>(write: () => Promise<T>): Promise<T> {
    return this.#longWrites.pass(() => this.#threads.pass(write))
  }

  /**
   * For the output of tasks. Others can overtake it. Each write takes at least one turn of the event loop, so in a busy app a task's
   * start would otherwise wait for seconds at each step, behind a write of every other task.
   */
  runLog<T>(write: () => Promise<T>): Promise<T> {
    return this.#logWrites.pass(() => this.run(write))
  }
}

interface DataDirectory {
  /** Ends with a separator. */
  readonly prefix: string
  readonly device: string | undefined
  readonly queue: WriteQueue
}

const directories = new Set<DataDirectory>()
const queuesByDevice = new Map<string | undefined, WriteQueue>()

/** The queue of the data directory that holds the path or shares its disk, or else the queue of that disk. */
export function writeQueueOf(path: string | Buffer): WriteQueue {
  const absolute = resolve(String(path))
  const device = deviceOf(absolute)
  // A file system that is mounted inside the directory, such as a backup target, can hang by itself.
  for (const { prefix, queue } of directories)
    if (`${absolute}${sep}`.startsWith(prefix) && deviceOf(prefix) === device) return queue
  for (const each of directories) if (device !== undefined && each.device === device) return each.queue
  const queue = queuesByDevice.get(device) ?? new WriteQueue()
  queuesByDevice.set(device, queue)
  return queue
}

/** Gives a peer's directory a queue of its own, so that a hung disk never holds up another peer of this process. */
export async function openWriteQueue(dir: string): Promise<{ readonly queue: WriteQueue; close(): void }> {
  const directory = { prefix: `${resolve(dir)}${sep}`, device: deviceOf(await realpath(dir)), queue: new WriteQueue() }
  directories.add(directory)
  return { queue: directory.queue, close: () => void directories.delete(directory) }
}
