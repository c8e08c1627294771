/** Keeps `docker exec` instances in memory, because Docker's API creates, starts and inspects each one in separate requests. */
import { randomBytes } from 'node:crypto'
import type { TerminalSize } from '../../../model/tasks/task-io.js'
import { badRequest, DockerError } from '../errors.js'

export interface ExecSpec {
  readonly container: string
  readonly task: string
  readonly command: readonly string[]
  readonly settings: { readonly env?: Readonly<Record<string, string>>; readonly workingDir?: string; readonly user?: string }
  readonly attached: Readonly<Record<'stdin' | 'stdout' | 'stderr', boolean>>
  readonly hasTerminal: boolean
}

export interface ExecInstance extends ExecSpec {
  readonly id: string
  readonly sizeBytes: number
  state: 'created' | 'running' | 'ended'
  size: TerminalSize
  /** Set while the command runs. */
  resized?: (() => void) | undefined
  exitCode?: number
}

/** The size limit of one exec spec. For comparison, Linux allows 128 KiB in a single argument. */
const execBytesMax = 256 * 1024
/**
 * Each instance counts as at least `least` bytes, so the registry keeps up to the last 4,096. Running instances are never
 * evicted; the nodes limit their number.
 */
const retainedBytes = { least: 8 * 1024, all: 32 * 1024 ** 2 }

export class ExecRegistry {
  /** Oldest first. */
  readonly #execs = new Map<string, ExecInstance>()
  #bytes = 0

  /** @throws {DockerError} 400 */
  add(spec: ExecSpec, size: TerminalSize): ExecInstance {
    const sizeBytes = Math.max(retainedBytes.least, Buffer.byteLength(JSON.stringify(spec)))
    if (sizeBytes > execBytesMax)
      throw badRequest(`a command with its variables may have ${execBytesMax} bytes; send more as input`)
    for (const old of this.#execs.values()) {
      if (this.#bytes + sizeBytes <= retainedBytes.all) break
      if (old.state !== 'running' && this.#execs.delete(old.id)) this.#bytes -= old.sizeBytes
    }
    const exec: ExecInstance = { ...spec, id: randomBytes(32).toString('hex'), sizeBytes, state: 'created', size }
    this.#execs.set(exec.id, exec)
    this.#bytes += sizeBytes
    return exec
  }

  /** @throws {DockerError} 404 */
  get(id: string): ExecInstance {
    const exec = this.#execs.get(id)
    if (exec === undefined) throw new DockerError(404, `No such exec instance: ${id}`)
    return exec
  }
}
