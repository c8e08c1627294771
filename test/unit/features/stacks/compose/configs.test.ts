/**
 * Tests how `configs` in a Compose file are parsed, loaded and compared with the cluster's. `findings.problems` are errors, and
 * `findings.notHonoured` lists settings that are accepted but have no effect.
 */
import { join } from 'node:path'
import t from 'tap'
import { configPlan, loadStack, namespaceLabel, parseStack } from '../../../../../lib/features/stacks/compose/index.js'
import { payloadBytesMax } from '../../../../../lib/model/data/payload.js'

const read = (text: string, env: Readonly<Record<string, string>> = {}) =>
  parseStack(text, { stack: 'shop', dir: '/srv/shop', env })
const stackLabels = { [namespaceLabel]: 'shop' }

t.test('the configs of a service resolve to their cluster names, with the default targets of Docker', async (t) => {
  const { services, configs, findings } = read(
    `
services:
  web:
    command: node web.mjs
    configs: [nginx, {source: site, target: /etc/nginx/site.conf}, {source: old}, {source: older, target: /o}, {source: shared}]
configs:
  nginx: {file: ./nginx.conf, labels: {tier: front}}
  site: {content: "listen \${PORT};", name: site-2}
  old: {environment: OLD}
  older: {external: {name: the-old-one}}
  shared: {external: true}
`,
    { PORT: '80', OLD: 'as it was' },
  )
  t.same(findings.problems, [])
  t.same(findings.notHonoured, [])
  t.same(services[0]?.task.configs, [
    { config: 'shop_nginx', target: 'nginx' },
    { config: 'site-2', target: '/etc/nginx/site.conf' },
    { config: 'shop_old', target: 'old' },
    { config: 'the-old-one', target: '/o' },
    'shared',
  ])
  t.same(
    configs.map(({ name, labels, from }) => ({ name, labels, from })),
    [
      { name: 'shop_nginx', labels: { tier: 'front', ...stackLabels }, from: { type: 'file', path: '/srv/shop/nginx.conf' } },
      { name: 'site-2', labels: stackLabels, from: { type: 'text', text: 'listen 80;' } },
      { name: 'shop_old', labels: stackLabels, from: { type: 'text', text: 'as it was' } },
    ],
  )
})

t.test('invalid configs are rejected, each with its path and a remedy', async (t) => {
  const { findings } = read(`
configs:
  a: {}
  b: {file: ./b, content: b}
  c: {file: ./c, external: true}
  d: {file: ./d, flie: ./d}
  e: {environment: NOT_SET}
  f: {content: x, template_driver: golang}
  g: {content: x, name: "not a name"}
  h: {content: x, labels: {"a b": c}}
  i: {external: maybe}
  j: {content: [x]}
  k: {external: true}
  l: 7
  m: {content: x}
  n: {content: x, name: shop_m}
services:
  web:
    command: node web.mjs
    configs: [nobody, {target: x}, 7]
  other:
    command: node web.mjs
    configs: [{source: k, target: ../up}, {source: k, mode: 0440, uid: "103"}]
  third:
    command: node web.mjs
    configs: {k: x}
`)
  const reasonFor = (path: string): string | undefined => findings.problems.find((problem) => problem.path === path)?.why
  t.match(reasonFor('configs.a'), /it has no source; set `file`, `content` or `external: true`/)
  t.match(reasonFor('configs.b.content'), /set only one of/)
  t.match(reasonFor('configs.c.file'), /the cluster has an external config already/)
  t.match(reasonFor('configs.d.flie'), /did you mean `file`/)
  t.match(reasonFor('configs.e.environment'), /the variable NOT_SET is not set/)
  t.match(reasonFor('configs.f.template_driver'), /write what the template would become/)
  t.match(reasonFor('configs.g.name'), /1 to 64 letters/)
  t.match(reasonFor('configs.h.labels'), /a label name/)
  t.match(reasonFor('configs.i.external'), /expected true or false, got "maybe"/)
  t.match(reasonFor('configs.j.content'), /expected a text, got a list/)
  t.equal(reasonFor('configs.k'), undefined)
  t.equal(reasonFor('configs.m'), undefined)
  t.match(reasonFor('configs.n'), /another config of this file is called shop_m/)
  t.match(reasonFor('configs.l'), /expected a map, got 7/)
  t.match(
    reasonFor('services.web.configs[0]'),
    /no config nobody at the top level; add `configs: \{nobody: \{external: true\}\}`/,
  )
  t.match(reasonFor('services.web.configs[1].source'), /missing; name one of the configs/)
  t.match(reasonFor('services.web.configs[2]'), /expected a text, got 7/)
  t.match(reasonFor('services.other.configs[0].target'), /a path like/)
  t.match(reasonFor('services.third.configs'), /expected a list of configs, got a map/)
  t.match(findings.notHonoured, [{ path: 'services.other.configs[1].mode' }, { path: 'services.other.configs[1].uid' }])
})

