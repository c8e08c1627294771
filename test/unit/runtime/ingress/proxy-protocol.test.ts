/**
 * Tests how the proxy learns a client's address behind a load balancer: from a PROXY protocol header (v1 or v2), or from
 * forwarding headers such as X-Forwarded-For.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { addressMatcher, isAddressRange } from '../../../../lib/model/traffic/address-ranges.js'
import { forwardedClient } from '../../../../lib/runtime/ingress/proxy/http/forwarded.js'
import { parseProxyHeader, proxyHeader } from '../../../../lib/runtime/ingress/proxy/proxy-protocol.js'

const seeded = { seed: 1, numRuns: 300 }
const canonical = (host: string) => new URL(`http://[${host}]`).hostname
const endsOf = (hosts: fc.Arbitrary<string>) => {
  const end = fc.record({ host: hosts, port: fc.nat(65_535) })
  return fc.record({ source: end, destination: end })
}
const ipV6 = fc
  .array(fc.constantFrom('0', '0', '1', 'fe80', 'abc'), { minLength: 7, maxLength: 7 })
  .map((groups) => ['2001', ...groups].join(':'))
const headers = fc.record({ version: fc.constantFrom('v1', 'v2'), ends: fc.oneof(endsOf(fc.ipV4()), endsOf(ipV6)) })

t.test('a written header parses back, and any prefix of it counts as incomplete', async (t) => {
  const spelled = ({ host = '', port = 0 } = {}) => `${host.includes(':') ? canonical(host) : host}:${port}`
  const check = fc.property(headers, fc.uint8Array(), ({ version, ends }, rest) => {
    const bytes = proxyHeader(version, ends)
    const read = parseProxyHeader(Buffer.concat([bytes, rest]))
    if (typeof read !== 'object' || read.sizeBytes !== bytes.length) return false
    if (bytes.some((_, length) => parseProxyHeader(bytes.subarray(0, length)) !== undefined)) return false
    return spelled(read.ends?.source) === spelled(ends.source) && spelled(read.ends?.destination) === spelled(ends.destination)
  })
  await t.resolves(fc.assert(check, seeded))
})

t.test('a damaged header is accepted or rejected within 4096 bytes', async (t) => {
  const check = fc.property(
    headers,
    fc.array(fc.tuple(fc.nat(60), fc.nat(255)), { maxLength: 4 }),
    ({ version, ends }, changes) => {
      const bytes = Buffer.concat([proxyHeader(version, ends)], 4_096)
      for (const [at, value] of changes) bytes[at] = value
      return parseProxyHeader(bytes) !== undefined
    },
  )
  await t.resolves(fc.assert(check, { ...seeded, numRuns: 3_000 }))
})

t.test('headers at the edges of the format', async (t) => {
  const v2 = (hex: string) => parseProxyHeader(Buffer.from(`0d0a0d0a000d0a515549540a${hex}`, 'hex'))
  const v1 = (text: string) => parseProxyHeader(Buffer.from(text))
  const addresses = '0a0000010a00000200010002'
  t.same(
    [v1('PROXY UNKNOWN\r\n'), v2('20000000'), v1('POST /'), v1('\x16\x03')],
    [{ sizeBytes: 15 }, { sizeBytes: 16 }, 'absent', 'absent'],
  )
  t.match(v2(`21110014${addresses}2000050100000000`), { isSecure: true, ends: { source: { host: '10.0.0.1', port: 1 } } })
  // A wrong version, an oversized length, truncated addresses, UDP, and a truncated extension (TLV).
  for (const hex of ['11110000', '2111ffff', '211100040a000001', `2112000c${addresses}`, `2111000f${addresses}200009`])
    t.equal(v2(hex), 'malformed', hex)
  for (const rest of ['TCP4 ::1 ::1 1 2\r\n', 'TCP4 1.1.1.1 1.1.1.1 1 65536\r\n', 'TCP4 1.1.1.1 1.1.1.1 1 2\n', 'x'.repeat(101)])
    t.equal(v1(`PROXY ${rest}`), 'malformed', JSON.stringify(rest))
})

t.test('the client is the last address that is not a trusted proxy', async (t) => {
  const isTrusted = addressMatcher(['10.0.0.0/8', 'fd00::1'])
  const origin = { scheme: 'http', address: '10.0.0.1', localPort: 8_080, isTrusted: true } as const
  for (const [sent, expected] of [
    [{}, origin],
    [{ 'x-forwarded-for': '192.0.2.1, 192.0.2.2, fd00::1' }, { address: '192.0.2.2', proxies: ['fd00::1', '10.0.0.1'] }],
    [{ 'x-forwarded-for': '10.0.0.7' }, { address: '10.0.0.7' }],
    [{ 'x-forwarded-for': '192.0.2.1:5000' }, { address: '192.0.2.1' }],
    [{ 'x-forwarded-for': '192.0.2.1, "text"' }, origin],
    [{ 'x-forwarded-for': '192.0.2.1', 'x-forwarded-proto': 'https, http' }, { scheme: 'http' }],
    [
      { 'x-forwarded-for': '192.0.2.1, 10.0.0.2', 'x-forwarded-proto': 'https, http' },
      { scheme: 'https', localPort: 443 },
    ],
    [
      { 'x-forwarded-proto': 'gopher', 'x-forwarded-host': 'a"b' },
      { scheme: 'http', authority: undefined },
    ],
    [
      { 'x-real-ip': '192.0.2.3', 'x-forwarded-port': '8443' },
      { address: '192.0.2.3', localPort: 8_443 },
    ],
    [
      { forwarded: 'for=192.0.2.1, For="[2001:db8::1]:7";proto=https;host=a.test' },
      { address: '2001:db8::1', scheme: 'https', authority: 'a.test' },
    ],
  ] as const) {
    t.has(forwardedClient(sent, origin, isTrusted), expected, JSON.stringify(sent))
    const untrusted = { ...origin, isTrusted: false }
    t.equal(forwardedClient(sent, untrusted, isTrusted), untrusted)
  }
  const items = fc
    .array(fc.oneof(fc.string(), fc.ipV4(), fc.ipV6(), fc.constantFrom('for=', ';', ',', '"', '[', ']', '%')))
    .map((all) => all.join(''))
  const check = fc.property(fc.constantFrom('forwarded', 'x-forwarded-for', 'x-real-ip'), items, (name, value) =>
    isAddressRange(forwardedClient({ [name]: value }, origin, isTrusted).address),
  )
  await t.resolves(fc.assert(check, seeded), 'the address is always an address')
})

t.test('an IPv6 address that ends in dotted numbers does not become an IPv4 address', async (t) => {
  const ends = { source: { host: '::10.0.0.1', port: 1 }, destination: { host: '::1', port: 2 } }
  for (const version of ['v1', 'v2'] as const)
    t.has(parseProxyHeader(proxyHeader(version, ends)), { ends: { source: { host: '::a00:1' } } }, version)
})
