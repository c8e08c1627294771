/**
 * Peers of one cluster on one host cannot all listen on the same port. One holds a lock and serves the port for all. The lock
 * is a local socket, so the others can tell its holder from a foreign process, and notice at once when the holder is gone.
 */

import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { sha256Hex } from '../../../base/values/sha256.js'
import { isTaken } from '../bind.js'
import { ignoreError } from './splice.js'

export class PortLock {
  readonly #path: string

  constructor(cluster: string, port: string) {
    const name = `skein-${sha256Hex(`${cluster} ${port}`).slice(0, 24)}`
    // An abstract socket of Linux belongs to a network namespace, exactly as a port does, and leaves no file.
    if (process.platform === 'linux') this.#path = `\0${name}`
    else this.#path = process.platform === 'win32' ? `\\\\.\\pipe\\${name}` : join(tmpdir(), name)
  }

  /** Returns the function that releases the lock, or undefined if another peer holds the lock. */
  async take(): Promise<(() => void) | undefined> {
    const waiting = new Set<Socket>()
    const server = createServer((socket) => {
      waiting.add(socket.on('error', ignoreError).on('close', () => waiting.delete(socket)))
      socket.resume().write('1')
    })
    try {
      await once(server.on('error', ignoreError).listen({ path: this.#path, exclusive: true }), 'listening')
    } catch (error) {
      // Where local sockets are not allowed, go on without the lock.
      return isTaken(error) ? undefined : ignoreError
    }
    return () => {
      server.close()
      for (const socket of waiting) socket.destroy()
    }
  }

  /** For a port that this proxy serves already. Holds the lock from when it is free until the signal aborts. */
  async holdWhenFree(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const release = await this.take()
      if (release === undefined) await this.wait(ignoreError, signal)
      else if (!signal.aborted) await once(signal, 'abort')
      release?.()
    }
  }

  /** Resolves when the lock may be free. Calls `onContended` once the holder has responded. */
  async wait(onContended: () => void, signal: AbortSignal): Promise<void> {
    const socket = connect(this.#path).on('error', ignoreError).on('data', onContended)
    try {
      await once(socket, 'close', { signal })
    } catch (error) {
      const isStaleFile = this.#path.startsWith('/') && (error as NodeJS.ErrnoException).code === 'ECONNREFUSED'
      if (isStaleFile) await rm(this.#path, { force: true })
    } finally {
      socket.destroy()
    }
  }
}