t.test('a name that is too long with the stack prefix is refused before contacting the cluster', async (t) => {
  const { findings } = read(`services: {a: {command: x}}\nconfigs: {${'x'.repeat(60)}: {content: x}}\n`)
  t.match(findings.problems, [{ line: 2, why: /1 to 64 letters/ }])
})

t.test('config files are read byte for byte, relative to the stack file', async (t) => {
  const data = Buffer.from([0, 255, 10, 13])
  const dir = t.testdir({
    'stack.yaml': 'services: {a: {command: x}}\nconfigs: {one: {file: conf/one}, two: {content: zwei}}\n',
    conf: { one: data },
  })
  const { configs } = await loadStack(join(dir, 'stack.yaml'), { stack: 'shop' })
  t.same(configs, [
    { name: 'shop_one', labels: stackLabels, data },
    { name: 'shop_two', labels: stackLabels, data: Buffer.from('zwei') },
  ])
})

t.test('unusable config files are all reported in one message, each with its line', async (t) => {
  const dir = t.testdir({
    'stack.yaml': `services: {a: {command: x}}
configs:
  gone: {file: ./gone}
  folder: {file: ./folder}
  empty: {file: ./empty}
  large: {file: ./large}
  blank: {environment: BLANK}
`,
    folder: {},
    empty: '',
    large: Buffer.alloc(payloadBytesMax.config + 1),
  })
  const rejected = loadStack(join(dir, 'stack.yaml'), { stack: 'shop', env: { BLANK: '' } })
  await t.rejects(rejected, { code: 'ERR_SKEIN_INVALID_STACK', message: /5 problems, nothing was created/ })
  const { message } = (await rejected.catch((error: unknown) => error)) as Error
  t.match(message, /stack\.yaml:3 {2}configs\.gone\.file: .*gone cannot be read \(there is no such file\)/)
  t.match(message, /stack\.yaml:4 {2}configs\.folder\.file: .*it is a directory/)
  t.match(message, /stack\.yaml:5 {2}configs\.empty\.file: .*at least one byte/)
  t.match(message, /stack\.yaml:6 {2}configs\.large\.file: .*larger than 1024000 bytes/)
  t.match(message, /stack\.yaml:7 {2}configs\.blank\.environment: the variable is empty; .*at least one byte/)
})

t.test('a deploy creates missing configs, relabels existing ones, and leaves differing or foreign configs alone', async (t) => {
  const config = (name: string, text: string, labels: Readonly<Record<string, string>> = stackLabels) => ({
    name,
    labels,
    data: Buffer.from(text),
  })
  const desired = [
    config('new', 'a'),
    config('same', 'a'),
    config('labelled', 'a', { ...stackLabels, tier: 'front' }),
    config('differs', 'a'),
    config('alien', 'a'),
  ]
  const current = [
    config('same', 'a'),
    config('labelled', 'a', { ...stackLabels, old: 'x' }),
    config('differs', 'b'),
    config('alien', 'a', {}),
    config('unlisted', 'a'),
  ]
  const plan = configPlan(current, { name: 'shop', configs: desired })
  t.same(plan, {
    create: [desired[0]],
    relabel: [{ current: current[1], labels: { old: null, ...stackLabels, tier: 'front' } }],
    differing: [current[2]],
    taken: [current[3]],
  })
})
