import { createSocket, type Socket } from 'node:dgram'
import dns from 'node:dns'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { isIP } from 'node:net'
import { codeOf, SkeinError } from '../../base/errors.js'
import { formatHostPort, type HostPort, parseHostPort } from '../../base/host-port.js'
import { foreignZone, parseListen } from '../transport/index.js'
import type { DatagramReader, DatagramSocket } from './datagram-socket.js'
import { HostAddresses } from './host-addresses.js'

/** Kernel buffer for packets that arrive while the event loop is busy. Holds about 2,000 packets. */
const receiveBufferBytes = 1024 * 1024
/** The size limit of the cache of parsed addresses. Further addresses are parsed again for each packet. */
const literalsMax = 256

/** Families of IP that a socket reaches; 0: both. */
type Family = 0 | 4 | 6

/** Matches an IPv4-mapped IPv6 address. */
const mapped = /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i

/** A `DatagramSocket` on `node:dgram`. It handles IPv4 and IPv6, and resolves host names without blocking. */
export class UdpSocket implements DatagramSocket {
  readonly address: string
  localFaults = 0
  readonly #socket: Socket
  readonly #family: Family
  readonly #hosts: HostAddresses
  /** True for an IPv6 socket, including a dual-stack socket. */
  readonly #isIPv6: boolean
  /** Caches parsed addresses that are IP literals without an IPv6 zone, and so never change. */
  readonly #literals = new Map<string, HostPort>()
  #closed: Promise<void> | undefined

  private constructor(socket: Socket, host: string) {
    const { address, family, port } = socket.address()
    this.#socket = socket
    this.#isIPv6 = family === 'IPv6'
    this.#family = familyOf(address)
    this.#hosts = new HostAddresses(
      async (name) => (await lookup(name, { family: this.#family, all: true })).map(({ address }) => address),
      () => performance.now(),
    )
    this.address = formatHostPort({ host, port })
    // A failed packet is only counted. Later sends show whether the fault persists.
    socket.on('error', () => this.localFaults++)
  }

  /**
   * @param address `host:port`, as links listen on; port 0 takes a free one.
   * @throws {SkeinError} ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_INVALID_OPTION (not an address of this machine)
   */
  static async bind(address: string): Promise<UdpSocket> {
    const { host, port } = parseListen(address)
    const family = host.includes(':') ? 6 : 4
    let isBound = false
    const socket = createSocket({
      type: `udp${family}`,
      recvBufferSize: receiveBufferBytes,
      // `send` passes only IP addresses, which Node would examine again and hand over a tick later.
      lookup: (name, options, done) => (isBound ? done(null, name, family) : dns.lookup(name, options, done)),
    })
    try {
      socket.bind({ port, address: host, exclusive: true })
      await once(socket, 'listening')
      isBound = true
    } catch (error) {
      socket.close()
      throw bindError(address, error)
    }
    return new UdpSocket(socket, host)
  }

  open(read: DatagramReader): void {
    this.#socket.on('message', (bytes, from) => {
      const host = unmapIPv4(from.address)
      if (read(formatHostPort({ host, port: from.port }), bytes)) this.#hosts.recordContact(host)
    })
  }

  send(address: string, bytes: Uint8Array): boolean {
    if (this.#closed !== undefined) return false
    const target = this.#literals.get(address) ?? this.#targetOf(address)
    if (target === undefined) {
      this.localFaults++
      return false
    }
    this.#socket.send(bytes, target.port, target.host, (error) => {
      if (error !== null) this.localFaults++
    })
    return true
  }

  /** Converts an address to this socket's notation. Undefined if it is invalid, unresolved or of an unreachable family. */
  #targetOf(address: string): HostPort | undefined {
    const target = parseHostPort(address)
    // Other members supply the addresses. An invalid address must cost no more than a lost datagram.
    if (target === undefined || target.port === 0 || foreignZone(target.host) !== undefined) return undefined
    // Resolve names through the cache. The socket would look them up for every packet, in the thread pool that disk writes use.
    const found = isIP(target.host) === 0 ? this.#hosts.find(target.host) : target.host
    if (found === undefined) return undefined
    const host = unmapIPv4(found)
    const isIPv4Target = isIP(host) === 4
    if (this.#family === (isIPv4Target ? 6 : 4)) return undefined
    const converted = { host: isIPv4Target && this.#isIPv6 ? `::ffff:${host}` : host, port: target.port }
    if (found === target.host && !found.includes('%') && this.#literals.size < literalsMax) this.#literals.set(address, converted)
    return converted
  }

  close(): Promise<void> {
    this.#closed ??= new Promise((resolve) => this.#socket.close(() => resolve()))
    return this.#closed
  }
}

/** A socket bound to one IPv6 address cannot reach IPv4. A socket bound to `::` reaches both families. */
function familyOf(bound: string): Family {
  if (bound === '::') return 0
  return isIP(unmapIPv4(bound)) === 4 ? 4 : 6
}

function unmapIPv4(host: string): string {
  return mapped.exec(host)?.[1] ?? host
}

function bindError(address: string, cause: unknown): SkeinError {
  const code = codeOf(cause)
  if (code === 'EADDRINUSE')
    return new SkeinError(
      'ERR_SKEIN_PORT_IN_USE',
      `UDP ${address} is taken by another process`,
      { address, reason: 'address-taken' },
      { cause },
    )
  const message = `listen: cannot receive datagrams on ${address} (${String(code)}); give an address of this machine`
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: 'listen', got: address }, { cause })
}
