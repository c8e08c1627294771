/** Converts between lists of headers and the objects that Node's HTTP/2 uses. Pure. */
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2'

/** The connection-specific headers, which HTTP/2 forbids (RFC 9113 §8.2.2). */
const ofConnection = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
  'http2-settings',
  'te',
])
/** Their values cannot be joined with commas. */
const repeatable = new Set(['set-cookie', 'www-authenticate', 'proxy-authenticate'])

/** Joins repeated headers, because Node refuses to send many of them twice. */
export function fieldsOf(headers: readonly string[]): OutgoingHttpHeaders {
  const fields: Record<string, string | string[]> = Object.create(null)
  for (let index = 0; index < headers.length; index += 2) {
    const name = (headers[index] as string).toLowerCase()
    const value = withoutPadding(headers[index + 1] as string)
    const before = fields[name]
    if (ofConnection.has(name)) continue
    if (before === undefined) fields[name] = repeatable.has(name) ? [value] : value
    else if (typeof before !== 'string') before.push(value)
    else fields[name] = `${before}${name === 'cookie' ? ';' : ','} ${value}`
  }
  return fields
}

/** Without the pseudo-headers. Node has joined split cookies, as HTTP/1.1 needs them (RFC 9113 §8.2.3). */
export function listOf(fields: IncomingHttpHeaders): string[] {
  const headers: string[] = []
  for (const name in fields) {
    const value = fields[name] as string | string[]
    if (name.startsWith(':')) continue
    if (typeof value === 'string') headers.push(name, value)
    else for (const each of value) headers.push(name, each)
  }
  return headers
}

/** HTTP/2 forbids white space around a value. `trim` alone would also remove byte 0xA0, which may end a character of UTF-8. */
function withoutPadding(value: string): string {
  let [from, to] = [0, value.length]
  while (from < to && value.charCodeAt(from) <= 0x20) from++
  while (from < to && value.charCodeAt(to - 1) <= 0x20) to--
  return value.slice(from, to)
}
