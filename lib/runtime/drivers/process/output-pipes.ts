/**
 * FIFOs for a task's output. Node gives a child sockets, which Linux cannot open by path, so `echo > /dev/stdout` fails. nginx's
 * usual configuration and many entry points rely on that path, and it works with FIFOs.
 */
import { execFile } from 'node:child_process'
import { closeSync, constants, existsSync, openSync, unlinkSync } from 'node:fs'
import { Socket } from 'node:net'
import { join } from 'node:path'

/** One end for the task, the other for us. */
export interface OutputPipe {
  readonly source: PipeSource
  /** To be closed once the task has it. */
  readonly taskEnd: number
}

/** The paths of the FIFOs for stdout and stderr. */
export type PipePaths = readonly [stdout: string, stderr: string]

/** FIFOs per `mkfifo` call. A larger batch saves calls, and a smaller batch leaves fewer unused files. */
const batchSize = 32

export class OutputPipes {
  readonly #dir: string
  /** FIFOs that nobody has opened yet. */
  #paths: string[] = []
  #made = 0
  #making: Promise<boolean> | undefined
  #isUnavailable = process.platform !== 'linux'

  /** @param dir A private directory, which the caller removes. */
  constructor(dir: string) {
    this.#dir = dir
  }

  /** Reserves two FIFOs for one task. Returns undefined if none are available; the task then gets sockets. */
  async reserve(): Promise<PipePaths | undefined> {
    // At a user's last logout, systemd deletes that user's files in /dev/shm.
    this.#paths = this.#paths.filter((path) => existsSync(path))
    while (this.#paths.length < 2) {
      if (this.#isUnavailable) return undefined
      this.#making ??= this.#make().finally(() => {
        this.#making = undefined
      })
      if (!(await this.#making)) return undefined
    }
    return this.#paths.splice(0, 2) as [string, string]
  }

  /** Takes back the FIFOs of a task that was not started. */
  giveBack(paths: PipePaths): void {
    this.#paths.push(...paths)
  }

  /** Creates a batch of FIFOs and returns whether that succeeded. */
  #make(): Promise<boolean> {
    const paths = Array.from({ length: batchSize }, () => join(this.#dir, `.pipe-${++this.#made}`))
    return new Promise((resolve) => {
      // Mode 622 lets a task reopen its output after switching to another user. The private directory keeps others out.
      execFile('mkfifo', ['-m', '622', ...paths], (error) => {
        if (error === null) this.#paths.push(...paths)
        else if (error.code === 'ENOENT') this.#isUnavailable = true // mkfifo is not installed
        resolve(error === null)
      })
    })
  }
}

/** Returns undefined if the FIFOs cannot be opened. The spawn needs descriptors too, and reports the cause. */
export function openPipes([out, error]: PipePaths): readonly [OutputPipe, OutputPipe] | undefined {
  const stdout = openPipe(out)
  const stderr = stdout && openPipe(error)
  if (stdout !== undefined && stderr !== undefined) return [stdout, stderr]
  if (stdout !== undefined) discard(stdout)
  return undefined
}

/** A pipe reader that reports when the last writer closes, even while data is still buffered. */
export class PipeSource extends Socket {
  #onEnd: (() => void) | undefined

  whenEnded(callback: () => void): void {
    this.#onEnd = callback
  }

  override push(chunk: unknown, encoding?: BufferEncoding): boolean {
    if (chunk === null) this.#onEnd?.()
    return super.push(chunk, encoding)
  }
}

function discard({ source, taskEnd }: OutputPipe): void {
  closeSync(taskEnd)
  source.destroy()
}

/** Opens both ends, then unlinks the FIFO so that no other process can open it. */
function openPipe(path: string): OutputPipe | undefined {
  let ours: number | undefined
  try {
    // Open the read end first, without waiting for a writer. The write end has no O_NONBLOCK, so a full pipe blocks the task.
    ours = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
    const taskEnd = openSync(path, constants.O_WRONLY)
    unlinkSync(path)
    return { source: new PipeSource({ fd: ours, readable: true, writable: false }), taskEnd }
  } catch {
    if (ours !== undefined) closeSync(ours)
    return undefined // for example, no file descriptors are left
  }
}
