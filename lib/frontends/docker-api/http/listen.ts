/** Opens the Docker API server's Unix socket, or its TCP port with mutual TLS. */
import { once } from 'node:events'
import { chmod, link, lstat, mkdtemp, rm, utimes } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { formatHostPort, parseHostPort } from '../../../base/host-port.js'
import { checkWildcardBind } from '../../../base/net/wildcard-bind.js'
import { ownSocketMtime } from '../../../base/own-socket.js'
import { rejectOnWindows } from '../../../base/windows.js'

/** The server's TLS certificates and key, all in PEM format. */
export interface DockerApiTls {
  /** The server's certificate chain. */
  readonly cert: string | Uint8Array
  /** The private key of that certificate. */
  readonly key: string | Uint8Array
  /** The authority that signs the certificates of clients. Every client with such a certificate has the server's rights. */
  readonly ca: string | Uint8Array
}

export interface ApiListener {
  /** As in DOCKER_HOST. */
  readonly host: string
  /** Also closes open connections. */
  stop(): Promise<void>
}

type Serve = (server: Server) => void

const connectionsMax = 1_024
/** `sun_path` has 104 bytes on macOS and 108 on Linux, with the final zero. The system would silently cut a longer path. */
const pathBytesMax = process.platform === 'linux' ? 107 : 103
/** The time to send a request. dockerode repeats bodies in the URL, so headers get more than Node's 16 KiB. */
const limits = { headersTimeout: 30_000, requestTimeout: 60_000, keepAliveTimeout: 120_000, maxHeaderSize: 64 * 1024 }

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_PORT_IN_USE */
export async function listenOnSocket(path: string, serve: Serve): Promise<ApiListener> {
  rejectOnWindows('serving on a Unix socket')
  const server = createServer(limits)
  const close = prepare(server, serve)
  try {
    const [inner, innerName] = [dirname(path), 's']
    if (Math.max(Buffer.byteLength(path), Buffer.byteLength(`${inner}/.XXXXXX/${innerName}`)) > pathBytesMax)
      throw new Error(`the path of a socket has at most ${pathBytesMax} bytes, and its directory 10 fewer`)
    await removeStale(path)
    // The socket is made in a private directory, so that nobody can connect before it has its mode.
    const hidden = await mkdtemp(`${inner}/.`)
    try {
      await once(server.listen(join(hidden, innerName)), 'listening')
      await chmod(join(hidden, innerName), 0o660)
      // A fixed mtime marks the socket as skein's own, so that engine detection does not mistake it for Docker's.
      await utimes(join(hidden, innerName), new Date(), ownSocketMtime)
      await link(join(hidden, innerName), path)
    } finally {
      await rm(hidden, { recursive: true, force: true })
    }
    const own = await lstat(path)
    const stop = async (): Promise<void> => {
      // The file may have been removed, or belong to a successor.
      const found = await lstat(path).catch(() => undefined)
      if (found?.ino === own.ino) await rm(path, { force: true })
      await close()
    }
    return { host: `unix://${path}`, stop }
  } catch (cause) {
    await close()
    throw failure('path', path, cause)
  }
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_PORT_IN_USE */
export async function listenOnPort(listen: string, tls: DockerApiTls, serve: Serve): Promise<ApiListener> {
  const server = await createTlsServer(tls)
  const stop = prepare(server, serve)
  try {
    const at = parseHostPort(listen)
    if (at === undefined) throw new Error('expected host:port')
    await checkWildcardBind(at.port, at.host)
    await once(server.listen(at), 'listening')
  } catch (cause) {
    throw failure('listen', listen, cause)
  }
  const { address: host, port } = server.address() as AddressInfo
  return { host: `tcp://${formatHostPort({ host, port })}`, stop }
}

async function createTlsServer(tls: DockerApiTls): Promise<Server> {
  const [https, { X509Certificate }] = await Promise.all([import('node:https'), import('node:crypto')])
  try {
    const [cert, key, ca] = [tls.cert, tls.key, tls.ca].map((pem) => Buffer.from(pem)) as [Buffer, Buffer, Buffer]
    // Node ignores an authority that it cannot read, and would then refuse every client without a reason.
    const authority = new X509Certificate(ca)
    if (cert.length === 0 || key.length === 0) throw new Error(`no certificate or key beside the authority ${authority.subject}`)
    return https.createServer({ ...limits, handshakeTimeout: 10_000, cert, key, ca, requestCert: true, rejectUnauthorized: true })
  } catch (cause) {
    const message = `tls: expected a certificate, its private key and the clients' authority, each as PEM: ${messageOf(cause)}`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'tls' }, { cause })
  }
}

/**
 * Sets up the server, and returns a function that closes it with all its connections. They are tracked here because Node's own
 * tracking omits upgraded connections.
 */
function prepare(server: Server, serve: Serve): () => Promise<void> {
  const open = new Set<Socket>()
  server.maxConnections = connectionsMax
  server.on('connection', (socket: Socket) => open.add(socket.on('close', () => open.delete(socket))))
  server.on('error', () => undefined) // a failed accept loses one connection, and must not end the process
  serve(server)
  return () =>
    new Promise((resolve) => {
      server.close(() => resolve())
      for (const socket of open) socket.destroy()
    })
}

/** A killed server leaves its socket behind. Any other file, and a socket that responds, stays. */
async function removeStale(path: string): Promise<void> {
  const found = await lstat(path).catch(() => undefined) // no such file
  if (found === undefined) return
  if (!found.isSocket()) throw new Error('something that is not a socket has this path')
  const probe = connect(path)
  try {
    await once(probe, 'connect')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') await rm(path, { force: true })
  } finally {
    probe.destroy()
  }
}

function failure(option: string, address: string, cause: unknown): SkeinError {
  const { code } = cause as NodeJS.ErrnoException
  if (code === 'EADDRINUSE' || code === 'EEXIST') {
    const message = `${address} is in use; stop the program that listens there, or choose another ${option === 'path' ? 'path' : 'port'}`
    return new SkeinError('ERR_SKEIN_PORT_IN_USE', message, { address, reason: 'address-taken' }, { cause })
  }
  const reason = code === 'ENOENT' ? `the directory ${dirname(address)} does not exist` : messageOf(cause)
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', `cannot listen on ${address}: ${reason}`, { option, got: address }, { cause })
}
