/**
 * Tests that skein's Docker Engine API parses URLs, query parameters, filters and bodies as Docker does. Also tests its error
 * mapping, and the redaction of responses for the viewer role.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { SkeinError } from '../../../../lib/base/errors.js'
import { boolean, bytes, integer, listOf, mapOf, string, struct, unsigned } from '../../../../lib/frontends/docker-api/decode.js'
import { DockerError, dockerErrorOf } from '../../../../lib/frontends/docker-api/errors.js'
import { DockerFilters } from '../../../../lib/frontends/docker-api/filters.js'
import { routerOf } from '../../../../lib/frontends/docker-api/http/router.js'
import { networkCreate, networkSpecOf } from '../../../../lib/frontends/docker-api/network-json.js'
import { compilePattern } from '../../../../lib/frontends/docker-api/pattern.js'
import { QueryParams } from '../../../../lib/frontends/docker-api/query.js'
import { withoutValues } from '../../../../lib/frontends/docker-api/rights.js'
import { empty, route } from '../../../../lib/frontends/docker-api/route.js'

const runs = { seed: 43, numRuns: 300 }
const textOf = (...pieces: string[]) => fc.array(fc.constantFrom(...pieces), { maxLength: 10 }).map((each) => each.join(''))

/** The status of the refusal, or 200. Any other error fails the test. */
function statusOf(action: () => unknown): number {
  try {
    action()
    return 200
  } catch (error) {
    if (error instanceof DockerError) return error.status
    throw error
  }
}

const find = routerOf(
  ['GET /nodes', 'GET /nodes/{id}', 'GET /distribution/{name}/json', '* /images/{name}'].map((each) =>
    route(each, async () => empty()),
  ),
)

t.test('the router takes any version, and decodes the reference', async (t) => {
  // Columns: the request, then the expected route, object reference and minor API version.
  const table = [
    ['GET /nodes', 'GET /nodes', '', 50],
    ['GET /v1.12/nodes/', 'GET /nodes', '', 12],
    ['GET /v1.999/nodes/a%2Fb?x=/y', 'GET /nodes/{id}', 'a/b', 999],
    ['GET /v2/nodes', 'GET /nodes', '', 50],
    ['GET /v1.41.0/distribution/r.test:5000/a/b:1/json', 'GET /distribution/{name}/json', 'r.test:5000/a/b:1', 41],
    ['DELETE /images/a', '* /images/{name}', 'a', 50],
  ] as const
  for (const [line, ...expected] of table) {
    const { route, ref, minor } = find(...(line.split(' ') as [string, string]))
    t.strictSame([route.pattern, ref, minor], expected, line)
  }
  t.throws(() => find('POST', '/nodes'), { status: 404, message: 'page not found' })
  t.equal(
    statusOf(() => find('GET', '/nodes/%zz')),
    400,
  )
})

t.test('any URL is routed or refused, and so is each of its parameters', async (t) => {
  const url = textOf('/', '/v1.4', '/nodes', '/json', '%', '%2f', '?', 'v=', '&', '1', '.', '\n', 'é', 'filters=', '{"id":[]}')
  const seen = new Set<number>()
  await fc.assert(
    fc.property(url, (text) => {
      for (const path of [text, `/nodes/${text}`]) seen.add(statusOf(() => find('GET', path)))
      const query = new QueryParams(`v=${text}&version=${text}`)
      seen.add(statusOf(() => query.filters(['id']))).add(statusOf(() => query.version('node')))
      seen.add(statusOf(() => query.time('v')?.toISOString()))
    }),
    runs,
  )
  t.strictSame(
    [...seen].sort((a, b) => a - b),
    [200, 400, 404],
  )
})

t.test('query parameters are parsed as Docker parses them', async (t) => {
  const query = new QueryParams('a=False&b=True&c=&d=none&e=2&since=1700000000.123456789&until=0')
  t.strictSame(
    [...'abcdef'].map((name) => query.flag(name)),
    [false, true, false, false, true, false],
  )
  t.strictSame([query.time('since'), query.time('until')], [new Date(1_700_000_000_123), undefined])
  t.throws(() => query.version('node'), { status: 400, message: /^invalid node version ''/ })
})

t.test('both shapes of filters give the same values', async (t) => {
  await fc.assert(
    fc.property(fc.uniqueArray(fc.oneof(fc.string(), fc.constant('__proto__'))), (values) => {
      const shapes = [values, Object.fromEntries(values.map((value) => [value, true]))]
      const read = shapes.map((name) => new DockerFilters(JSON.stringify({ name }), ['name']).values('name').toSorted())
      return read.every((each) => JSON.stringify(each) === JSON.stringify(values.toSorted()))
    }),
    runs,
  )
  const filters = new DockerFilters('{"name":["a","b"],"label":["x","y=1=2"]}', ['name', 'label', 'id'])
  t.ok(filters.prefix('name', 'bc') && !filters.exact('name', 'bc') && filters.exact('id', 'any'))
  t.ok(filters.labels('label', { x: '', y: '1=2' }) && !filters.labels('label', { y: '1=2' }))
  t.throws(() => new DockerFilters('{"colour":[]}', ['name']), { status: 400, message: "invalid filter 'colour'" })
})

