/** Reads DNS queries and writes their replies. Pure. Source: RFC 1035 §4.1. */
import dns from 'dns-packet'

export interface DnsQuery {
  readonly bytes: Buffer
  /** In lower case. */
  readonly name: string
  readonly type: dns.RecordType
  /** The offset after the question. */
  readonly questionEnd: number
}

export interface DnsRecords {
  readonly addresses: readonly string[]
  /** The answer to a reverse lookup. */
  readonly pointer?: string | undefined
  readonly ttlSeconds: number
}

/** A question has at most 259 bytes. The rest is room for EDNS options. */
export const queryBytesMax = 1_024
export const dnsErrorCodes = { serverFailure: 2, noSuchName: 3, refused: 5 } as const

const responseFlag = 0x8000
const headerBytes = 12
const recordBytes = 16
const replyBytesMax = { udp: 512, tcp: 65_535 }

/** Undefined for anything except a standard query with one question. Answering a reply could start a loop. */
export function readQuery(bytes: Buffer): DnsQuery | undefined {
  if (bytes.length < headerBytes || bytes.length > queryBytesMax) return undefined
  if (bytes.readUInt8(2) >> 3 !== 0 || bytes.readUInt16BE(4) !== 1) return undefined
  try {
    const question = dns.decode(bytes).questions?.[0]
    return question && { bytes, type: question.type, questionEnd: questionEndOf(bytes), name: question.name.toLowerCase() }
  } catch {
    return undefined // the caller counts it
  }
}

export function dnsErrorReply(query: DnsQuery, code: (typeof dnsErrorCodes)[keyof typeof dnsErrorCodes]): Buffer {
  return beginReply(query, code === dnsErrorCodes.noSuchName ? code | dns.AUTHORITATIVE_ANSWER : code, 0)
}

/** Other types than A get an empty answer. After "no such name" for AAAA, musl would discard the addresses too. */
export function encodeDnsAnswer(
  query: DnsQuery,
  { addresses, pointer, ttlSeconds }: DnsRecords,
  protocol: 'udp' | 'tcp',
): Buffer {
  if (pointer !== undefined) return pointerReply(query, pointer, ttlSeconds)
  if (addresses.length === 0) return dnsErrorReply(query, dnsErrorCodes.noSuchName)
  const wanted = query.type === 'A' ? addresses.length : 0
  const count = Math.min(wanted, Math.floor((replyBytesMax[protocol] - query.questionEnd) / recordBytes))
  const reply = beginReply(query, dns.AUTHORITATIVE_ANSWER | (count < wanted ? dns.TRUNCATED_RESPONSE : 0), count)
  let at = query.questionEnd
  for (const address of addresses.slice(0, count)) {
    at = reply.writeUInt16BE(0xc000 | headerBytes, at) // a pointer to the question's name
    at = reply.writeUInt32BE(0x0001_0001, at) // type A, class IN
    at = reply.writeUInt32BE(ttlSeconds, at)
    at = reply.writeUInt16BE(4, at)
    for (const part of address.split('.')) at = reply.writeUInt8(Number(part), at)
  }
  return reply
}

function pointerReply(query: DnsQuery, data: string, ttl: number): Buffer {
  const answers = query.type === 'PTR' ? [{ type: 'PTR' as const, name: query.name, ttl, data }] : []
  const head = beginReply(query, dns.AUTHORITATIVE_ANSWER, answers.length).subarray(0, query.questionEnd)
  return Buffer.concat([head, dns.encode({ answers }).subarray(headerBytes)])
}

/** Copies the query's id and question, and leaves room for the records. dns-packet's encoder is slower and repeats each name. */
function beginReply({ bytes, questionEnd }: DnsQuery, flags: number, records: number): Buffer {
  const reply = Buffer.allocUnsafe(questionEnd + records * recordBytes)
  bytes.copy(reply, 0, 0, questionEnd)
  reply.writeUInt16BE(responseFlag | flags | dns.RECURSION_AVAILABLE | (bytes.readUInt16BE(2) & dns.RECURSION_DESIRED), 2)
  reply.writeUInt16BE(records, 6)
  reply.writeUInt32BE(0, 8)
  return reply
}

/** @throws {RangeError} for a compressed name, which has nothing to point to in a first question */
function questionEndOf(bytes: Buffer): number {
  let at = headerBytes
  for (let length = bytes.readUInt8(at); length > 0; length = bytes.readUInt8(at)) {
    if (length > 63) throw new RangeError('the name is compressed')
    at += 1 + length
  }
  return at + 5 // the root label, the type and the class
}
