/**
 * Tests the Compose loader's limits against small files that expand enormously, through YAML aliases, `extends`, includes or
 * variables. Also covers some error messages, and the escaping in a printed stack.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { parse } from 'yaml'
import { loadStack } from '../../../../../../lib/features/stacks/compose/load.js'
import { parseDurationMs } from '../../../../../../lib/features/stacks/compose/values/duration.js'
import { outlineStack } from '../../../../../unit/features/stacks/compose/outline-stack.js'

const times = (count: number, make: (at: number) => string) => Array.from({ length: count }, (_, at) => make(at))

function outline(files: Record<string, string>, stack = 'shop') {
  const read = async (path: string) => {
    const text = files[path.slice('/app/'.length)]
    if (text === undefined) throw Object.assign(new Error('absent'), { code: 'ENOENT' })
    return Buffer.from(text)
  }
  return outlineStack('s.yml', { stack, cwd: '/app', read })
}

t.test('a small stack that expands without bound is refused with its line', async (t) => {
  const pairs = `x-0: &n0 [leaf]\n${times(40, (at) => `x-${at + 1}: &n${at + 1} [*n${at}, *n${at}]\n`).join('')}`
  const many = (body: string) => `services:\n${times(2_000, (at) => `  s${at}: ${body}\n`).join('')}`
  const variables = times(2_000, (at) => `V${at}=1\n`).join('')
  const cases: Record<string, Record<string, string>> = {
    aliases: { 's.yml': `${pairs}services: {a: {image: x, x-a: *n40}, b: {extends: a, x-a: *n40}}` },
    'aliases in many services': {
      's.yml': `x-all: &all [${times(2_000, (at) => `V${at}=1`)}]\n${many('{image: x, environment: *all}')}`,
    },
    depth: { 's.yml': `x-0: &n0 []\n${times(99, (at) => `x-${at + 1}: &n${at + 1} [*n${at}]\n`).join('')}` },
    'merge keys': {
      's.yml': `x-0: &n0 {}\n${times(3_500, (at) => `x-${at + 1}: &n${at + 1} {<<: *n${at}, k${at}: 1}\n`).join('')}`,
    },
    extends: { 's.yml': `${many('{extends: base}')}  base: {image: x, x-list: [${times(2_000, String)}]}` },
    'env files': { 's.yml': many('{image: x, env_file: v.env}'), 'v.env': variables },
    ranges: { 's.yml': `services: {a: {image: x, ports: [${times(200, () => '1-1024')}]}}` },
    doubling: {
      's.yml': 'services: {a: {image: x, environment: {A: $V40}}}',
      '.env': `V0=x\n${times(40, (at) => `V${at + 1}=$V${at}$V${at}\n`).join('')}`,
    },
    'one long variable, often': { 's.yml': many('{image: x, environment: [LONG]}'), '.env': `LONG=${'x'.repeat(100_000)}` },
    includes: {
      's.yml': 'include: [0.yml]',
      ...Object.fromEntries(
        times(9, String).map((at) => [
          `${at}.yml`,
          `# ${'-'.repeat(50_000)}\ninclude: [${times(3, () => `${Number(at) + 1}.yml`)}]`,
        ]),
      ),
    },
  }
  for (const [name, files] of Object.entries(cases))
    await t.rejects(
      outline(files),
      { code: 'ERR_SKEIN_INVALID_STACK', message: /1 problem.*\.yml:\d+ .*(grows past|deep|longer than)/s },
      name,
    )
  t.equal((await outline({ 's.yml': `${pairs}services: {a: {image: x}}` })).services.length, 1, 'unused anchors cost nothing')
})

t.test('Traefik labels whose hosts, paths and prefixes multiply are refused with their line', async (t) => {
  const list = (name: string) => times(2_000, (at) => `"${name}${at}"`).join()
  const rule = 'traefik.http.routers.r.rule'
  for (const labels of [
    { [rule]: `Host(${list('h')}) && PathPrefix(${list('/')})` },
    {
      [rule]: `Host(${times(500, (at) => `"h${at}"`)})`,
      'traefik.http.routers.r.middlewares': 's',
      'traefik.http.middlewares.s.stripprefix.prefixes': times(500, (at) => `/${at}`).join(),
    },
  ])
    await t.rejects(
      outline({ 's.yml': JSON.stringify({ services: { a: { image: 'x', labels } } }) }),
      /s\.yml:1 .*more than 1000 hosts/,
    )
})

t.test('many configs that share one file read it once, and count towards the total size limit', async (t) => {
  const text = `services: {a: {image: x}}\nconfigs:\n${times(5_000, (at) => `  c${at}: {file: big}\n`).join('')}`
  const big = Buffer.alloc(1_000_000)
  let reads = 0
  const read = async (path: string) => {
    if (path !== '/app/big') return Buffer.from(path === '/app/s.yml' ? text : '')
    reads++
    return big
  }
  await t.rejects(loadStack('s.yml', { stack: 'shop', cwd: '/app', read }), /1 problem.*s\.yml:70 .*more than 64 MiB/s)
  t.equal(reads, 1)
})

t.test('the including file overrides keys of an included service, whose paths stay its own', async (t) => {
  const { services } = await outline({
    's.yml': 'include: [db/db.yml]\nservices: {db: {environment: {TZ: UTC}}}\nvolumes: {data: }',
    'db/db.yml':
      'services: {db: {image: pg, environment: [TZ=CET, A=1], volumes: ["./init:/init:ro"]}}\nvolumes: {data: {name: x}}',
  })
  t.match(services, [{ task: { image: 'pg', env: { TZ: 'UTC', A: '1' }, mounts: [{ source: '/app/db/init' }] } }])
})

t.test('errors name the files of an include cycle, the length of a long list, and the remedy for a long name', async (t) => {
  await t.rejects(
    outline({ 's.yml': 'include: [a.yml]', 'a.yml': 'include: [b.yml]', 'b.yml': 'include: [a.yml]' }),
    /a\.yml → b\.yml → a\.yml/,
  )
  const routes = times(101, (at) => `{host: h${at}.test}`)
  await t.rejects(outline({ 's.yml': `services: {a: {image: x, ports: [80], x-skein-routes: [${routes}]}}` }), /a list of 101/)
  await t.rejects(
    outline({ 's.yml': `services: {${'s'.repeat(40)}: {image: x}}` }, 'p'.repeat(30)),
    /71 characters.*shorter stack name/,
  )
})

t.test('pre_start is reported with its alternative, and a duration may begin with a decimal point', async (t) => {
  const { notHonoured } = await outline({ 's.yml': 'services: {a: {image: x, pre_start: [{command: [migrate]}]}}' })
  t.match(notHonoured, [{ path: 'services.a.pre_start', why: /x-skein-pre-deploy/ }])
  t.same(['.5s', '1.s', '1m.25s', '.s'].map(parseDurationMs), [500, 1_000, 60_250, undefined])
})

t.test('a printed stack preserves every string, and contains no raw control characters', async (t) => {
  const unit = fc.constantFrom(
    ...' \n\t\r\x1b\x7f\x85\x9b\xa0\u2028\ufeff\u202e#:-|>"\'\\aé',
    '---',
    'a rather long run of plain words ',
  )
  const holds = fc.property(fc.string({ unit, maxLength: 12 }), async (value) => {
    const file = JSON.stringify({ services: { a: { image: 'x', environment: { A: value }, command: ['x', value] } } })
    const { text } = await outline({ 's.yml': file })
    const { environment, command } = parse(text).services.a
    return environment.A === value && command[1] === value && !/[^\P{Cc}\n]/u.test(text)
  })
  await t.resolves(fc.assert(holds, { seed: 1, numRuns: 1_000 }))
})
