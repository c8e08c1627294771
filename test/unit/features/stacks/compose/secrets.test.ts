/**
 * Tests how `secrets` in a Compose file are parsed. `findings.problems` are errors, and `findings.notHonoured` lists settings
 * that are accepted but have no effect.
 */
import t from 'tap'
import { parseStack } from '../../../../../lib/features/stacks/compose/index.js'

const read = (text: string) => parseStack(text, { stack: 'shop', dir: '/srv/shop', env: {} })

t.test('the secrets of a service resolve to their cluster names, wherever they are defined in the file', async (t) => {
  const { services, findings } = read(`
services:
  web:
    command: node web.mjs
    secrets: [password, {source: key, target: key.pem}, {source: key}, {source: plain, target: plain}, old]
secrets:
  password: {external: true, name: db-password-2}
  key: {external: true}
  plain: {external: true}
  old: {external: {name: db-password-1}}
`)
  t.same(findings.problems, [])
  t.same(services[0]?.task.secrets, [
    { secret: 'db-password-2', target: 'password' },
    { secret: 'key', target: 'key.pem' },
    'key',
    'plain',
    { secret: 'db-password-1', target: 'old' },
  ])
})

t.test('a secret that is undefined or has no data is refused with the remedy', async (t) => {
  const { findings } = read(`
secrets:
  a: {file: ./a.txt}
  b: {}
  c: {external: false}
  d: {external: true, extrenal: true}
  e: {external: true}
  f: {external: true, environment: F}
services:
  web:
    command: node web.mjs
    secrets: [nobody, {target: x}, {source: e, target: ../up}, 7]
  other:
    command: node web.mjs
    secrets: {e: true}
  third:
    command: node web.mjs
    secrets: [{source: e, target: ../up}, {source: e, mode: 256}]
`)
  const reasonFor = (path: string): string | undefined => findings.problems.find((problem) => problem.path === path)?.why
  t.equal(reasonFor('secrets.a.file'), undefined)
  t.match(reasonFor('secrets.b'), /set `file`, `content` or `external: true`/)
  t.match(reasonFor('secrets.c'), /set `file`, `content` or `external: true`/)
  t.match(reasonFor('secrets.d.extrenal'), /did you mean `external`/)
  t.match(reasonFor('secrets.f.environment'), /the variable F is not set/)
  t.equal(reasonFor('secrets.e'), undefined)
  t.match(
    reasonFor('services.web.secrets[0]'),
    /no secret nobody at the top level; add `secrets: \{nobody: \{external: true\}\}`/,
  )
  t.match(reasonFor('services.web.secrets[1].source'), /missing/)
  t.match(reasonFor('services.web.secrets[3]'), /expected a text, got 7/)
  t.match(reasonFor('services.other.secrets'), /expected a list of secrets, got a map/)
  t.match(reasonFor('services.third.secrets[0].target'), /expected a file name/)
  t.match(findings.notHonoured, [{ path: 'services.third.secrets[1].mode' }])
  t.match(read('services: {web: {command: x}}\nsecrets: [a]\n').findings.problems, [{ path: 'secrets', why: /a map of secrets/ }])
})
