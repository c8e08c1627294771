/** Reads the TCP sockets of a network namespace, in the format of Linux's /proc/net/tcp and /proc/net/tcp6. Pure. */
import { endianness } from 'node:os'

export interface TcpSocket {
  readonly state: 'listening' | 'open'
  /** IPv4 addresses. The wildcard of IPv6 is given as 0.0.0.0. */
  readonly local: string
  readonly port: number
  readonly remote: string
}

/** A client that has closed only its own side (08) may still wait for a response. 03 is a handshake under way. */
const states: Readonly<Record<string, TcpSocket['state']>> = { '0A': 'listening', '01': 'open', '03': 'open', '08': 'open' }
const address = '(?:0{24}(?=0{8})|0{16}(?:FFFF0000|0000FFFF))?([0-9A-F]{8})'
const row = new RegExp(`^ *\\d+: ${address}:([0-9A-F]{4}) ${address}:[0-9A-F]{4} (\\w\\w) `, 'gm')

export function parseSockets(table: string): readonly TcpSocket[] {
  return [...table.matchAll(row)].flatMap(([, local = '', port = '', remote = '', code = '']) => {
    const state = Object.hasOwn(states, code) ? states[code] : undefined
    return state ? { state, local: dotted(local), port: Number.parseInt(port, 16), remote: dotted(remote) } : []
  })
}

function dotted(hex: string): string {
  const bytes = Buffer.from(hex, 'hex')
  return (endianness() === 'LE' ? bytes.reverse() : bytes).join('.')
}
