/**
 * The DNS server that a node's proxy runs for its containers, over UDP and TCP. A `DnsZone` resolves the cluster's names, and
 * other queries are forwarded to upstream servers.
 */
import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { on, once } from 'node:events'
import { connect, isIPv6, type Socket } from 'node:net'
import type { HostPort } from '../../../../base/host-port.js'
import type { Protocol } from '../../../../model/traffic/port.js'
import type { IngressCounters } from '../counters.js'
import { ignoreError } from '../splice.js'
import {
  type DnsQuery,
  type DnsRecords,
  dnsErrorCodes,
  dnsErrorReply,
  encodeDnsAnswer,
  queryBytesMax,
  readQuery,
} from './dns-messages.js'

export type DnsResolution = DnsRecords | { readonly forwardTo: readonly HostPort[] }

export interface DnsZone {
  /** Returns a promise if the client cannot be identified yet. */
  waitFor(client: string): Promise<void> | undefined
  resolve(name: string, client: string): DnsResolution
}

/** Queries that wait for another server or for their container's start. Each may hold a socket for each server. Further queries fail at once. */
const waitingMax = 1_024
/** For all servers together. glibc and musl give up on this server after 5 s, and the engine after 4 s. */
const forwardMs = 4_900
/**
 * The next server is also queried after this long without a reply. With less, a slow first server would often lose to the second.
 */
const nextServerMs = 1_300
const idleMs = 10_000

export class DnsServer {
  readonly #zone: DnsZone
  readonly #counters: IngressCounters
  #waiting = 0

  constructor(zone: DnsZone, counters: IngressCounters) {
    this.#zone = zone
    this.#counters = counters
  }

  serveUdp(socket: UdpSocket): void {
    socket.on('message', (bytes, { address, port }) => {
      const query = this.#read(bytes)
      if (query === undefined) return
      // Sending throws if the socket has closed meanwhile, or if the client's port is 0.
      this.#reply(query, address, 'udp')
        .then((reply) => socket.send(reply, port, address))
        .catch(ignoreError)
    })
  }

  /** Answers one query at a time, so a client that does not read holds only one reply. Never rejects. */
  async serveTcp(client: Socket): Promise<void> {
    client.setTimeout(idleMs, () => client.destroy())
    try {
      for await (const bytes of messagesOf(client, queryBytesMax)) {
        const query = this.#read(bytes)
        if (query === undefined) break
        const reply = await this.#reply(query, client.remoteAddress ?? '', 'tcp')
        await new Promise((written) => client.write(framed(reply), written))
      }
    } catch {
      // The client is gone.
    }
    client.destroy()
  }

  #read(bytes: Buffer): DnsQuery | undefined {
    const query = readQuery(bytes)
    this.#counters.add(query === undefined ? 'dns_malformed' : 'dns_queries')
    return query
  }

  async #reply(query: DnsQuery, client: string, protocol: Protocol): Promise<Buffer> {
    const isFull = this.#waiting >= waitingMax
    this.#waiting++
    try {
      const identified = isFull ? undefined : this.#zone.waitFor(client)
      if (identified !== undefined) await identified
      const found = this.#zone.resolve(query.name, client)
      if ('addresses' in found) return encodeDnsAnswer(query, found, protocol)
      if (found.forwardTo.length === 0) return dnsErrorReply(query, dnsErrorCodes.refused)
      const reply = isFull ? undefined : await forward(query.bytes, found.forwardTo, protocol)
      this.#counters.add(reply === undefined ? 'dns_failed' : 'dns_forwarded')
      return reply ?? dnsErrorReply(query, dnsErrorCodes.serverFailure)
    } finally {
      this.#waiting--
    }
  }
}

/** Asks the servers in turn, and takes the first useful answer of any that was asked. */
async function forward(query: Buffer, servers: readonly HostPort[], protocol: Protocol): Promise<Buffer | undefined> {
  const sendRequest = protocol === 'udp' ? queryUdp : queryTcp
  const over = new AbortController()
  const answered = Promise.withResolvers<Buffer | undefined>()
  const deadline = setTimeout(() => answered.resolve(undefined), forwardMs)
  let nextServerTimer: NodeJS.Timeout | undefined
  let [queried, failed] = [0, 0]
  const queryNext = (): void => {
    const server = servers[queried++]
    if (server === undefined || over.signal.aborted) return
    clearTimeout(nextServerTimer)
    nextServerTimer = setTimeout(queryNext, Math.min(nextServerMs, forwardMs / servers.length))
    void sendRequest(query, server, over.signal)
      .catch(() => undefined)
      .then((reply) => {
        const code = (reply?.[3] ?? dnsErrorCodes.serverFailure) & 15
        if (code !== dnsErrorCodes.serverFailure && code !== dnsErrorCodes.refused) answered.resolve(reply)
        else if (++failed === servers.length) answered.resolve(undefined)
        else queryNext()
      })
  }
  queryNext()
  const reply = await answered.promise
  clearTimeout(deadline)
  clearTimeout(nextServerTimer)
  over.abort()
  return reply
}

/** A socket for each query keeps the source port unpredictable (RFC 5452). */
async function queryUdp(query: Buffer, { host, port }: HostPort, signal: AbortSignal): Promise<Buffer | undefined> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4').on('error', ignoreError)
  try {
    socket.connect(port, host)
    await once(socket, 'connect', { signal })
    socket.send(query)
    for await (const [reply] of on(socket, 'message', { signal }))
      if (reply[0] === query[0] && reply[1] === query[1]) return reply
    return undefined
  } finally {
    socket.close()
  }
}

async function queryTcp(query: Buffer, server: HostPort, signal: AbortSignal): Promise<Buffer | undefined> {
  const socket = connect({ ...server, signal }).on('error', ignoreError)
  socket.write(framed(query))
  for await (const reply of messagesOf(socket, 65_535)) return reply
  return undefined
}

/** Over TCP each message follows its length (RFC 1035 §4.2.2). An oversized message is yielded empty, and ends the stream. */
async function* messagesOf(socket: Socket, bytesMax: number): AsyncGenerator<Buffer, void, void> {
  let unread = Buffer.alloc(0)
  for await (const chunk of socket) {
    unread = Buffer.concat([unread, chunk])
    while (unread.length >= 2) {
      const length = unread.readUInt16BE(0)
      if (length > bytesMax) return yield Buffer.alloc(0)
      if (unread.length < 2 + length) break
      yield unread.subarray(2, 2 + length)
      unread = unread.subarray(2 + length)
    }
  }
}

function framed(message: Buffer): Buffer {
  return Buffer.concat([Buffer.from([message.length >> 8, message.length]), message])
}
