/** Reads and writes the header of HAProxy's PROXY protocol, versions 1 and 2. Pure. */
import { isIP, isIPv4 } from 'node:net'
import ipaddr from 'ipaddr.js'
import type { HostPort } from '../../../base/host-port.js'
import type { Port } from '../../../model/traffic/port.js'
import { parseIPv6 } from './ipv6.js'
import { beginsWith } from './peek.js'

export interface ConnectionAddresses {
  readonly source: HostPort
  readonly destination: HostPort
}

export interface ProxyHeader {
  readonly sizeBytes: number
  /** The original connection's addresses. Absent for the load balancer's own connections, such as health checks. */
  readonly ends?: ConnectionAddresses
  /** The load balancer has terminated the client's TLS. */
  readonly isSecure?: boolean
}

const v1 = { start: Buffer.from('PROXY '), bytesMax: 107 }
/** The format allows 64 KiB. The extensions of balancers take a few hundred bytes. */
const v2 = { start: Buffer.from('\r\n\r\n\0\r\nQUIT\n'), fixedBytes: 16, bytesMax: 4096, local: 0x20, proxy: 0x21 }
const families = { unknown: 0x00, tcp4: 0x11, tcp6: 0x21, unix: 0x31 }
const tlsExtension = 0x20
const v1Form = /^PROXY TCP([46]) ([\da-fA-F.:]+) ([\da-fA-F.:]+) (0|[1-9]\d{0,4}) (0|[1-9]\d{0,4})$/

/** Undefined while more bytes are needed. */
export function parseProxyHeader(bytes: Buffer): ProxyHeader | 'absent' | 'malformed' | undefined {
  const [isV1, isV2] = [beginsWith(bytes, v1.start), beginsWith(bytes, v2.start)]
  if (isV1) return parseV1(bytes)
  if (isV2) return parseV2(bytes)
  return isV1 === false && isV2 === false ? 'absent' : undefined
}

function parseV1(bytes: Buffer): ProxyHeader | 'malformed' | undefined {
  const end = bytes.subarray(0, v1.bytesMax).indexOf('\n')
  if (end < 0) return bytes.length < v1.bytesMax ? undefined : 'malformed'
  if (bytes[end - 1] !== 0x0d) return 'malformed'
  const line = bytes.toString('latin1', 0, end - 1)
  if (/^PROXY UNKNOWN(?: |$)/.test(line)) return { sizeBytes: end + 1 }
  const [, family, from = '', to = '', fromPort, toPort] = v1Form.exec(line) ?? []
  const source = { host: plainAddress(from), port: Number(fromPort) }
  const destination = { host: plainAddress(to), port: Number(toPort) }
  const isValid = [from, to].every((each) => isIP(each) === Number(family)) && Math.max(source.port, destination.port) <= 65_535
  return isValid ? { sizeBytes: end + 1, ends: { source, destination } } : 'malformed'
}

function parseV2(bytes: Buffer): ProxyHeader | 'malformed' | undefined {
  if (bytes.length < v2.fixedBytes) return undefined
  const command = bytes[12]
  const family = bytes[13]
  const sizeBytes = v2.fixedBytes + bytes.readUInt16BE(14)
  if ((command !== v2.local && command !== v2.proxy) || sizeBytes > v2.bytesMax) return 'malformed'
  if (bytes.length < sizeBytes) return undefined
  if (command === v2.local || family === families.unknown || family === families.unix) return { sizeBytes }
  const body = bytes.subarray(v2.fixedBytes, sizeBytes)
  const width = family === families.tcp4 ? 4 : 16
  if ((family !== families.tcp4 && family !== families.tcp6) || body.length < 2 * width + 4) return 'malformed'
  const endAt = (index: number): HostPort => ({
    host: addressOf(body.subarray(index * width, (index + 1) * width)),
    port: body.readUInt16BE(2 * width + 2 * index),
  })
  let [at, isSecure] = [2 * width + 4, false]
  for (; at + 3 <= body.length; at += 3 + body.readUInt16BE(at + 1))
    if (body[at] === tlsExtension) isSecure = ((body[at + 3] ?? 0) & 1) === 1
  return at === body.length ? { sizeBytes, ends: { source: endAt(0), destination: endAt(1) }, isSecure } : 'malformed'
}

export function proxyHeader(version: NonNullable<Port['proxyProtocol']>, { source, destination }: ConnectionAddresses): Buffer {
  const isV4 = isIPv4(source.host) && isIPv4(destination.host)
  const hosts = [source, destination].map(({ host }) => (isV4 ? host : asIPv6(host)))
  if (version === 'v1') return Buffer.from(`PROXY TCP${isV4 ? 4 : 6} ${hosts.join(' ')} ${source.port} ${destination.port}\r\n`)
  const body = Buffer.concat([...hosts.map(bytesOf), word(source.port), word(destination.port)])
  return Buffer.concat([v2.start, Buffer.of(v2.proxy, isV4 ? families.tcp4 : families.tcp6), word(body.length), body])
}

/** A listener on all addresses sees IPv4 addresses in their IPv6 form. */
export function plainAddress(address: string): string {
  return address.replace(/^::ffff:(?=\d+\.)/i, '')
}

function addressOf(bytes: Buffer): string {
  return ipaddr.process(ipaddr.fromByteArray([...bytes]).toString()).toString()
}

/** In hexadecimal groups only, and without a zone. */
function asIPv6(host: string): string {
  return parseIPv6(isIPv4(host) ? `::ffff:${host}` : host).toRFC5952String()
}

function bytesOf(host: string): Buffer {
  return Buffer.from(ipaddr.parse(host).toByteArray())
}

function word(value: number): Buffer {
  return Buffer.of(value >> 8, value & 0xff)
}
