import { readFileSync, readlinkSync, renameSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Server } from 'node:net'
import { join } from 'node:path'

/** The leading dot avoids a clash with task directories. */
const socketFileName = '.alive'
const pidNamespaceFileName = '.processes'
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
    if (!socketPathFits(dir)) return
    const unready = join(dir, '.soon')
    const server = createServer((client) => client.destroy())
    server.on('error', () => {}) // no socket can be made here
    this.#server = server
    try {
      writeFileSync(join(dir, pidNamespaceFileName), ownPidNamespace())
      // Without `exclusive`, a node:cluster worker would delegate the socket to its primary, which outlives it.
      server.listen({ path: unready, exclusive: true }).unref()
      // Rename only after listening. Between bind and listen a socket refuses connections, like that of a dead process.
      if (server.listening) renameSync(unready, join(dir, socketFileName))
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
export function ownPidNamespace(): string {
  try {
    return readlinkSync('/proc/self/ns/pid')
  } catch {
    return ''
  }
}

/** Whether the directory's owner ran in the same pid namespace as this process. */
export function sharesPidNamespace(dir: string): boolean {
  try {
    return readFileSync(join(dir, pidNamespaceFileName), 'utf8') === ownPidNamespace()
  } catch {
    return false
  }
}

function socketPathFits(dir: string): boolean {
  return Buffer.byteLength(join(dir, socketFileName)) <= pathMaxBytes
}

/** True only if the directory has a liveness socket and its owner has exited. */
export async function hasOwnerExited(dir: string): Promise<boolean> {
  if (!socketPathFits(dir)) return false
  return new Promise((resolve) => {
    const socket = connect(join(dir, socketFileName))
    socket.once('connect', () => {
      socket.destroy()
      resolve(false)
    })
    socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'))
  })
}
