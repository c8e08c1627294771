import { readFileSync, readlinkSync, renameSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Server } from 'node:net'
import { join } from 'node:path'

/** The leading dot avoids a clash with task directories. */
const signName = '.alive'
const processesName = '.processes'
/** The longest socket path: macOS allows 104 bytes including the final NUL. A longer path is silently truncated. */
const pathMaxBytes = 103

/**
 * A Unix socket in a directory, which accepts connections for exactly as long as the directory's owner lives. Unlike a pid, this
 * liveness check also works from other containers.
 */
export class LivenessSocket {
  #server: Server | undefined

  /** Creates the socket synchronously. Best effort: a directory without a socket is never treated as abandoned. */
  show(dir: string): void {
    this.hide()
    if (!fits(dir)) return
    const unready = join(dir, '.soon')
    const server = createServer((client) => client.destroy())
    server.on('error', () => {}) // no socket can be made here
    this.#server = server
    try {
      writeFileSync(join(dir, processesName), processesHere())
      // Without `exclusive`, a node:cluster worker would delegate the socket to its primary, which outlives it.
      server.listen({ path: unready, exclusive: true }).unref()
      // Rename only after listening. Between bind and listen a socket refuses connections, like that of a dead process.
      if (server.listening) renameSync(unready, join(dir, signName))
    } catch {
      this.hide()
    }
  }

  hide(): void {
    this.#server?.close()
    this.#server = undefined
  }
}

/** Identifies this process's pid namespace. Each container has its own. */
export function processesHere(): string {
  try {
    return readlinkSync('/proc/self/ns/pid')
  } catch {
    return ''
  }
}

/** Whether the directory's owner ran in the same pid namespace as this process. */
export function seesProcessesOf(dir: string): boolean {
  try {
    return readFileSync(join(dir, processesName), 'utf8') === processesHere()
  } catch {
    return false
  }
}

function fits(dir: string): boolean {
  return Buffer.byteLength(join(dir, signName)) <= pathMaxBytes
}

/** True only if the directory has a liveness socket and its owner has exited. */
export async function isForsaken(dir: string): Promise<boolean> {
  if (!fits(dir)) return false
  return new Promise((resolve) => {
    const socket = connect(join(dir, signName))
    socket.once('connect', () => {
      socket.destroy()
      resolve(false)
    })
    socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'))
  })
}
