/**
 * The client's end of a BuildKit session: a gRPC server on an upgraded connection, from which the engine fetches the context and
 * the logins. dockerode's session sends no files, and gives one password to every registry.
 * @see BuildKit's session/filesync and session/auth, and fsutil's wire.proto
 */
import { randomUUID } from 'node:crypto'
import { on } from 'node:events'
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2'
import { type Credentials, parseRegistry } from '../../../../model/data/image.js'
import type { Engine } from '../engine.js'
import type { ContextEntry } from './context-file.js'
import { encodeProtobuf, ProtobufMessage } from './protobuf.js'

export interface SessionOffer {
  /** The entries of the directories `context` and `dockerfile`, in tree order. */
  readonly directories: ReadonlyMap<string, readonly ContextEntry[]>
  readonly logins: Readonly<Record<string, Credentials>>
}

type Method = (
  requests: AsyncIterable<ProtobufMessage>,
  offer: SessionOffer,
  headers: IncomingHttpHeaders,
) => AsyncIterable<Buffer>

const methods: Readonly<Record<string, Method>> = {
  '/grpc.health.v1.Health/Check': serveHealth,
  '/moby.filesync.v1.Auth/Credentials': serveCredentials,
  '/moby.filesync.v1.FileSync/DiffCopy': sendDirectory,
}
const grpcStatus = { ok: 0, unimplemented: 12, internal: 13 } as const
const frameHeadBytes = 5

export async function openSession(
  engine: Engine,
  offer: SessionOffer,
  signal: AbortSignal,
): Promise<{ readonly id: string; close(): void }> {
  const id = randomUUID()
  const headers = {
    'X-Docker-Expose-Session-Uuid': id,
    'X-Docker-Expose-Session-Name': 'skein',
    // Under a known key, BuildKit would skip a changed file whose size and time are the same.
    'X-Docker-Expose-Session-Sharedkey': id,
    'X-Docker-Expose-Session-Grpc-Method': Object.keys(methods),
  }
  const socket = await engine.upgrade('/session', 'h2c', headers, signal)
  // Importing the module would slow down the start of every peer.
  const server = process
    .getBuiltinModule('node:http2')
    .createServer()
    .on('stream', (stream, requestHeaders) => void serve(stream as ServerHttp2Stream, requestHeaders, offer))
  server.emit('connection', socket)
  return { id, close: () => void socket.destroy() }
}

/** Never rejects. The engine reports a failed call as the build's failure. */
async function serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, offer: SessionOffer): Promise<void> {
  const method = methods[headers[':path'] ?? '']
  let status: number = method === undefined ? grpcStatus.unimplemented : grpcStatus.ok
  stream.on('error', () => undefined).once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status }))
  try {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
    for await (const response of method?.(messagesOf(stream), offer, headers) ?? []) {
      const head = Buffer.alloc(frameHeadBytes)
      head.writeUInt32BE(response.length, 1)
      if (!stream.write(Buffer.concat([head, response]))) await drained(stream)
    }
  } catch {
    status = grpcStatus.internal
  }
  stream.resume().end()
}

function drained(stream: ServerHttp2Stream): Promise<void> {
  return new Promise((resolve, reject) => {
    const closed = (): void => reject(new Error('the call has ended'))
    if (stream.destroyed) return closed()
    stream.once('close', closed).once('drain', () => {
      stream.off('close', closed)
      resolve()
    })
  })
}

/** Reads without a pause: the engine asks for files while their list is still being sent, and would block both directions. */
function messagesOf(stream: ServerHttp2Stream): AsyncIterable<ProtobufMessage> {
  const chunks = on(stream, 'data', { close: ['end', 'close'] }) as AsyncIterable<[Buffer]>
  return (async function* () {
    let unread = Buffer.alloc(0)
    for await (const [chunk] of chunks) {
      unread = Buffer.concat([unread, chunk])
      while (unread.length >= frameHeadBytes && unread.length >= frameHeadBytes + unread.readUInt32BE(1)) {
        const end = frameHeadBytes + unread.readUInt32BE(1)
        yield new ProtobufMessage(unread.subarray(frameHeadBytes, end))
        unread = unread.subarray(end)
      }
    }
  })()
}

async function* serveHealth(requests: AsyncIterable<ProtobufMessage>): AsyncGenerator<Buffer> {
  const serving = 1
  for await (const _ of requests) yield encodeProtobuf([1, serving])
}

async function* serveCredentials(requests: AsyncIterable<ProtobufMessage>, { logins }: SessionOffer): AsyncGenerator<Buffer> {
  for await (const request of requests) {
    const registry = parseRegistry(request.text(1))
    const login = Object.hasOwn(logins, registry) ? logins[registry] : undefined
    yield login === undefined ? encodeProtobuf() : encodeProtobuf([1, login.username], [2, login.password])
  }
}

const packet = { type: 1, stat: 2, id: 3, data: 4 } as const
const packetTypes = { request: 1, data: 2, finish: 3 } as const

/** Lists all entries, and then sends the files that the engine asks for by their position in the list. */
async function* sendDirectory(
  requests: AsyncIterable<ProtobufMessage>,
  { directories }: SessionOffer,
  headers: IncomingHttpHeaders,
): AsyncGenerator<Buffer> {
  // The client has applied the ignore file already.
  const entries = headers.followpaths === '.dockerignore' ? [] : (directories.get(String(headers['dir-name'])) ?? [])
  for (const entry of entries) yield encodeProtobuf([packet.stat, statOf(entry)])
  yield encodeProtobuf()
  for await (const request of requests) {
    if (request.number(packet.type) !== packetTypes.request) break
    const id = request.number(packet.id)
    const head = [
      [packet.type, packetTypes.data],
      [packet.id, id],
    ] as const
    for await (const data of entries[id]?.content() ?? []) if (data.length > 0) yield encodeProtobuf(...head, [packet.data, data])
    yield encodeProtobuf(...head)
  }
  yield encodeProtobuf([packet.type, packetTypes.finish])
}

/** Go's `FileMode` has its own bits for the type, and for setuid, setgid and sticky. */
const typeBits = { file: 0, directory: 2 ** 31, link: 2 ** 27 } as const
const specialBits = [
  [0o4000, 2 ** 23],
  [0o2000, 2 ** 22],
  [0o1000, 2 ** 20],
] as const

function statOf({ path, type, mode, sizeBytes, modifiedSeconds, link }: ContextEntry): Buffer {
  const goMode = specialBits.reduce((sum, [unix, go]) => sum + (mode & unix ? go : 0), typeBits[type] + (mode & 0o777))
  const nanos = BigInt(modifiedSeconds) * 1_000_000_000n
  return encodeProtobuf(
    [1, Buffer.from(path, 'latin1')],
    [2, goMode],
    [5, sizeBytes],
    [6, nanos],
    [7, Buffer.from(link, 'latin1')],
  )
}
