/**
 * The `proxy` directory inside a peer's data directory. A proxy process that outlives its peer listens there on `PID.sock`, so
 * that the next peer can reconnect to it. The directory's mode decides who may control the proxies. Linux only.
 */
import { once } from 'node:events'
import { chmodSync, closeSync, existsSync, mkdirSync, openSync, readdirSync, rmSync, statSync } from 'node:fs'
import { createServer, type Server, Socket } from 'node:net'
import { join } from 'node:path'

export class SocketDir {
  readonly #fd: number

  private constructor(path: string) {
    this.#fd = openSync(path, 'r')
  }

  /** Only the peer's user and root may enter. */
  static make(peerDir: string): SocketDir {
    const path = join(peerDir, 'proxy')
    if (!existsSync(path)) mkdirSync(path, { mode: 0o700 })
    // This runs at each start of a container, and on a hung disk a synchronous write would freeze the peer.
    if ((statSync(path).mode & 0o777) !== 0o700) chmodSync(path, 0o700)
    return new SocketDir(path)
  }

  /** Creates the directory in advance, because on a full disk a socket can still be created, but a directory cannot. */
  static prepare(peerDir: string): void {
    try {
      SocketDir.make(peerDir).close()
    } catch {
      // The proxy tries again when it needs the directory, and the peer logs that failure.
    }
  }

  /** Undefined if the directory was never made. */
  static open(peerDir: string): SocketDir | undefined {
    const path = join(peerDir, 'proxy')
    return process.platform === 'linux' && existsSync(path) ? new SocketDir(path) : undefined
  }

  /** The ids of the processes that have a socket here. */
  pids(): readonly number[] {
    return readdirSync(this.#pathOf('')).flatMap((name) => (/^[1-9]\d*\.sock$/.test(name) ? Number.parseInt(name, 10) : []))
  }

  socketOf(pid: number): string {
    return this.#pathOf(`${pid}.sock`)
  }

  /** Connections start paused. Closing the server removes the file. */
  async listen(path: string): Promise<Server> {
    rmSync(path, { force: true })
    const server = createServer({ pauseOnConnect: true })
    await once(server.listen({ path, exclusive: true }), 'listening')
    return server
  }

  /** Two connected sockets that do not read yet. Calls must not overlap. */
  async pair(): Promise<readonly [Socket, Socket]> {
    const path = this.#pathOf('pair')
    const server = await this.listen(path)
    try {
      const near = new Socket().pause().connect({ path })
      const [[far]] = await Promise.all([once(server, 'connection'), once(near, 'connect')])
      return [near, far]
    } finally {
      server.close()
    }
  }

  close(): void {
    closeSync(this.#fd)
  }

  /** The path of a socket may have only 107 bytes. This path is short, and stays valid when the directory is moved. */
  #pathOf(name: string): string {
    return `/proc/self/fd/${this.#fd}/${name}`
  }
}