t.test('any JSON is read or refused with 400 or 501, as filters and as a body', async (t) => {
  const key = fc.constantFrom(
    'name',
    'IPAM',
    'config',
    'Subnet',
    'Options',
    'Labels',
    'driver',
    '__proto__',
    'Internal',
    'Gateway',
  )
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 4 },
      fc.jsonValue({ maxDepth: 0 }),
      fc.array(tie('value'), { maxLength: 2 }),
      fc.dictionary(key, tie('value'), { maxKeys: 3 }),
    ),
  }))
  const seen = new Set<number>()
  await fc.assert(
    fc.property(value, fc.nat(40), (each, cut) => {
      const text = JSON.stringify(each)
      for (const input of [text, text.slice(0, cut)]) seen.add(statusOf(() => new DockerFilters(input, ['name'])))
      seen.add(statusOf(() => networkSpecOf(networkCreate(JSON.parse(text), ''))))
    }),
    runs,
  )
  t.ok(seen.has(200) && seen.has(400) && [...seen].every((status) => [200, 400, 501].includes(status)))
})

t.test('a body is decoded as Go decodes JSON', async (t) => {
  const read = struct({
    Name: string,
    On: boolean,
    Data: bytes,
    Inner: struct({ Ns: listOf(integer), N: unsigned }),
    Labels: mapOf(string),
  })
  t.strictSame(read({ name: 'a', ON: null, other: 1, data: 'aGk=', inner: { ns: [-1] }, labels: { A: null } }, ''), {
    Name: 'a',
    Data: Buffer.from('hi'),
    Inner: { Ns: [-1] },
    Labels: { A: '' },
  })
  t.throws(() => read({ Inner: { N: '1' } }, ''), {
    message: /cannot unmarshal string into Go struct field Inner.N of type uint64/,
  })
  for (const body of [[], { Data: 'aGk' }, { Data: 'a b=' }, { Inner: { N: -1 } }, { Inner: { Ns: [0.5] } }])
    t.equal(
      statusOf(() => read(body, '')),
      400,
    )
})

t.test('a pattern matches as a regular expression does, without backtracking', async (t) => {
  let compared = 0
  const pattern = textOf('a', 'b', '.', '\\.', '[ab]', '[^a]', '\\d', '*', '+', '?', '^', '$', '|', '(', '[', '\\', 'a*', 'b+')
  await fc.assert(
    fc.property(pattern, textOf('a', 'b', '.', '1'), (source, text) => {
      if (statusOf(() => compilePattern(source)) !== 200) return true
      compared++
      return compilePattern(source)(text) === new RegExp(source).test(text)
    }),
    runs,
  )
  t.ok(compared > 50)
  t.notOk(compilePattern(`${'a*'.repeat(127)}b`)('a'.repeat(63)))
})

t.test('skein’s errors become Docker’s', async (t) => {
  const table = [
    [new SkeinError('ERR_SKEIN_NOT_FOUND', '', { kind: 'service', ref: 'web' }), 404, /^service web not found$/],
    [new SkeinError('ERR_SKEIN_VERSION_CONFLICT', '', { expected: 1, current: 2 }), 500, /update out of sequence$/],
    [
      new SkeinError('ERR_SKEIN_ALREADY_EXISTS', '', { kind: 'service', name: 'web' }),
      409,
      /existing object: service web already/,
    ],
    [new SkeinError('ERR_SKEIN_NO_QUORUM', '', { voters: 3, reachable: 1 }), 500, /The swarm does not have a leader/],
    [new SkeinError('ERR_SKEIN_BAD_ACCESS_KEY', 'revoked', { reason: 'revoked' }), 403, /PermissionDenied desc = revoked/],
    [new SkeinError('ERR_SKEIN_UNREACHABLE', 'nobody', { address: '' }), 503, /nobody/],
    [new TypeError('a bug'), 500, /a bug/],
  ] as const
  for (const [error, status, message] of table) t.match(dockerErrorOf(error), { status, message })
})

t.test('a response to a viewer hides the values of environment variables at any depth', async (t) => {
  const label = 'traefik.http.middlewares.a.basicauth.users'
  const text = JSON.stringify([{ Spec: { Env: ['A=1=\n2', 'B'], Labels: { [label]: 'hash', Env: 'x' } } }], withoutValues)
  t.strictSame(JSON.parse(text), [{ Spec: { Env: ['A=(hidden)', 'B'], Labels: { [label]: '(hidden)', Env: 'x' } } }])
})

t.test('a response to a viewer hides credentials in driver options', async (t) => {
  const responseWith = (token: string, o: string) => [
    { Options: { token, tag: 'a' }, DriverOpts: { o } },
    { Options: ['ndots:1'] },
  ]
  t.strictSame(JSON.parse(JSON.stringify(responseWith('a', 'password=b'), withoutValues)), responseWith('(hidden)', '(hidden)'))
})
