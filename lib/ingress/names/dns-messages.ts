/** Reads DNS queries and writes their replies. Pure. Source: RFC 1035 §4.1. */
import dns from 'dns-packet'

export interface Query {
  readonly bytes: Buffer
  /** In lower case. */
  readonly name: string
  readonly question: dns.Question
}

export interface Found {
  readonly addresses: readonly string[]
  readonly ttlSeconds: number
}

/** A question has at most 259 bytes. The rest is room for EDNS options. */
export const queryBytesMax = 1_024
export const codes = { serverFailure: 2, noSuchName: 3, refused: 5 } as const

const headerBytes = 12
const recordBytes = 16
const replyBytesMax = { udp: 512, tcp: 65_535 }

/** Undefined for anything except a standard query with one question. Answering a reply could start a loop. */
export function readQuery(bytes: Buffer): Query | undefined {
  if (bytes.length < headerBytes || bytes.length > queryBytesMax) return undefined
  if (bytes.readUInt8(2) >> 3 !== 0 || bytes.readUInt16BE(4) !== 1) return undefined
  try {
    const question = dns.decode(bytes).questions?.[0]
    return question && { bytes, question, name: question.name.toLowerCase() }
  } catch {
    return undefined // the caller counts it
  }
}

export function failure(query: Query, code: (typeof codes)[keyof typeof codes]): Buffer {
  return head(query, code === codes.noSuchName ? code | dns.AUTHORITATIVE_ANSWER : code)
}

/** Other types than A get an empty answer. After "no such name" for AAAA, musl would discard the addresses too. */
export function answer(query: Query, { addresses, ttlSeconds }: Found, protocol: 'udp' | 'tcp'): Buffer {
  if (addresses.length === 0) return failure(query, codes.noSuchName)
  const start = head(query, dns.AUTHORITATIVE_ANSWER)
  if (query.question.type !== 'A') return start
  const fitting = addresses.slice(0, Math.floor((replyBytesMax[protocol] - start.length) / recordBytes))
  if (fitting.length < addresses.length) start.writeUInt16BE(start.readUInt16BE(2) | dns.TRUNCATED_RESPONSE, 2)
  start.writeUInt16BE(fitting.length, 6)
  // Each record points to the question's name. dns-packet would repeat the name, and half as many records would fit.
  const records = fitting.map((address) =>
    Buffer.from([0xc0, headerBytes, 0, 1, 0, 1, 0, 0, ttlSeconds >> 8, ttlSeconds, 0, 4, ...address.split('.').map(Number)]),
  )
  return Buffer.concat([start, ...records])
}

function head({ bytes, question }: Query, flags: number): Buffer {
  const recursion = dns.RECURSION_AVAILABLE | (bytes.readUInt16BE(2) & dns.RECURSION_DESIRED)
  return dns.encode({ type: 'response', id: bytes.readUInt16BE(0), flags: flags | recursion, questions: [question] })
}
